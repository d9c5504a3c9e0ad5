package successor

import (
	"math"
	"slices"
	"time"

	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A ledger decides about kept packets and remembered connections. It has neither clock nor kernel.
//
// The kernel keeps SYNs and datagrams of buckets that this node would get at their owner's death. The ledger releases
// such a packet if no living node can have served it. It also remembers the connections that the SYNs open, so that a
// tickle can have them reset when their node is gone. For both it compares the present with what held when the packet
// came:
//
//   - A layout is the way in which a service hashes clients to buckets. Under another layout, the same bucket number
//     stands for other clients. Each flow names its layout.
//   - A tenure is a node's time between two of its deaths or returns. It tells an owner that has lived all along from
//     one that has died and come back.
//   - An opening is the record of a flow's first packet: its sequence number, its bucket, and the tenure of the
//     bucket's owner.
type ledger struct {
	node string
	// How long a packet may wait. datagramTime covers an ordinary failover. A SYN may wait for a slow one, because it is
	// never served twice.
	datagramTime, synTime time.Duration

	view        *kernelView // the ruleset that the kernel has, with its state of the cluster
	batches     []batch     // the oldest first
	connections connections
	// Flows and openings name their layout and tenure by an index into these tables, to stay small.
	layouts interner[layout]
	tenures interner[tenure]

	repeats []repeat  // tickles to send again, the next one first
	probed  time.Time // when probes last returned any

	mayRelease, mayTickle bool // release or firstTickles could find something
	peerClaimed           bool // at the last call of noteClaim
}

// A batch has the packets that came at about one time.
type batch struct {
	came    time.Time
	last    uint32 // the id of its last packet, counting those that only wait to be dropped
	packets []packet
}

// A packet is a SYN or a datagram whose fate is open.
type packet struct {
	id       uint32
	datagram bool
	mayPass  bool // false if the packet must be dropped, whatever becomes of its bucket
	flow     flow
	opening
}

func newLedger(node string, lease time.Duration) *ledger {
	return &ledger{
		node: node, view: &kernelView{state: cluster.NewState()},
		datagramTime: 2*lease + 50*time.Millisecond, synTime: min(max(4*lease, time.Second), spec.LongestKept),
	}
}

// observe records a kept packet. A FIN or RST cancels its connection. A SYN with data may never pass, because the
// owner's server may have run its request already (K3).
func (l *ledger) observe(p spec.KeptPacket, came time.Time) {
	if len(l.batches) == 0 || !l.batches[len(l.batches)-1].came.Equal(came) {
		l.batches = append(l.batches, batch{came: came})
	}
	b := &l.batches[len(l.batches)-1]
	b.last = p.ID
	s, keeps := l.view.services[p.Service]
	if !keeps || p.Kind == spec.KeptOther || int(p.Bucket) >= s.Hash.Buckets {
		return
	}
	f := flowOf(l.layouts.of(layoutOf(l.view.state.Services[p.Service])), p.Flow)
	if p.Kind == spec.KeptEnd {
		l.connections.remove(f)
		return
	}
	owner := l.view.ownerOf(l.node, p.Service, p.Bucket)
	own := s.Own.Has(p.Bucket)
	if owner.node == l.node && !own { // the bucket moves, and its former owner may accept the packet
		return
	}
	o := opening{seq: p.Seq, bucket: uint16(p.Bucket), owner: l.tenures.of(owner)}
	if p.Kind != spec.KeptDatagram {
		l.connections.add(f, o)
	}
	mayPass := p.Kind != spec.KeptFastOpen && (own || !l.view.othersDrain(l.node, p.Service, p.Bucket))
	b.packets = append(b.packets, packet{id: p.ID, datagram: p.Kind == spec.KeptDatagram, mayPass: mayPass, flow: f, opening: o})
	l.mayRelease = l.mayRelease || own
}

// follow switches to the ruleset that the kernel has now, and forgets the packets that can never pass.
func (l *ledger) follow(v *kernelView) {
	if v == l.view {
		return
	}
	l.mayRelease = true
	l.mayTickle = l.mayTickle || v.gains(l.view)
	l.view = v
	// The tables only grow, so the ledger starts afresh before their indexes overflow. One view adds far fewer entries.
	full := max(len(l.layouts.all), len(l.tenures.all)) > math.MaxUint16/2
	for i := range l.batches {
		l.batches[i].packets = slices.DeleteFunc(l.batches[i].packets, func(p packet) bool {
			gone := full || l.wentElsewhere(p)
			ownerDied := gone && l.view.ended(l.tenures.all[p.owner])
			if ownerDied && !p.datagram { // the next owner may accept this SYN or its repetition, so it gets no tickle (K5)
				l.connections.take(p.flow, p.seq)
			}
			return gone
		})
	}
	if full {
		l.repeats = nil
		l.connections = connections{}
		l.layouts = interner[layout]{}
		l.tenures = interner[tenure]{}
	}
}

// noteClaim keeps packets from passing that came while a peer claimed, that is, served all buckets without a quorum.
// That peer may have served them, and its claim may end before the log has the death of their bucket's owner (K4).
func (l *ledger) noteClaim(peerClaims bool) {
	answered := peerClaims || l.peerClaimed
	l.peerClaimed = peerClaims
	if !answered {
		return
	}
	ofTwo := l.view.state.OfTwo(l.node)
	for _, b := range l.batches {
		for i, p := range b.packets {
			ownerClaims := ofTwo && l.tenures.all[p.owner].node != l.node // so the packet waits for the claimant's death
			if !ownerClaims {
				b.packets[i].mayPass = false
			}
		}
	}
}

// wentElsewhere reports whether a packet can never pass. If its bucket has gone to a third node, that node may have
// accepted the packet before this node had the map.
func (l *ledger) wentElsewhere(p packet) bool {
	fate := l.fateOf(p.flow, p.opening)
	if fate != undecided {
		return fate == forgotten || fate == drained
	}
	service := l.layouts.all[p.flow.layout].service
	ownerNow := l.view.ownerOf(l.node, service, hashmode.Bucket(p.bucket))
	return ownerNow.node != l.tenures.all[p.owner].node
}

// A fate is what becomes of a packet or a connection.
type fate int

const (
	undecided fate = iota // another node has the bucket
	forgotten             // a living node may have served it
	orphaned              // its node is dead, and this node has the bucket
	drained               // its node lives and has ended its drain, and this node has the bucket
	unleased              // this node has had the bucket all the time, and lacked only the lease
)

// lost reports whether no node serves such a connection.
func (f fate) lost() bool { return f == orphaned || f == drained }

// unanswered reports that no living node can have served such a packet.
func (f fate) unanswered() bool { return f == orphaned || f == unleased }

// fateOf decides what becomes of a flow, by who owned its bucket at its opening and who does now (K4). In a bucket that
// this node owns outright, no other living node has a flow.
func (l *ledger) fateOf(f flow, o opening) fate {
	layoutThen := l.layouts.all[f.layout]
	ownerThen := l.tenures.all[o.owner]
	ownsNow := l.view.services[layoutThen.service].Own.Has(hashmode.Bucket(o.bucket))
	selfNow := tenure{node: l.node, changed: l.view.state.Nodes[l.node].Changed}
	switch {
	case layoutThen != layoutOf(l.view.state.Services[layoutThen.service]): // the bucket stands for other clients
		return forgotten
	case ownerThen == selfNow && ownsNow:
		return unleased
	case ownerThen.node == l.node: // this node has lost the bucket since, or was declared dead
		return forgotten
	case !ownsNow:
		return undecided
	case l.view.ended(ownerThen):
		return orphaned
	}
	return drained
}

// expire forgets old packets, and returns the id of the newest of them.
func (l *ledger) expire(now time.Time) (last uint32, some bool) {
	old := 0
	for ; old < len(l.batches) && now.Sub(l.batches[old].came) > l.synTime; old++ {
		last = l.batches[old].last
	}
	l.batches = slices.Delete(l.batches, 0, old)
	return last, old > 0
}

// release returns the packets that may pass, the oldest first, and forgets all whose fate is decided. Call it while the
// node has a lease. A node that is on guard may be cut off, and waits for proof that clients reach it. So the packets
// wait, too: they would count as that proof (S17).
func (l *ledger) release(now time.Time) (ids []uint32) {
	if !l.mayRelease || l.view.guarded {
		return nil
	}
	l.mayRelease = false
	var spared []packet
	for i, b := range l.batches {
		l.batches[i].packets = slices.DeleteFunc(b.packets, func(p packet) bool {
			fate := l.fateOf(p.flow, p.opening)
			passes := l.admit(p, fate, now.Sub(b.came))
			if passes {
				ids = append(ids, p.id)
			}
			if passes && l.mayNeedTickle(p, fate) {
				spared = append(spared, p)
			}
			return fate != undecided
		})
	}
	for _, p := range spared { // only now, or another copy of the SYN would pass
		l.connections.add(p.flow, p.opening)
	}
	return ids
}

// admit reports whether a packet passes. A SYN that passes takes its connection out of the ledger, so of a repeated SYN
// only one copy passes.
func (l *ledger) admit(p packet, f fate, age time.Duration) bool {
	if !p.mayPass || !f.unanswered() {
		return false
	}
	if p.datagram {
		return age <= l.datagramTime // the client still waits for its reply (K6)
	}
	return l.connections.take(p.flow, p.seq)
}

// mayNeedTickle reports whether the ledger must remember the connection of a SYN that passes. The dead node may have
// accepted that SYN. This node's SYN-ACK usually leads to a reset of such a connection, but not during the grace, in
// which the dead node's connections are spared in case it returns.
func (l *ledger) mayNeedTickle(p packet, f fate) bool {
	return !p.datagram && f == orphaned && l.inGrace(p.flow, p.opening)
}
