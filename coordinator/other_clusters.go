package coordinator

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"earshot/coordinator/protocol"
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

// otherClusters knows nodes of other clusters that answer for a shared address, too. Each client then gets
// two answers. That happens when two groups of nodes do not list each other, or when nodes that were
// given up by `earshot recover` run again.
type otherClusters struct {
	mu    sync.Mutex
	heard map[spec.Greeting]hearing
}

// hearing is when such a node was heard. It counts from the second time on: the log may bring a new node
// after its first greeting.
type hearing struct{ first, last time.Time }

// greet greets the other nodes and hears them until ctx ends.
func (n *thisNode) greet(ctx context.Context) error {
	if n.cfg.NetworkTest == nil {
		return nil
	}
	for protocol.Pause(ctx, greetEvery) {
		n.others.note(time.Now(), n.store.State(), n.cfg.NetworkTest.Greetings())
		if !n.Answers() {
			continue
		}
		if err := n.cfg.NetworkTest.Greet(n.handoff.Services(), n.cfg.Node, n.store.ServerID()); err != nil {
			n.log.Debug("cannot greet other nodes", "error", err)
		}
	}
	return nil
}

// note takes in the greetings since the last time.
func (s *otherClusters) note(now time.Time, st *cluster.State, greetings []spec.Greeting) {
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

// at lists those nodes by the address.
func (s *otherClusters) at(st *cluster.State) map[netip.Addr][]spec.Greeting {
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

// problems names those nodes.
func (s *otherClusters) problems(st *cluster.State) []warning.Warning {
	var all []warning.Warning
	for address, some := range s.at(st) {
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
