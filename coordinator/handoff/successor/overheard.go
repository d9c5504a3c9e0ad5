package successor

import (
	"sync"
	"time"

	"earshot/nft/spec"
)

// overheard is what a node without a lease learns from the packets that it keeps. A client ends only a connection that
// some node has accepted, and repeats only a SYN that none has. That tells an isolated node from the last one (L2). Its
// methods read no clock.
type overheard struct {
	mu               sync.Mutex
	syns             map[spec.Flow]heardSYN
	emptied          time.Time
	served, repeated time.Time
}

type heardSYN struct {
	seq  uint32
	came time.Time
}

const (
	maxOverheard = 4096
	// shortestRepeat is less than any client waits, and more than a network takes to double a frame.
	shortestRepeat = 250 * time.Millisecond
)

func (o *overheard) observe(p spec.KeptPacket, came time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	first, known := o.syns[p.Flow]
	switch {
	case p.Kind == spec.KeptEnd && known:
		delete(o.syns, p.Flow)
		if first.came.After(o.served) { // its server may have died since
			o.served = first.came
		}
	case p.Kind != spec.KeptSYN && p.Kind != spec.KeptFastOpen:
	case known && first.seq == p.Seq:
		if came.Sub(first.came) >= shortestRepeat {
			o.repeated = came
		}
	default:
		o.makeRoom(came)
		if len(o.syns) < maxOverheard {
			o.syns[p.Flow] = heardSYN{p.Seq, came}
		}
	}
}

// makeRoom empties a full table, once its clients have had the time to repeat their SYNs. The caller holds the lock.
func (o *overheard) makeRoom(now time.Time) {
	spent := len(o.syns) == maxOverheard && now.Sub(o.emptied) > spec.LongestKept
	if o.syns == nil || spent {
		o.syns = map[spec.Flow]heardSYN{}
		o.emptied = now
	}
}

// forget is for a node that has a lease, and so may accept these SYNs itself.
func (o *overheard) forget() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.syns = nil
}

// Overheard returns when a connection last began that another node has served, and when a client last repeated its SYN.
func (s *Successor) Overheard() (served, repeated time.Time) {
	s.overheard.mu.Lock()
	defer s.overheard.mu.Unlock()
	return s.overheard.served, s.overheard.repeated
}
