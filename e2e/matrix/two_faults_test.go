package main

import (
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

// withClients sets up the site of a cell, and has clients come until the test ends.
func withClients(t *testing.T, name string) *play {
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
	clients.Go(func() { p.clients.come(t.Context()) })
	t.Cleanup(func() {
		clients.Wait()
		if t.Failed() {
			t.Log(s.LogTails(60))
		}
		require.NoError(t, s.close())
	})
	return p
}

func (p *play) mustBegin(t *testing.T, f fault.Fault, nodes ...*lab.Node) fault.End {
	t.Helper()
	end, err := f(t.Context(), p.Site, nodes...)
	require.NoError(t, err)
	return end
}

// awaitStatus waits until the first lines of all nodes begin alike.
func (p *play) awaitStatus(t *testing.T, begin string) {
	t.Helper()
	require.NoError(t, lab.Poll(t.Context(), 40*time.Second, func() error {
		l, err := p.look(t.Context())
		for _, s := range l.Statuses {
			if !strings.HasPrefix(s.Line, begin) {
				err = errors.Join(err, fmt.Errorf("%s says %q", s.Node, s.Line))
			}
		}
		return err
	}))
}

const suspect = "WARNING: the check of s may be wrong"

func TestAWrongCheckHidesNoOutage(t *testing.T) {
	for name, second := range map[string]fault.Fault{"a filter": fault.FilterService, "no route": fault.NoRoute()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := withClients(t, "wrong-check/multicast/http/3-nodes/routed/busy/gateway/lasts/all/-/nothing")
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
	p := withClients(t, "wrong-check/multicast/http/3-nodes/routed/busy/gateway/lasts/all/-/nothing")
	p.awaitStatus(t, "healthy")
	repair := p.mustBegin(t, fault.FilterService, p.Nodes[1])
	p.awaitStatus(t, "DEGRADED")
	p.mustBegin(t, p.cell.event().fault, p.Nodes...)
	p.awaitStatus(t, "PARTIAL OUTAGE")
	require.NoError(t, repair())
	p.awaitStatus(t, suspect)
}
