package sim

import (
	"slices"
	"testing"
	"time"

	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// The checker of I2 looks at the kernels' maps. These scripts look at each packet that clients send while buckets move.

// synRepeat is when a client sends its SYN again.
const synRepeat = time.Second

// withRequests runs a script on three nodes with survive, the default of a config file. Only the script sends packets.
func withRequests(t *testing.T, play func(sim *simCluster)) {
	t.Helper()
	s := setting{nodes: 3, lease: 300 * time.Millisecond, quorumLoss: cluster.QuorumLossSurvive, clients: true}
	bubble(t, s, func(sim *simCluster) {
		sim.sendsPackets, sim.drain = false, 4*time.Second
		sim.traffic.servers.define = func(d *cluster.Definition) { d.UDPTimeout = 5 * time.Second } // so drains end soon
		if sim.startCluster() {
			time.Sleep(12 * s.lease)
			play(sim)
		}
	}).report(t)
}

// requestUntil sends a SYN and a datagram into each bucket, five times a lease, until a condition holds.
func (sim *simCluster) requestUntil(what string, done func() bool) (all []probePacket) {
	buckets := hashmode.Range(0, webBuckets-1)
	var next time.Time
	sim.within(10*time.Second, what, func() bool {
		if time.Now().After(next) {
			next = time.Now().Add(sim.timing.Lease / 5)
			all = append(all, sim.callAll("web", buckets, func(p *packet) { p.life = sim.timing.Lease })...)
			all = append(all, sim.callAll("web", buckets, func(p *packet) { p.flow.Protocol = spec.UDP })...)
		}
		return done()
	})
	return all
}

// assertAnswered demands that the calls outside of some buckets were answered at the first attempt, and not reset.
func (sim *simCluster) assertAnswered(all []probePacket, except hashmode.Set) {
	time.Sleep(synRepeat)
	all = slices.DeleteFunc(all, func(c probePacket) bool { return except.Has(c.bucket) })
	if len(all) == 0 {
		sim.checker.fail("the script did not work: no call is left to judge")
	}
	for _, c := range all {
		first, reset := sim.felt(c)
		switch {
		case first.node == nil || first.at.Sub(c.sent) >= synRepeat:
			sim.checker.fail("%v of %v ago in bucket %d was not answered in time", c.flow, time.Since(c.sent), c.bucket)
		case !reset.IsZero():
			sim.checker.fail("%v of %v ago in bucket %d was reset", c.flow, time.Since(c.sent), c.bucket)
		}
	}
}

// A node goes out and comes in. It gets its share in several rounds, and no client notices.
func TestClientsAreServedWhileSharesAreEvenedOut(t *testing.T) {
	withRequests(t, func(sim *simCluster) {
		n := sim.followers()[0]
		sim.takeOut(n)
		all := sim.requestUntil("it has no buckets", func() bool { return sim.owned(n).Empty() })
		sim.operator.restore(n)
		shares := map[int]bool{}
		all = append(all, sim.requestUntil("it serves its share", func() bool {
			share := sim.owned(n)
			shares[share.Len()] = true
			return share.Len() >= webBuckets/3 && share.Within(setOf("web", sim.serves(n)))
		})...)
		sim.assertAnswered(all, hashmode.Set{})
		if delete(shares, 0); len(shares) < 2 {
			sim.checker.fail("the script did not work: its share came at once")
		}
	})
}

// The leader's agent is killed during the drain of another node: while buckets move, and after that while flows
// remain. Only the requests in its own buckets may be lost.
func TestTheLeaderDiesInTheMiddleOfADrain(t *testing.T) {
	for _, pause := range testenv.Repeats(time.Second, 5*time.Millisecond) {
		t.Run(pause.String(), func(t *testing.T) {
			withRequests(t, func(sim *simCluster) {
				leader, leaves, stays := sim.leader(), sim.followers()[0], sim.followers()[1]
				sim.connect(hashmode.Range(0, webBuckets-1), sim.drain)
				sim.takeOut(leaves)
				time.Sleep(pause)
				if sim.draining(leaves).Empty() {
					sim.checker.fail("the script did not work: %s does not drain", leaves.name)
				}
				sim.checker.setBound("the leader dies in a drain", bounded(4)(sim))
				leader.kill()
				var ofLeader hashmode.Set
				all := sim.requestUntil("one node serves all buckets", func() bool {
					m := stays.running().store.State().Services["web"].Map
					ofLeader = ofLeader.Union(m.Where(m.Buckets(), func(s cluster.Slot) bool { return s.Owner == leader.name }))
					if sim.checker.leaseLeft(leaves.i) == 0 || sim.checker.leaseLeft(stays.i) == 0 {
						sim.checker.fail("a living node has lost its lease")
					}
					return sim.serves(stays)&everything == everything
				})
				sim.assertAnswered(all, ofLeader)
				leader.start()
				sim.operator.restore(leaves)
				sim.settle("both are back", time.Minute)
			})
		})
	}
}
