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

// surroundings are what a node under test works with.
type surroundings struct {
	granted  bool
	told     []string // the ends of drains that the leader was told, by buckets
	requests int      // in which it was told them
	// hasFlows answers for the other nodes; nil: they have none.
	hasFlows func(node string, flows []spec.Flow) ([]bool, error)
	uncut    bool // they say that they have cut no drain short
}

func (s *surroundings) MapApplied(uint64)            {}
func (s *surroundings) RenewNow()                    {}
func (s *surroundings) Granted() bool                { return s.granted }
func (s *surroundings) Left(time.Time) time.Duration { return 0 }
func (s *surroundings) ProgressChanged()             {}

func (s *surroundings) Execute(_ context.Context, c cluster.Command) error {
	s.told = append(s.told, c.EndDrain.Buckets)
	return nil
}

func (s *surroundings) Call(_ context.Context, addr, path string, request, answer any) error {
	if path != protocol.PathFlowOwner {
		return nil
	}
	flows := request.(protocol.FlowOwnerRequest).Flows
	if s.hasFlows == nil {
		answer.(*protocol.FlowOwnerAnswer).Mine = make([]bool, len(flows))
		return nil
	}
	mine, err := s.hasFlows(strings.TrimSuffix(addr, ":7440"), flows)
	*answer.(*protocol.FlowOwnerAnswer) = protocol.FlowOwnerAnswer{Mine: mine, Uncut: s.uncut}
	return err
}

// newNode is a node whose parts the test runs.
func newNode(name string, timing protocol.Timing, h *coordtest.History, kernel Kernel, around *surroundings) *Node {
	store := coordtest.NewStore(h)
	return New(Config{
		Node: name, Timing: timing, Store: store, Kernel: kernel, Peers: around, Board: protocol.NewProgressBoard(),
		Readiness: readiness.New(readiness.Config{Node: name, Store: store, Lease: around, Log: slog.New(slog.DiscardHandler)}),
		Lease:     around, Leader: around, Log: slog.New(slog.DiscardHandler),
	})
}

func (s *surroundings) EndDrains(_ context.Context, ends []cluster.EndDrain) error {
	s.requests++
	for _, end := range ends {
		s.told = append(s.told, end.Buckets)
	}
	return nil
}
