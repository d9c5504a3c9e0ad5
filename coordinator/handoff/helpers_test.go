package handoff

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// fakeDeps are what a node under test works with.
type fakeDeps struct {
	granted  bool
	left     time.Duration // of the lease
	told     []string      // the ends of drains that the leader was told, by buckets
	requests int           // in which it was told them
	// hasFlows answers for the other nodes; nil: they have none.
	hasFlows func(node string, flows []spec.Flow) ([]bool, error)
	uncut    bool // they say that they have cut no drain short
}

func (d *fakeDeps) MapApplied(uint64)            {}
func (d *fakeDeps) RenewNow()                    {}
func (d *fakeDeps) Granted() bool                { return d.granted }
func (d *fakeDeps) Left(time.Time) time.Duration { return d.left }
func (d *fakeDeps) ProgressChanged()             {}

func (d *fakeDeps) Execute(_ context.Context, c cluster.Command) error {
	d.told = append(d.told, c.EndDrain.Buckets)
	return nil
}

func (d *fakeDeps) Call(_ context.Context, addr, path string, request, answer any) error {
	if path != protocol.PathFlowOwner {
		return nil
	}
	flows := request.(protocol.FlowOwnerRequest).Flows
	if d.hasFlows == nil {
		answer.(*protocol.FlowOwnerAnswer).Mine = make([]bool, len(flows))
		return nil
	}
	mine, err := d.hasFlows(strings.TrimSuffix(addr, ":7440"), flows)
	*answer.(*protocol.FlowOwnerAnswer) = protocol.FlowOwnerAnswer{Mine: mine, Uncut: d.uncut}
	return err
}

// newNode is a node whose parts the test runs.
func newNode(name string, timing protocol.Timing, h *coordtest.History, kernel Kernel, deps *fakeDeps) *Node {
	store := coordtest.NewStore(h)
	return New(Config{
		Node: name, Timing: timing, Store: store, Kernel: kernel, Peers: deps, Board: protocol.NewProgressBoard(),
		Readiness: readiness.New(readiness.Config{Node: name, Store: store, Lease: deps, Log: slog.New(slog.DiscardHandler)}),
		Lease:     deps, Leader: deps, Log: slog.New(slog.DiscardHandler),
	})
}

func (d *fakeDeps) EndDrains(_ context.Context, ends []cluster.EndDrain) error {
	d.requests++
	for _, end := range ends {
		d.told = append(d.told, end.Buckets)
	}
	return nil
}
