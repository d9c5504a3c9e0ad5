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
func late(port func(*world, *node, time.Duration) func()) func(*world, *node, time.Duration) func() {
	return func(w *world, n *node, length time.Duration) func() {
		opens, connects := port(w, n, length), cutOff(w, n, length)
		return func() {
			opens()
			connects()
		}
	}
}

// lateOneWay is the same for a link that carries one direction. Open TCP connections go on in that direction for a
// while, without acknowledgements.
func lateOneWay(port, cut func(*world, *node, time.Duration) func()) func(*world, *node, time.Duration) func() {
	return func(w *world, n *node, length time.Duration) func() {
		opens, connects, repaired := port(w, n, length), cut(w, n, length), make(chan struct{})
		stalls := w.faultRandom.upTo(3 * w.timing.Lease)
		w.timers.Go(func() {
			if wait(stalls, repaired) == nil {
				defer cutOff(w, n, length)()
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
func bootsBehind(w *world, n *node, length time.Duration) func() {
	opens := late(wrongVLAN)(w, n, length)
	reboot(w, n, length)()
	return opens
}

// connections are those of one node to the service web, one in each bucket in which it has opened flows.
type connections struct {
	node *node
	all  map[hashmode.Bucket]packet
}

// open opens one in each bucket that the node serves. They keep its drains from ending.
func (c *connections) open() {
	v := c.node.world.traffic
	v.mu.Lock()
	defer v.mu.Unlock()
	t := v.table(c.node)
	for b := range t.sets["web"].Own.All() {
		if _, has := c.all[b]; has || !v.reaches(c.node) {
			continue
		}
		if p := v.syn("web", b); v.world.fabric.receivers(p)(c.node) {
			p.life = time.Hour
			c.all[b], t.flows[p.flow] = p, flow{packet: p, began: time.Now()}
		}
	}
}

// send sends a segment on each. The other node's kernel resets those of its own buckets, because it does not know them.
func (c *connections) send() {
	w, v := c.node.world, c.node.world.traffic
	other := w.all()[1-c.node.i]
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.reaches(other) {
		return
	}
	for b := range v.table(other).sets["web"].Own.Minus(v.table(other).sets["web"].Spared).All() {
		if p, has := c.all[b]; has && w.fabric.receivers(p)(other) {
			w.checker.fail("S17: %s resets a connection of %s in web/%d", other.name, c.node.name, b)
		}
	}
}

// close demands that the node still answers all of them.
func (c *connections) close() {
	v := c.node.world.traffic
	v.mu.Lock()
	defer v.mu.Unlock()
	t := v.table(c.node)
	for b, p := range c.all {
		if !t.answers(p) || !v.reaches(c.node) {
			v.world.checker.fail("S18: the connection of %s in web/%d gets no answer", c.node.name, b)
		}
		delete(t.flows, p.flow)
	}
}

// returnsLate makes one such fault. The connections of the node that stays send every 10 ms. In an idle
// network they pause while it lasts.
func (w *world) returnsLate(away *node, how fault, length time.Duration, idle bool) bool {
	w.air.change(func(a *air) { a.outside.idle = idle })
	c := connections{node: w.all()[1-away.i], all: map[hashmode.Bucket]packet{}}
	c.open()
	w.checker.expect(how.name, bounded(5)(w))
	w.begin(how, away, length)
	if idle { // the clients send again just when the port opens
		time.Sleep(length)
		w.air.change(func(a *air) { a.outside.idle = false })
		length = 0
	}
	for end := time.Now().Add(length + 8*w.timing.Lease); time.Now().Before(end) && w.checker.ok(); time.Sleep(10 * time.Millisecond) {
		c.open()
		c.send()
		w.checker.findGaps()
	}
	c.close()
	return w.settle(how.name, time.Minute)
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
			o := bubble(t, s, func(w *world) {
				for j, ok := 0, w.startCluster(); ok && j < perCluster; j++ {
					time.Sleep(12*w.timing.Lease + w.faultRandom.upTo(w.timing.Lease))
					away := []*node{w.leader(), w.followers()[0]}[j%2]
					short := w.faultRandom.float() * w.faultRandom.float() // the short ones meet a takeover halfway
					length := time.Duration(float64(500*time.Millisecond) * math.Pow(60, short))
					ok = w.returnsLate(away, ways[j/2%4], length, j >= 8)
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
	twoSurviveWithoutClients(t, func(w *world) {
		voter, other := w.leader(), w.followers()[0]
		w.air.change(func(a *air) { a.outside.idle = true })
		w.checker.expect("the voter loses power", w.survived())
		defer reboot(w, voter, 0)()
		time.Sleep(4 * w.timing.Lease)
		w.wantServes("having heard no client", other, 0)
		v := w.traffic
		v.mu.Lock()
		p := v.syn("web", 0)
		p.life = time.Second
		v.receive(other, p)
		v.mu.Unlock()
		time.Sleep(w.timing.Renew * 11 / 5)
		v.mu.Lock()
		_, served := v.table(other).flows[p.flow]
		v.mu.Unlock()
		if !served {
			w.checker.fail("S17: the first SYN still waits")
		}
		time.Sleep(w.timing.Renew * 2 / 5)
		w.wantServes("to reset the clients of the dead node", other, everything)
	})
}

// The first clients come just before the voter's port opens. The other node yields then, so it must not have accepted them.
func TestAClaimantOnGuardAcceptsNoFlowS17(t *testing.T) {
	twoSurviveWithoutClients(t, func(w *world) {
		voter, other := w.leader(), w.followers()[0]
		w.air.change(func(a *air) { a.outside.idle = true })
		w.checker.expect("the voter's port is blocked", bounded(5)(w))
		opens := late(wrongVLAN)(w, voter, 0)
		time.Sleep(4 * w.timing.Lease)
		w.air.change(func(a *air) { a.outside.idle = false })
		w.traffic.mu.Lock()
		p := w.traffic.syn("web", 0)
		p.life = time.Second
		w.traffic.receive(other, p)
		w.traffic.mu.Unlock()
		time.Sleep(w.timing.Renew)
		w.traffic.mu.Lock()
		_, accepted := w.traffic.table(other).flows[p.flow]
		w.traffic.mu.Unlock()
		if opens(); accepted {
			w.checker.fail("S17: %s has accepted a flow before it could tell its reach", other.name)
		}
	})
}

// voterReturnsAfter makes a fault of the voter for each of these lengths.
func voterReturnsAfter(t *testing.T, how fault, lengths []time.Duration) {
	t.Helper()
	s := setting{seed: 4, nodes: 2, lease: 300 * time.Millisecond, quorumLoss: cluster.QuorumLossSurvive, debug: option[bool]("debug")}
	o := bubble(t, s, func(w *world) {
		for i, ok := 0, w.startCluster(); ok && i < len(lengths); i++ {
			time.Sleep(12*w.timing.Lease + w.faultRandom.upTo(w.timing.Lease))
			ok = w.returnsLate(w.leader(), how, lengths[i], false)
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
	sends := fault{name: "link only sends", do: func(w *world, n *node, length time.Duration) func() {
		opens := lateOneWay(getsNothing, cutIn)(w, n, length)
		return func() { // while the voter writes, the other node gets a lease and stops telling its reach
			n.disk.set(func(d *disk) { d.steady = true }) // the next test has the write that outlasts the meeting
			w.after(w.timing.Lease/2, slowDisk(w.timing.Lease/2)(n.disk))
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
	meetWithoutADisk(t, func(w *world, voter *node, opens func(), fails diskFault) {
		repair := fails(voter.disk)
		opens()
		w.servedWithin(20*w.timing.Renew + w.timing.Lease)
		time.Sleep(4 * w.timing.Lease)
		served := w.serves(voter) != 0 // not if the other node has claimed in time
		repair()
		for end := time.Now().Add(2 * w.timing.Lease); served && time.Now().Before(end) && w.checker.ok(); time.Sleep(5 * time.Millisecond) {
			if w.serves(voter) == 0 {
				w.checker.fail("S12: %s stops serving for a claim that has ended", voter.name)
			}
		}
	})
}

// The disk fails a little later, at the entry with the voter's death. That may yet be committed, so the voter must not
// serve (rule P4). Its agent ends, and the other node claims.
func TestAVoterThatCannotCommitItsDeathEndsS18(t *testing.T) {
	meetWithoutADisk(t, func(w *world, voter *node, opens func(), fails diskFault) {
		opens()
		time.Sleep(w.timing.Lease / 2)
		defer fails(voter.disk)()
		w.servedWithin(12 * time.Second) // 10 L, the next look at the disk, 5 s for the agent to end, and T
	})
}

// meetWithoutADisk has the voter's link only send until the other node has heard clients. Then meet repairs it.
func meetWithoutADisk(t *testing.T, meet func(w *world, voter *node, opens func(), fails diskFault)) {
	t.Helper()
	s := setting{seed: 4, nodes: 2, lease: 300 * time.Millisecond, quorumLoss: cluster.QuorumLossSurvive, debug: option[bool]("debug")}
	for _, disk := range []struct {
		name  string
		fails diskFault
	}{{"hung disk", hungDisk}, {"full disk", fullDisk}} {
		for _, length := range moments(800*time.Millisecond, 1200*time.Millisecond, 160*time.Millisecond) {
			t.Run(fmt.Sprint(disk.name, " after ", length), func(t *testing.T) {
				o := bubble(t, s, func(w *world) {
					if !w.startCluster() {
						return
					}
					time.Sleep(12*w.timing.Lease + w.faultRandom.upTo(w.timing.Lease))
					voter := w.leader()
					w.checker.expect("link only sends, "+disk.name, 0)
					opens := lateOneWay(getsNothing, cutIn)(w, voter, length)
					time.Sleep(length)
					meet(w, voter, opens, disk.fails)
					w.settle(disk.name, time.Minute)
				})
				if o.violation != "" {
					t.Fatalf("%s\n%s", o.violation, o.story)
				}
			})
		}
	}
}
