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
type ledger struct {
	node string
	// datagramTime covers an ordinary failover. A SYN may wait for a slow one, because it is never served twice.
	datagramTime, synTime time.Duration

	view        *kernelView
	batches     []batch // the oldest first
	connections connections
	// Connections name their service and their node by numbers, to stay small.
	layouts interner[layout]
	tenures interner[tenure]

	repeats []repeat // the next one first
	probed  time.Time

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
	mayPass  bool
	flow     flow
	opening
}

func newLedger(node string, lease time.Duration) *ledger {
	return &ledger{
		node: node, view: &kernelView{state: cluster.NewState()},
		datagramTime: 2*lease + 50*time.Millisecond, synTime: min(max(4*lease, time.Second), spec.LongestKept),
	}
}

// observe records a kept packet. A FIN or RST cancels its connection, and a SYN with data may never pass (K3).
func (l *ledger) observe(p spec.KeptPacket, came time.Time) {
	if len(l.batches) == 0 || !l.batches[len(l.batches)-1].came.Equal(came) {
		l.batches = append(l.batches, batch{came: came})
	}
	r := &l.batches[len(l.batches)-1]
	r.last = p.ID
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
	r.packets = append(r.packets, packet{p.ID, p.Kind == spec.KeptDatagram, mayPass, f, o})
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
	full := max(len(l.layouts.all), len(l.tenures.all)) > math.MaxUint16/2 // one view adds far fewer
	for i := range l.batches {
		l.batches[i].packets = slices.DeleteFunc(l.batches[i].packets, func(p packet) bool {
			gone := full || l.wentElsewhere(p)
			ownerDied := gone && l.view.ended(l.tenures.all[p.owner])
			if ownerDied && !p.datagram { // the next owner may accept this SYN or its repetition (K5)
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

// noteClaim keeps packets from passing that came while a peer claimed. The claim may end before the log has the death
// of their bucket's owner (K4).
func (l *ledger) noteClaim(peerClaims bool) {
	answered := peerClaims || l.peerClaimed
	l.peerClaimed = peerClaims
	if !answered {
		return
	}
	ofTwo := l.view.state.OfTwo(l.node)
	for _, r := range l.batches {
		for i, p := range r.packets {
			ownerClaims := ofTwo && l.tenures.all[p.owner].node != l.node // so the packet waits for the claimant's death
			if !ownerClaims {
				r.packets[i].mayPass = false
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
	return l.view.ownerOf(l.node, l.layouts.all[p.flow.layout].service, hashmode.Bucket(p.bucket)).node != l.tenures.all[p.owner].node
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

// fateOf decides what becomes of a flow, by who owned its bucket then and who does now (K4). In a bucket that this node
// owns outright, no other living node has a flow.
func (l *ledger) fateOf(f flow, o opening) fate {
	was := l.layouts.all[f.layout]
	owner := l.tenures.all[o.owner]
	own := l.view.services[was.service].Own.Has(hashmode.Bucket(o.bucket))
	switch {
	case was != layoutOf(l.view.state.Services[was.service]):
		return forgotten
	case owner.node == l.node && own && owner.changed == l.view.state.Nodes[l.node].Changed:
		return unleased
	case owner.node == l.node:
		return forgotten
	case !own:
		return undecided
	case l.view.ended(owner):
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

// release returns the packets that may pass, the oldest first. Call it while the node has a lease. While the node is on
// guard, it waits for proof that clients reach it. So the packets wait, too: they would count as that proof (S17).
func (l *ledger) release(now time.Time) (ids []uint32) {
	if !l.mayRelease || l.view.guarded {
		return nil
	}
	l.mayRelease = false
	var spared []packet
	for i, r := range l.batches {
		l.batches[i].packets = slices.DeleteFunc(r.packets, func(p packet) bool {
			fate := l.fateOf(p.flow, p.opening)
			switch {
			case fate == undecided:
				return false
			case !p.mayPass, !fate.unanswered():
			case p.datagram:
				if now.Sub(r.came) <= l.datagramTime { // the client still waits for its reply (K6)
					ids = append(ids, p.id)
				}
			default:
				current := l.connections.take(p.flow, p.seq) // of a repeated SYN, only one copy passes
				if !current {
					break
				}
				ids = append(ids, p.id)
				if fate == orphaned && l.inGrace(p.flow, p.opening) {
					spared = append(spared, p)
				}
			}
			return true
		})
	}
	// The dead node may have accepted these SYNs. During its grace, this node's SYN-ACK leads to no reset, so the
	// connections may still need a tickle.
	for _, p := range spared {
		l.connections.add(p.flow, p.opening)
	}
	return ids
}
