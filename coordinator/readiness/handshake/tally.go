package handshake

import (
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
)

// A node that serves some clients has a proof of service, however many others fail. So the watch also counts what it sees,
// for the status and for a warning (H10).

const (
	// tallyWindow is the time over which the share of failed handshakes is taken.
	tallyWindow = 30 * time.Second
	// Failures must go on for lastingFailures, which is longer than a failover or a restart, and be leastFailedShare of all.
	lastingFailures  = 10 * time.Second
	leastFailedShare = 0.05
	// timesOfPeers is how many times the peers' share counts as far worse.
	timesOfPeers = 4
)

// A tally has the handshakes of one service's admitted clients. It outlasts the node's buckets. Its methods read no clock.
type tally struct {
	recent     []attempt // the oldest first
	total      protocol.Handshakes
	lastClient time.Time
	// peers is the sum of the peers' recent handshakes, as they were at compared. peerHasRoute is about a host that fails here.
	peers        protocol.Handshakes
	peerHasRoute bool
	compared     time.Time
}

// An attempt is one handshake.
type attempt struct {
	at   time.Time
	host netip.Addr
	port spec.Port
	// noRoute: it has failed, and the node has no route to the host's network.
	failed, noRoute bool
}

func (t *tally) add(c attempt) {
	t.recent = append(t.recent, c)
	t.total = t.total.Plus(c.asSum())
}

func (c attempt) asSum() protocol.Handshakes {
	if c.failed {
		return protocol.Handshakes{Sampled: 1, Failed: 1}
	}
	return protocol.Handshakes{Sampled: 1}
}

func (t *tally) forget(now time.Time) {
	t.recent = slices.DeleteFunc(t.recent, func(c attempt) bool { return now.Sub(c.at) > tallyWindow })
}

func (t *tally) sum() (all protocol.Handshakes) {
	for _, c := range t.recent {
		all = all.Plus(c.asSum())
	}
	return all
}

// suspicion returns the failure to name, if some clients keep failing beside others that are served. A host that has a route
// may have a fault of its own, so it takes several of them.
func (t *tally) suspicion(now time.Time) (example attempt, found bool) {
	failures := slices.DeleteFunc(slices.Clone(t.recent), func(c attempt) bool { return !c.failed })
	areMany := len(failures) >= sureFailures && t.sum().FailedShare() >= leastFailedShare
	if !areMany || len(failures) == len(t.recent) {
		return example, false
	}
	first, last := failures[0], failures[len(failures)-1]
	goOn := last.at.Sub(first.at) >= lastingFailures && now.Sub(last.at) < lastingFailures
	hosts, example := map[netip.Addr]bool{}, last
	for _, c := range failures {
		hosts[c.host] = true
		if c.noRoute {
			example = c
		}
	}
	return example, goOn && (example.noRoute || len(hosts) >= sureClients)
}

// isWorseThanPeers needs no clients on the peers if this node lacks a route that they have. One that all nodes lack is a ban.
func (t *tally) isWorseThanPeers(now time.Time, example attempt) bool {
	switch {
	case now.Sub(t.compared) > tallyWindow/2:
		return false
	case example.noRoute:
		return t.peerHasRoute
	}
	return t.peers.Sampled >= sureFailures && t.sum().FailedShare() >= timesOfPeers*t.peers.FailedShare()
}
