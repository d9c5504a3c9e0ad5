package machine

import (
	"context"
	"crypto/rand"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/internal/grid"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

const (
	// greetEvery is the time between two greetings of a node that serves clients.
	greetEvery = 5 * time.Second
	// greetSoon replaces it while a node waits for its lease, or has heard a conflicting node.
	greetSoon = time.Second
	// confirmAfter is how long a conflict must have lasted. The log may bring a new node after its first greeting.
	confirmAfter = 5 * greetSoon / 2
	// forgetAfter is how long a conflicting node is remembered.
	forgetAfter = 3 * greetEvery
	// keptNonces is how many of its own greetings a node recognizes. A second interface or a switch may bring them back.
	keptNonces = 16
)

// OtherClusters finds conflicting nodes: machines that serve a virtual IP without this cluster's consent. Each client
// then gets two answers. That happens when two groups of nodes do not list each other, or when two histories of one
// cluster cannot talk.
type OtherClusters struct {
	Node  string
	Store interface {
		State() *cluster.State // by which the node serves
		ServerID() string
	}
	Network interface { // nil on a witness
		SendGreeting(services []spec.Service, g spec.Greeting) error
		Greetings() []spec.Greeting
	}
	HasLease func() bool // the node serves clients
	Decides  func() bool // it leads or claims, so no other node knows better who is dead
	// HearsNobody: it claims, and may be cut off. A node that receives nothing gives no client a second answer.
	HearsNobody func() bool
	Services    func() []spec.Service
	Log         *slog.Logger

	mu     sync.Mutex
	heard  map[conflictingNode]sighting
	nonces []string
}

// A conflictingNode is what stays the same in the greetings of one machine.
type conflictingNode struct {
	spec.Greeting
	changed uint64 // a member's cluster.Node.Changed, so that its greetings from before each death do not add up
}

type sighting struct {
	first, last time.Time
	newest      spec.Greeting
}

// Run greets the other nodes and hears them until ctx ends.
func (s *OtherClusters) Run(ctx context.Context) error {
	if s.Network == nil {
		return nil
	}
	pause := greetSoon
	for protocol.Pause(ctx, grid.Near(pause)) {
		pause = s.round(time.Now())
	}
	return nil
}

// round hears and sends greetings once. It returns the time until the next round.
func (s *OtherClusters) round(now time.Time) time.Duration {
	greetings := s.Network.Greetings()
	if !s.HasLease() { // its state may be old
		return greetSoon
	}
	own := s.side()
	suspects := s.note(now, own, greetings)
	if !suspects && s.HearsNobody != nil && s.HearsNobody() {
		return greetSoon
	}
	g := spec.Greeting{Node: s.Node, ServerID: own.serverID, Nonce: s.newNonce(), Rank: own.rank()}
	err := s.Network.SendGreeting(s.Services(), g)
	if err != nil {
		s.Log.Debug("cannot greet other nodes", "error", err)
	}
	if suspects {
		return greetSoon
	}
	return greetEvery
}

func (s *OtherClusters) side() side {
	return side{state: s.Store.State(), serverID: s.Store.ServerID(), decides: s.Decides()}
}

// newNonce is new for each greeting, because a clone with RAM has all that this process has chosen before.
func (s *OtherClusters) newNonce() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	nonce := rand.Text()
	s.nonces = append(s.nonces, nonce)
	if len(s.nonces) > keptNonces {
		s.nonces = s.nonces[1:]
	}
	return nonce
}

// note records the greetings since the last round, and reports whether it remembers a conflicting node.
func (s *OtherClusters) note(now time.Time, own side, greetings []spec.Greeting) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.heard == nil {
		s.heard = map[conflictingNode]sighting{}
	}
	maps.DeleteFunc(s.heard, func(_ conflictingNode, h sighting) bool { return now.Sub(h.last) >= forgetAfter })
	for _, g := range greetings {
		if slices.Contains(s.nonces, g.Nonce) || !own.conflictsWith(g) {
			continue
		}
		r := conflictingNode{g, own.state.Nodes[g.Node].Changed}
		r.Nonce, r.Rank = "", ""
		h, known := s.heard[r]
		if !known {
			h.first = now
		}
		h.last, h.newest = now, g
		s.heard[r] = h
	}
	return len(s.heard) > 0
}

// confirmed has the newest greeting of each conflicting node that was heard for long enough.
func (s *OtherClusters) confirmed() []spec.Greeting {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []spec.Greeting
	for _, h := range s.heard {
		if h.last.Sub(h.first) >= confirmAfter {
			all = append(all, h.newest)
		}
	}
	return all
}

// At lists the conflicting nodes by address. A node that does not serve lists none: it must not advise to stop nodes
// that do.
func (s *OtherClusters) At() map[netip.Addr][]spec.Greeting {
	confirmed := s.confirmed()
	if len(confirmed) == 0 || !s.HasLease() {
		return nil
	}
	slices.SortFunc(confirmed, func(a, b spec.Greeting) int { return strings.Compare(a.Node+a.MAC, b.Node+b.MAC) })
	own := s.side()
	all := map[netip.Addr][]spec.Greeting{}
	for _, g := range confirmed {
		if own.conflictsWith(g) {
			all[g.Address] = append(all[g.Address], g)
		}
	}
	return all
}

// Warnings name the conflicting nodes, and the nodes to stop.
func (s *OtherClusters) Warnings() []warning.Warning {
	var all []warning.Warning
	for address, conflicting := range s.At() {
		all = append(all, s.side().warning(address, conflicting))
	}
	warning.Sort(all)
	return all
}
