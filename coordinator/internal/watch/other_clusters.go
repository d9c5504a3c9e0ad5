package watch

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/internal/grid"
	"earshot/internal/warning"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

const (
	// greetEvery is the time between two greetings of a node that answers clients.
	greetEvery = 5 * time.Second
	// forgetAfter is how long a node of another cluster is remembered.
	forgetAfter = 3 * greetEvery
)

// OtherClusters knows nodes of other clusters that answer for a shared address, too. Each client then gets
// two answers. That happens when two groups of nodes do not list each other, or when nodes that were
// given up by `earshot recover` run again.
type OtherClusters struct {
	Node  string
	Store interface {
		State() *cluster.State
		ServerID() string
	}
	Network interface { // nil on a witness
		Greet(services []spec.Service, node, serverID string) error
		Greetings() []spec.Greeting
	}
	Answers  func() bool // the node answers clients
	Services func() []spec.Service
	Log      *slog.Logger

	mu    sync.Mutex
	heard map[spec.Greeting]hearing
}

// hearing is when such a node was heard. It counts from the second time on: the log may bring a new node
// after its first greeting.
type hearing struct{ first, last time.Time }

// Run greets the other nodes and hears them until ctx ends.
func (s *OtherClusters) Run(ctx context.Context) error {
	if s.Network == nil {
		return nil
	}
	for protocol.Pause(ctx, grid.Near(greetEvery)) {
		s.note(time.Now(), s.Store.State(), s.Network.Greetings())
		if !s.Answers() {
			continue
		}
		if err := s.Network.Greet(s.Services(), s.Node, s.Store.ServerID()); err != nil {
			s.Log.Debug("cannot greet other nodes", "error", err)
		}
	}
	return nil
}

// note takes in the greetings since the last time.
func (s *OtherClusters) note(now time.Time, st *cluster.State, greetings []spec.Greeting) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.heard == nil {
		s.heard = map[spec.Greeting]hearing{}
	}
	for _, g := range greetings {
		if !isOther(st, g) {
			continue
		}
		h, known := s.heard[g]
		if !known {
			h.first = now
		}
		h.last = now
		s.heard[g] = h
	}
	for g, h := range s.heard {
		if now.Sub(h.last) >= forgetAfter {
			delete(s.heard, g)
		}
	}
}

// isOther reports whether a node of another cluster answers for an address of this one.
func isOther(st *cluster.State, g spec.Greeting) bool {
	for _, n := range st.Nodes {
		if n.ServerID == g.ServerID {
			return false
		}
	}
	for _, s := range st.Services {
		if s.Address.Addr() == g.Address {
			return true
		}
	}
	return false
}

// At lists those nodes by the address.
func (s *OtherClusters) At(st *cluster.State) map[netip.Addr][]spec.Greeting {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[netip.Addr][]spec.Greeting{}
	for g, h := range s.heard {
		if h.last.After(h.first) && isOther(st, g) {
			all[g.Address] = append(all[g.Address], g)
		}
	}
	for _, some := range all {
		slices.SortFunc(some, func(a, b spec.Greeting) int { return strings.Compare(a.Node+a.MAC, b.Node+b.MAC) })
	}
	return all
}

// Warnings name those nodes.
func (s *OtherClusters) Warnings(st *cluster.State) []warning.Warning {
	var all []warning.Warning
	for address, some := range s.At(st) {
		var names []string
		for _, g := range some {
			names = append(names, fmt.Sprintf("%s (MAC %s on %s)", g.Node, g.MAC, g.Interface))
		}
		all = append(all, warning.OtherCluster.Of(address.String(), "another cluster serves %s, too: %s; stop the agents of one cluster, and run `earshot flush` there",
			address, strings.Join(names, ", ")))
	}
	warning.Sort(all)
	return all
}
