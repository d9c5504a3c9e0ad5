package sim

import (
	"fmt"
	"math"
	"testing"
	"time"

	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// late is a fault of the only port of a node: it has link, and the other node is lost with the clients.
func late(port func(*simCluster, *node, time.Duration) func()) func(*simCluster, *node, time.Duration) func() {
	return func(sim *simCluster, n *node, length time.Duration) func() {
		opens, connects := port(sim, n, length), cutOff(sim, n, length)
		return func() {
			opens()
			connects()
		}
	}
}

// lateOneWay is the same for a link that carries one direction. Open TCP connections go on in that direction for a
// while, without acknowledgements.
func lateOneWay(port, cut func(*simCluster, *node, time.Duration) func()) func(*simCluster, *node, time.Duration) func() {
	return func(sim *simCluster, n *node, length time.Duration) func() {
		opens, connects, repaired := port(sim, n, length), cut(sim, n, length), make(chan struct{})
		stalls := sim.faultRandom.upTo(3 * sim.timing.Lease)
		sim.timers.Go(func() {
			if wait(stalls, repaired) == nil {
				defer cutOff(sim, n, length)()
				<-repaired
			}
		})
		return func() {
			close(repaired)
			opens()
			connects()
		}
	}
}

// bootsBehind has a node lose its power, and start while its port forwards nothing.
func bootsBehind(sim *simCluster, n *node, length time.Duration) func() {
	opens := late(wrongVLAN)(sim, n, length)
	reboot(sim, n, length)()
	return opens
}

// connections are those of one node to the service web, one in each bucket in which it has opened flows.
type connections struct {
	node *node
	all  map[hashmode.Bucket]packet
}

// open opens one in each bucket that the node serves. They keep its drains from ending.
func (c *connections) open() {
	tm := c.node.sim.traffic
	tm.mu.Lock()
	defer tm.mu.Unlock()
	t := tm.table(c.node)
	for b := range t.sets["web"].Own.All() {
		if _, has := c.all[b]; has || !tm.reaches(c.node) {
			continue
		}
		if p := tm.syn("web", b); tm.sim.fabric.receivers(p)(c.node) {
			p.life = time.Hour
			c.all[b], t.flows[p.flow] = p, flow{packet: p, began: time.Now()}
		}
	}
}

// send sends a segment on each. The other node's kernel resets those of its own buckets, because it does not know them.
func (c *connections) send() {
	sim, tm := c.node.sim, c.node.sim.traffic
	other := sim.all()[1-c.node.i]
	tm.mu.Lock()
	defer tm.mu.Unlock()
	if !tm.reaches(other) {
		return
	}
	for b := range tm.table(other).sets["web"].Own.Minus(tm.table(other).sets["web"].Spared).All() {
		if p, has := c.all[b]; has && sim.fabric.receivers(p)(other) {
			sim.checker.fail("S17: %s resets a connection of %s in web/%d", other.name, c.node.name, b)
		}
	}
}

// close demands that the node still answers all of them.
func (c *connections) close() {
	tm := c.node.sim.traffic
	tm.mu.Lock()
	defer tm.mu.Unlock()
	t := tm.table(c.node)
	for b, p := range c.all {
		if !t.answers(p) || !tm.reaches(c.node) {
			tm.sim.checker.fail("S18: the connection of %s in web/%d gets no answer", c.node.name, b)
		}
		delete(t.flows, p.flow)
	}
}

// returnsLate makes one such fault. The connections of the node that stays send every 10 ms. In an idle
// network they pause while it lasts.
func (sim *simCluster) returnsLate(away *node, how fault, length time.Duration, idle bool) bool {
	sim.lan.change(func(lan *clientLAN) { lan.env.idle = idle })
	c := connections{node: sim.all()[1-away.i], all: map[hashmode.Bucket]packet{}}
	c.open()
	sim.checker.setBound(how.name, bounded(5)(sim))
	sim.begin(how, away, length)
	if idle { // the clients send again just when the port opens
		time.Sleep(length)
		sim.lan.change(func(lan *clientLAN) { lan.env.idle = false })
		length = 0
	}
	for end := time.Now().Add(length + 8*sim.timing.Lease); time.Now().Before(end) && sim.checker.ok(); time.Sleep(10 * time.Millisecond) {
		c.open()
		c.send()
		sim.checker.findGaps()
	}
	c.close()
	return sim.settle(how.name, time.Minute)
}

// Either of two nodes is away with its link up, for 0.5 to 30 s. The other one loses no connection.
func TestANodeThatReturnsBreaksNoConnectionS17S18S19(t *testing.T) {
	ways := []fault{
		{name: "blocked port", do: late(wrongVLAN)},
		{name: "boot behind a blocked port", do: bootsBehind},
		{name: "link only receives", do: lateOneWay(sendsNothing, cutOut)},
		{name: "link only sends", do: lateOneWay(getsNothing, cutIn)},
	}
	const perCluster = 16 // each way for either node, with clients that send and in a silent network
	clusters := testenv.Repeats(0, 1, 2, 3)
	for i := 4; i < option[int]("late")/perCluster; i++ {
		clusters = append(clusters, i)
	}
	for _, i := range clusters {
		s := setting{ // every second pair of clusters has new flows, too
			seed: 4*(option[uint64]("seed")<<16+uint64(i)) + uint64(i/2%2), nodes: 2, lease: 300 * time.Millisecond,
			quorumLoss: cluster.QuorumLossSurvive, unicast: i%2 == 1, joined: i%3 == 0, debug: option[bool]("debug"),
		}
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			o := bubble(t, s, func(sim *simCluster) {
				for j, ok := 0, sim.startCluster(); ok && j < perCluster; j++ {
					time.Sleep(12*sim.timing.Lease + sim.faultRandom.upTo(sim.timing.Lease))
					away := []*node{sim.leader(), sim.followers()[0]}[j%2]
					short := sim.faultRandom.float() * sim.faultRandom.float() // the short ones meet a takeover halfway
					length := time.Duration(float64(500*time.Millisecond) * math.Pow(60, short))
					ok = sim.returnsLate(away, ways[j/2%4], length, j >= 8)
				}
			})
			if o.violation != "" {
				t.Fatalf("%s\n%s\n%s", o.violation, o.story, o.violation)
			}
		})
	}
}

// The voter dies in a network without traffic. The first client is served without a second SYN, even if only the
// packet queue sees it.
func TestTheFirstClientOfASilentNetworkIsServedS17(t *testing.T) {
	twoSurviveWithoutClients(t, func(sim *simCluster) {
		voter, other := sim.leader(), sim.followers()[0]
		sim.lan.change(func(lan *clientLAN) { lan.env.idle = true })
		sim.checker.setBound("the voter loses power", sim.survived())
		defer reboot(sim, voter, 0)()
		time.Sleep(4 * sim.timing.Lease)
		sim.assertServes("having heard no client", other, 0)
		tm := sim.traffic
		tm.mu.Lock()
		p := tm.syn("web", 0)
		p.life = time.Second
		tm.receive(other, p)
		tm.mu.Unlock()
		time.Sleep(sim.timing.Renew * 11 / 5)
		tm.mu.Lock()
		_, served := tm.table(other).flows[p.flow]
		tm.mu.Unlock()
		if !served {
			sim.checker.fail("S17: the first SYN still waits")
		}
		time.Sleep(sim.timing.Renew * 2 / 5)
		sim.assertServes("to reset the clients of the dead node", other, everything)
	})
}

// The first clients come just before the voter's port opens. The other node yields then, so it must not have accepted them.
func TestAClaimantOnGuardAcceptsNoFlowS17(t *testing.T) {
	twoSurviveWithoutClients(t, func(sim *simCluster) {
		voter, other := sim.leader(), sim.followers()[0]
		sim.lan.change(func(lan *clientLAN) { lan.env.idle = true })
		sim.checker.setBound("the voter's port is blocked", bounded(5)(sim))
		opens := late(wrongVLAN)(sim, voter, 0)
		time.Sleep(4 * sim.timing.Lease)
		sim.lan.change(func(lan *clientLAN) { lan.env.idle = false })
		sim.traffic.mu.Lock()
		p := sim.traffic.syn("web", 0)
		p.life = time.Second
		sim.traffic.receive(other, p)
		sim.traffic.mu.Unlock()
		time.Sleep(sim.timing.Renew)
		sim.traffic.mu.Lock()
		_, accepted := sim.traffic.table(other).flows[p.flow]
		sim.traffic.mu.Unlock()
		if opens(); accepted {
			sim.checker.fail("S17: %s has accepted a flow before it could tell its reach", other.name)
		}
	})
}

// voterReturnsAfter makes a fault of the voter for each of these lengths.
func voterReturnsAfter(t *testing.T, how fault, lengths []time.Duration) {
	t.Helper()
	s := setting{seed: 4, nodes: 2, lease: 300 * time.Millisecond, quorumLoss: cluster.QuorumLossSurvive, debug: option[bool]("debug")}
	o := bubble(t, s, func(sim *simCluster) {
		for i, ok := 0, sim.startCluster(); ok && i < len(lengths); i++ {
			time.Sleep(12*sim.timing.Lease + sim.faultRandom.upTo(sim.timing.Lease))
			ok = sim.returnsLate(sim.leader(), how, lengths[i], false)
		}
	})
	if o.violation != "" {
		t.Fatalf("%s\n%s", o.violation, o.story)
	}
}

// The port opens just after the takeover. The voter's first beacon then names none of the other node's.
func TestAPortThatOpensAtTheTakeoverS18(t *testing.T) {
	boots := fault{name: "boot behind a blocked port", do: bootsBehind}
	voterReturnsAfter(t, boots, moments(505*time.Millisecond, 529*time.Millisecond, time.Millisecond))
}

// The voter's link only sends, and opens before the other node would claim. That one has heard the voter's log
// entries meanwhile, and must not take them for contact.
func TestALinkThatOnlySendsOpensSoonS19(t *testing.T) {
	sends := fault{name: "link only sends", do: lateOneWay(getsNothing, cutIn)}
	voterReturnsAfter(t, sends, moments(500*time.Millisecond, 580*time.Millisecond, 5*time.Millisecond))
}

// The voter's link only sends, and opens when the other node has heard clients, but does not claim yet. The voter gives
// way. That must last until its grants have expired and its death is committed.
func TestTheVoterGivesWayToANodeThatDoesNotClaimS18(t *testing.T) {
	sends := fault{name: "link only sends", do: func(sim *simCluster, n *node, length time.Duration) func() {
		opens := lateOneWay(getsNothing, cutIn)(sim, n, length)
		return func() { // while the voter writes, the other node gets a lease and stops telling its reach
			n.disk.set(func(d *disk) { d.steady = true }) // the next test has the write that outlasts the meeting
			sim.after(sim.timing.Lease/2, slowDisk(sim.timing.Lease/2)(n.disk))
			opens()
		}
	}}
	for _, length := range moments(800*time.Millisecond, 1200*time.Millisecond, 40*time.Millisecond) {
		t.Run(length.String(), func(t *testing.T) { voterReturnsAfter(t, sends, []time.Duration{length}) })
	}
}

// The same, but the voter's disk takes no write, so the other node gets no bucket. The voter must serve again, and go
// on when the disk is back.
func TestAVoterThatCannotCommitServesAgainS18(t *testing.T) {
	meetWithoutADisk(t, func(sim *simCluster, voter *node, opens func(), fails diskFault) {
		repair := fails(voter.disk)
		opens()
		sim.servedWithin(20*sim.timing.Renew + sim.timing.Lease)
		time.Sleep(4 * sim.timing.Lease)
		served := sim.serves(voter) != 0 // not if the other node has claimed in time
		repair()
		for end := time.Now().Add(2 * sim.timing.Lease); served && time.Now().Before(end) && sim.checker.ok(); time.Sleep(5 * time.Millisecond) {
			if sim.serves(voter) == 0 {
				sim.checker.fail("S12: %s stops serving for a claim that has ended", voter.name)
			}
		}
	})
}

// The disk fails a little later, at the entry with the voter's death. That may yet be committed, so the voter must not
// serve (rule P4). Its agent ends, and the other node claims.
func TestAVoterThatCannotCommitItsDeathEndsS18(t *testing.T) {
	meetWithoutADisk(t, func(sim *simCluster, voter *node, opens func(), fails diskFault) {
		opens()
		time.Sleep(sim.timing.Lease / 2)
		defer fails(voter.disk)()
		sim.servedWithin(12 * time.Second) // 10 L, the next look at the disk, 5 s for the agent to end, and T
	})
}

// meetWithoutADisk has the voter's link only send until the other node has heard clients. Then meet repairs it.
func meetWithoutADisk(t *testing.T, meet func(sim *simCluster, voter *node, opens func(), fails diskFault)) {
	t.Helper()
	s := setting{seed: 4, nodes: 2, lease: 300 * time.Millisecond, quorumLoss: cluster.QuorumLossSurvive, debug: option[bool]("debug")}
	for _, disk := range []struct {
		name  string
		fails diskFault
	}{{"hung disk", hungDisk}, {"full disk", fullDisk}} {
		for _, length := range moments(800*time.Millisecond, 1200*time.Millisecond, 160*time.Millisecond) {
			t.Run(fmt.Sprint(disk.name, " after ", length), func(t *testing.T) {
				o := bubble(t, s, func(sim *simCluster) {
					if !sim.startCluster() {
						return
					}
					time.Sleep(12*sim.timing.Lease + sim.faultRandom.upTo(sim.timing.Lease))
					voter := sim.leader()
					sim.checker.setBound("link only sends, "+disk.name, 0)
					opens := lateOneWay(getsNothing, cutIn)(sim, voter, length)
					time.Sleep(length)
					meet(sim, voter, opens, disk.fails)
					sim.settle(disk.name, time.Minute)
				})
				if o.violation != "" {
					t.Fatalf("%s\n%s", o.violation, o.story)
				}
			})
		}
	}
}
