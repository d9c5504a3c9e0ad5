package handoff

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// entries knows the unicast addresses whose entry this node is: it alone replies to ARP and neighbour solicitations for
// them (U5).
type entries struct {
	held map[netip.Addr]nextEntry
}

// nextEntry is the node that is to be the entry, and the index of the state in which this node first saw that.
type nextEntry struct {
	node  string
	index uint64
}

// look returns the addresses for which this node replies. A former entry goes on until the next entry has the map: that
// may take long with a slow disk, and two entries do no harm.
func (e *entries) look(st *cluster.State, node string, known protocol.ProgressOfAll) map[netip.Addr]bool {
	held, answers := map[netip.Addr]nextEntry{}, map[netip.Addr]bool{}
	for address, entry := range st.Entries() {
		next, was := e.held[address]
		if next.node != entry {
			next = nextEntry{entry, st.Index}
		}
		awaitsNext := was && !st.Nodes[node].Failed && known[entry].Applied < next.index
		if entry == node || awaitsNext {
			held[address], answers[address] = next, true
		}
	}
	e.held = held
	return answers
}

// announceEvery is the time between two announcements at rest. It corrects a client that has missed the earlier
// announcements, or has learned the MAC of a former entry.
const announceEvery = 10 * time.Second

// announcementRepeats are the pauses before an announcement is repeated.
var announcementRepeats = []time.Duration{100 * time.Millisecond, 900 * time.Millisecond}

// announcer sends gratuitous ARP for relayed addresses, so that clients learn the entry's MAC (U6).
type announcer struct {
	*shared
	wake      chan struct{}
	announced string // what was last announced, in words; only the applier uses it

	ownMACs  atomic.Pointer[nodeMACs] // the addresses for which the kernel gives this node's own MAC
	switched chan struct{}
}

// note starts an announcement if a ruleset or a state has changed in a way that matters. Whenever a node comes or goes,
// clients may have heard another MAC.
func (a *announcer) note(st *cluster.State, rs spec.Ruleset) {
	a.noteOwnMACs(rs)
	var facts strings.Builder
	entry, entries := map[netip.Addr]bool{}, st.Entries()
	for _, s := range rs.Services {
		if !s.Relay.On() {
			continue
		}
		// A former entry that waits for its successor does not draw clients to itself.
		entry[s.Address] = s.Relay.Entry && (rs.Claim || entries[s.Address] == a.Node)
		fmt.Fprintln(&facts, s.Address, s.Relay.Self, s.Relay.Peers, s.Relay.Unicast, entry[s.Address])
	}
	if len(entry) > 0 {
		fmt.Fprintln(&facts, rs.Claim)
		for _, name := range st.NodeNames() {
			n := st.Nodes[name]
			fmt.Fprintln(&facts, name, n.Changed, n.Out, n.Restarting(), len(n.NotReady))
		}
	}
	a.entry.Store(&entry)
	if now := facts.String(); now != a.announced {
		a.announced = now
		protocol.Signal(a.wake)
	}
}

// run announces until ctx ends: at once after a change, then twice more, because a frame may be lost and because a
// former entry may reply last.
func (a *announcer) run(ctx context.Context) error {
	var due <-chan time.Time
	var repeats []time.Duration
	for {
		changed := len(repeats) > 0
		select {
		case <-ctx.Done():
			return nil
		case <-a.wake:
			changed, repeats = true, announcementRepeats
		case <-due:
			repeats = repeats[min(1, len(repeats)):]
		}
		if a.Lease.Left(time.Now()) > 0 {
			a.announceSome(func(s spec.Service) bool { return s.Relay.Entry || changed && s.Relay.On() && !s.Relay.Unicast })
		}
		due = time.After(slices.Concat(repeats, []time.Duration{announceEvery})[0])
	}
}
