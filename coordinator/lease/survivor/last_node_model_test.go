package survivor

import (
	"iter"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// An exhaustive model of the notice before a claim (L4), and of the wait before a first lease (L5), in ticks of a beacon
// interval. Node 0 may claim. Node 1 may do so, too, or is offered leases.
// Both decide by the product's functions. Further nodes would only add signs of service, and waits for their beacons.

var fiveVoters = []cluster.Server{{ID: "a"}, {ID: "b"}, {ID: "c"}, {ID: "d"}, {ID: "e"}}

func tick(n int) time.Time { return time.Unix(1e9, 0).Add(time.Duration(n) * B) }

const (
	leaseTicks = int(L / B)
	never      = 1000
)

type span struct{ from, length int }

func (s span) has(n int) bool { return n >= s.from && n < s.from+s.length }

// A schedule is one order of events.
type schedule struct {
	boots, offered int // node 1
	late           int // its first lease reaches the kernel so many ticks after the decision
	first          int // the node that steps first in each tick
	losses, stalls [2]span
	end            int
}

type modelNode struct {
	lastNodeMonitor
	inbox       [][]byte
	from, until int // of the lease in its kernel
	begun       bool
}

func (n *modelNode) leased(at int) bool { return at >= n.from && at < n.until }

// step returns the node's beacon.
func (n *modelNode) step(at int, peer string, offered bool, late int) []byte {
	now := tick(at)
	ordinary := n.leased(at) && !n.own.claims
	n.wake(now, when(ordinary, tick(n.until)))
	for _, part := range n.inbox {
		n.hear(now, peer, part)
	}
	n.inbox = nil
	n.noteRead(now)
	if ordinary {
		n.until = at + leaseTicks
		return nil
	}
	n.judge(now, fiveVoters)
	n.noteSent(now, true)
	switch mayClaim := n.asCandidate(now).mayClaim(); {
	case n.own.claims:
		n.review(at, claimant{begun: n.begun, leased: n.leased(at), mayBegin: mayClaim, renewalDue: true})
	case mayClaim:
		n.announce(now, true)
	// Its beacons do not report the offer here: the argument does not need that.
	case offered && at >= n.until && n.mayStartServing(now, []string{peer}):
		n.from, n.until = at+late, at+leaseTicks
	}
	return n.own.encode()
}

func (n *modelNode) review(at int, c claimant) {
	switch n.asClaimant(tick(at), c, false).next() {
	case keepClaim:
	case renewClaim:
		n.from, n.until = at, at+leaseTicks
		n.begun, n.own.reached = true, true
	case expireClaim, yieldClaim, abandonClaim, replaceClaim:
		n.until, n.begun = 0, false
		n.announce(tick(at), false)
	}
}

// play reports which nodes have had a lease, and whether both at once.
func (s schedule) play() (served [2]bool, splitBrain bool) {
	var nodes [2]modelNode
	for i := range nodes {
		nodes[i].lastNodeMonitor = lastNodeMonitor{lease: L, interval: B, self: fiveVoters[i].ID, peers: map[string]peerStatus{}}
		if i == 0 || s.offered == never {
			nodes[i].own.ability = servesAll
		}
	}
	for at := range s.end {
		runs := [2]bool{!s.stalls[0].has(at) && !s.stalls[1].has(at), at >= s.boots}
		for _, i := range []int{s.first, 1 - s.first} {
			if !runs[i] {
				continue
			}
			peer := &nodes[1-i]
			part := nodes[i].step(at, peer.self, i == 1 && at >= s.offered, s.late)
			if s.offered == never && len(part) > 0 { // each takes itself for the best: the ranking (L3) is not needed either
				part[1] = byte(unable)
			}
			if at >= s.boots && !s.losses[0].has(at) && !s.losses[1].has(at) {
				peer.inbox = append(peer.inbox, part)
			}
			served[i] = served[i] || nodes[i].leased(at)
			splitBrain = splitBrain || nodes[0].leased(at) && nodes[1].leased(at)
		}
	}
	return served, splitBrain
}

// choices yields each combination of numbers below some limits.
func choices(limits ...int) iter.Seq[[]int] {
	return func(yield func([]int) bool) {
		c := make([]int, len(limits))
		for yield(c) {
			i := 0
			for ; i < len(c) && c[i] == limits[i]-1; i++ {
				c[i] = 0
			}
			if i == len(c) {
				return
			}
			c[i]++
		}
	}
}

// Without an obstacle, node 0 announces its claim at tick 18, and begins at 32. lost is how many beacons are lost in a row.
func schedules(lost int) map[string][]schedule {
	all := map[string][]schedule{}
	for c := range choices(2, 2, 10, 8, 8, 3) {
		s := schedule{first: c[0], late: c[1] * (leaseTicks - 1), offered: 16 + c[2], end: 42}
		s.losses = [2]span{{16 + c[3], lost}, {17 + c[3] + lost + c[4], lost}}
		s.stalls[0] = span{19, []int{0, 4, 12}[c[5]]}
		all["a lease during the notice"] = append(all["a lease during the notice"], s)
	}
	for c := range choices(2, 12, 7, 8, 5) {
		s := schedule{first: c[0], boots: 33 + c[1], end: 66}
		s.losses[0] = span{39 + c[3], lost}
		s.stalls = [2]span{{40, c[2]}, {40 + c[2] + []int{0, 1, 2, 3, never}[c[4]], never}}
		all["a boot during the claim"] = append(all["a boot during the claim"], s)
	}
	for c := range choices(2, 8, 10, 3) {
		s := schedule{first: c[0], boots: c[1], offered: never, end: 60}
		s.losses[0] = span{16 + c[2], lost}
		s.stalls[0] = span{19, []int{0, 4, 12}[c[3]]}
		all["two claimants"] = append(all["two claimants"], s)
	}
	return all
}

func TestModelOfAClaimBesideOtherLeasesL4L5(t *testing.T) {
	testenv.Slow(t)
	for name, some := range schedules(3) {
		var wins [2]int
		for _, s := range some {
			served, splitBrain := s.play()
			require.False(t, splitBrain, "%s: split brain in %+v", name, s)
			for i, has := range served {
				if has {
					wins[i]++
				}
			}
		}
		t.Logf("%s: in %d schedules, the nodes serve %v times", name, len(some), wins)
		assert.NotContains(t, wins, 0, "%s: a node never serves", name)
	}
	hasSplitBrain := func(s schedule) bool {
		_, splitBrain := s.play()
		return splitBrain
	}
	for name, some := range schedules(never) {
		assert.True(t, slices.ContainsFunc(some, hasSplitBrain), "%s: the model must find the split brain of an isolation", name)
	}
}
