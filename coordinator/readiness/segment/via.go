package segment

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// What keeps relayed frames from passing between two nodes often keeps their agents apart, too. Both still
// have their leases. So they ask each other through a third node.

// ViaPath is where an agent passes a ViaRequest on. A witness does, too.
const ViaPath = "/v1/segment-via"

// A ViaRequest is a Request for another node.
type ViaRequest struct {
	To      string  `json:"to"`
	Request Request `json:"request"`
}

// Via implements ViaPath.
func Via(state func() *cluster.State, peers protocol.Peers) func(context.Context, ViaRequest) (Report, error) {
	return func(ctx context.Context, q ViaRequest) (r Report, err error) {
		n, known := state().Nodes[q.To]
		if !known {
			return r, fmt.Errorf("%w %.64q", cluster.ErrUnknownNode, q.To)
		}
		err = peers.Call(ctx, n.Listen, Path, q.Request, &r)
		return r, err
	}
}

// intermediary returns the address of a third living node that can pass a request on to a peer. It is empty if none is
// needed or available. Each turn picks another node. The caller holds the lock.
func (m *Monitor) intermediary(to string, turn int) string {
	if !slices.ContainsFunc(m.targets, func(t target) bool { return t.unicast }) {
		return ""
	}
	var all []cluster.Node
	for name, n := range m.state.Nodes {
		if name != m.Node && name != to && !n.Failed && !n.Restarting() {
			all = append(all, n)
		}
	}
	if len(all) == 0 {
		return ""
	}
	slices.SortFunc(all, func(a, b cluster.Node) int { return strings.Compare(a.Name, b.Name) })
	return all[turn%len(all)].Listen
}

// fetch asks a peer for its report. If that fails or takes long, it also asks through the node at via.
func (m *Monitor) fetch(ctx context.Context, name, listen, via string, q Request) (Report, error) {
	type result struct {
		Report
		err error
	}
	if via == "" {
		var r Report
		err := m.Peers.Call(ctx, listen, Path, q, &r)
		return r, err
	}
	results := make(chan result, 2)
	ask := func(at, path string, request any) {
		var r result
		r.err = m.Peers.Call(ctx, at, path, request, &r.Report)
		results <- r
	}
	m.calls.Go(func() { ask(listen, Path, q) })
	m.calls.Go(func() {
		if !protocol.Pause(ctx, m.pace.Interval/4) {
			results <- result{err: ctx.Err()}
			return
		}
		ask(via, ViaPath, ViaRequest{name, q})
	})
	r := <-results
	if r.err != nil {
		r = <-results
	}
	return r.Report, r.err
}
