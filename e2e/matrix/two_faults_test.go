package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/internal/fault"
	"earshot/e2e/lab"
)

// These tests add a second fault that the matrix does not combine with the first.

// withClients sets up the site of a cell, and has clients come until the test ends or it calls stop.
func withClients(t *testing.T, name string) (_ *play, stop func()) {
	t.Helper()
	if testing.Short() {
		t.Skip("takes half a minute")
	}
	c, err := parseCell(name)
	require.NoError(t, err)
	s, err := newStage(t.Context(), c, program(t))
	require.NoError(t, err)
	p := newPlay(s)
	var clients sync.WaitGroup
	traffic, stop := context.WithCancel(t.Context())
	clients.Go(func() { p.clients.come(traffic) })
	t.Cleanup(func() {
		clients.Wait()
		if t.Failed() {
			t.Log(s.LogTails(60))
		}
		require.NoError(t, s.close())
	})
	return p, stop
}

func (p *play) mustBegin(t *testing.T, f fault.Fault, nodes ...*lab.Node) fault.End {
	t.Helper()
	end, err := f(t.Context(), p.Site, nodes...)
	require.NoError(t, err)
	return end
}

// says returns an error unless the first line of the status has a certain beginning.
func (p *play) says(t *testing.T, begin string) error {
	l, err := p.look(t.Context())
	for _, s := range l.Statuses {
		if !strings.HasPrefix(s.Line, begin) {
			err = errors.Join(err, fmt.Errorf("%s says %q", s.Node, s.Line))
		}
	}
	return err
}

func (p *play) awaitStatus(t *testing.T, begin string) {
	t.Helper()
	require.NoError(t, lab.Poll(t.Context(), 40*time.Second, func() error { return p.says(t, begin) }))
}

const suspect = "WARNING: the check of s may be wrong"

// No node can tell whether clients get what the check gets, so the warning is critical, and stays.
func TestARefusedCheckIsSuspectWhateverClientsDoC1(t *testing.T) {
	for _, site := range []string{"multicast/http", "unicast/dns", "one/http"} {
		t.Run(site, func(t *testing.T) {
			t.Parallel()
			p, stop := withClients(t, "refused-check/"+site+"/2-nodes/routed/busy/gateway/lasts/all/-/nothing/plain")
			p.mustBegin(t, p.cell.event().fault, p.Nodes...)
			p.awaitStatus(t, suspect)
			stop()
			for end := time.Now().Add(15 * time.Second); time.Now().Before(end); {
				require.NoError(t, p.says(t, suspect))
				require.NoError(t, lab.Wait(t.Context(), 5*pollEvery))
			}
			p.mustBegin(t, fault.FilterService, p.Nodes...)
			require.Equal(t, nagiosCritical, statusOf(p.Nodes[0], false).Nagios)
		})
	}
}
