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

func TestAWrongCheckHidesNoOutage(t *testing.T) {
	for name, second := range map[string]fault.Fault{"a filter": fault.FilterService, "no route": fault.NoRoute()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, _ := withClients(t, "wrong-check/multicast/http/3-nodes/routed/busy/gateway/lasts/all/-/nothing")
			p.mustBegin(t, p.cell.event().fault, p.Nodes...)
			p.awaitStatus(t, suspect)
			for range 2 {
				repair := p.mustBegin(t, second, p.Nodes...)
				p.awaitStatus(t, "OUTAGE")
				require.NoError(t, repair())
				p.awaitStatus(t, suspect)
			}
		})
	}
}

// The node behind the filter gets its share back when the check fails on all nodes, and never answers a client.
func TestAWrongCheckHidesNoEarlierFilter(t *testing.T) {
	t.Parallel()
	p, _ := withClients(t, "wrong-check/multicast/http/3-nodes/routed/busy/gateway/lasts/all/-/nothing")
	p.awaitStatus(t, "healthy")
	repair := p.mustBegin(t, fault.FilterService, p.Nodes[1])
	p.awaitStatus(t, "DEGRADED")
	p.mustBegin(t, p.cell.event().fault, p.Nodes...)
	p.awaitStatus(t, "PARTIAL OUTAGE")
	p.mustBegin(t, fault.RestartAgent(), p.Nodes[1]) // it forgets why it has yielded
	p.awaitStatus(t, "PARTIAL OUTAGE: s is partly down, the check of s may be wrong, n2 cannot serve s")
	require.NoError(t, repair())
	p.awaitStatus(t, suspect)
}

// No peer is left for a test handshake.
func TestAWrongCheckHidesNoFilterAtTheLastNode(t *testing.T) {
	t.Parallel()
	p, _ := withClients(t, "wrong-check/multicast/http/2-nodes/routed/busy/gateway/lasts/all/-/nothing")
	p.mustBegin(t, p.cell.event().fault, p.Nodes...)
	p.awaitStatus(t, suspect)
	p.mustBegin(t, fault.PowerLoss, p.Nodes[1])
	p.awaitStatus(t, "DEGRADED")
	repair := p.mustBegin(t, fault.FilterService, p.Nodes[0])
	p.awaitStatus(t, "OUTAGE")
	require.NoError(t, repair())
	p.awaitStatus(t, "DEGRADED")
}

func TestAWrongCheckTellsAQuietSiteFromAFilter(t *testing.T) {
	for _, site := range []string{"multicast/http", "unicast/dns", "one/http"} {
		t.Run(site, func(t *testing.T) {
			t.Parallel()
			p, stop := withClients(t, "wrong-check/"+site+"/2-nodes/routed/busy/gateway/lasts/all/-/nothing")
			p.mustBegin(t, p.cell.event().fault, p.Nodes...)
			p.awaitStatus(t, suspect)
			stop()
			for end := time.Now().Add(25 * time.Second); time.Now().Before(end); {
				require.NoError(t, p.says(t, suspect))
				require.NoError(t, lab.Wait(t.Context(), 5*pollEvery))
			}
			repair := p.mustBegin(t, fault.FilterService, p.Nodes...)
			p.awaitStatus(t, "OUTAGE")
			require.NoError(t, repair())
			p.awaitStatus(t, suspect)
		})
	}
}
