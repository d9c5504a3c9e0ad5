package kernelwatch

import (
	"encoding/binary"
	"strings"
	"time"

	"earshot/hashmode"
)

// slack is the longest time from the start of a lease's timer to the notification.
const slack = 2 * time.Millisecond

// kernelSets is the content of one node's sets, and the timeline that follows from it. The names of
// the sets stand here again on purpose: a test must not use the names of the code that it tests.
type kernelSets struct {
	*timeline
	jiffy   time.Duration
	states  map[Bucket]uint32
	slots   [2]slot
	renewed bracket         // end of the lease that packets renew
	looked  Moment          // when that was read last
	touched map[Bucket]bool // changed in the current transaction
	leased  bool            // a lease slot has changed
}

// slot is one of the two places for a lease. It counts if it is both selected and filled.
type slot struct {
	selected bool
	filled   bool
	end      bracket
}

func newKernelSets(jiffy time.Duration) *kernelSets {
	return &kernelSets{timeline: newTimeline(), jiffy: jiffy, states: map[Bucket]uint32{}, touched: map[Bucket]bool{}}
}

// States of buckets in the map "web_states". A node accepts new flows in the first three. In the last
// it is taking the bucket over.
const (
	stateOwn     = 0xea450001
	stateInherit = 0xea450002
	stateSpare   = 0xea450006
	stateTake    = 0xea450003
)

// serviceOf returns the service that a map of states belongs to.
func serviceOf(set string) (service string, ok bool) { return strings.CutSuffix(set, "_states") }

// apply applies one transaction.
func (s *kernelSets) apply(changes []change, at bracket) {
	for _, c := range changes {
		s.change(c, at)
	}
	for p := range s.touched {
		s.setOpen(p, at, s.states[p] == stateOwn || s.states[p] == stateInherit || s.states[p] == stateSpare)
		s.setTakingOver(p, at, s.states[p] == stateTake)
	}
	clear(s.touched)
	if s.leased {
		s.leased = false
		s.updateLease(at)
	}
}

// updateLease notes the lease of the selected slot, or that there is none.
func (s *kernelSets) updateLease(at bracket) {
	end := s.renewed
	for _, slot := range s.slots {
		if slot.selected && slot.filled {
			end = bracket{max(end.lo, slot.end.lo), max(end.hi, slot.end.hi)}
		}
	}
	if end.hi <= at.lo {
		s.endLease(at)
		return
	}
	s.lease(at, end)
}

func (s *kernelSets) change(c change, at bracket) {
	switch {
	case c.set == "": // the whole table is gone
		s.clear(func(string) bool { return true })
	case c.all:
		s.clear(func(set string) bool { return set == c.set })
	default:
		s.element(c, at)
	}
}

// clear empties the sets whose names match.
func (s *kernelSets) clear(match func(set string) bool) {
	for p := range s.states {
		if match(p.service + "_states") {
			delete(s.states, p)
			s.touched[p] = true
		}
	}
	for i := range s.slots {
		if match(leaseSet(i)) {
			s.slots[i].filled, s.leased = false, true
		}
		if match(selectedSet(i)) {
			s.slots[i].selected, s.leased = false, true
		}
	}
}

func leaseSet(slot int) string    { return [...]string{"lease_a", "lease_b"}[slot] }
func selectedSet(slot int) string { return [...]string{"slot_a", "slot_b"}[slot] }

// etherIP4 is the element of the lease sets that lets IPv4 pass.
const etherIP4 = 0x0800

// element applies an element that was added or removed.
func (s *kernelSets) element(c change, at bracket) {
	for i := range s.slots {
		if len(c.key) != 2 || binary.BigEndian.Uint16(c.key) != etherIP4 {
			continue
		}
		switch c.set {
		case leaseSet(i):
			s.slots[i].filled, s.leased = c.add, true
			s.slots[i].end = bracket{at.lo + c.timeout - s.jiffy - slack, at.hi + c.timeout + s.jiffy}
		case selectedSet(i):
			s.slots[i].selected, s.leased = c.add, true
		}
	}
	if service, ok := serviceOf(c.set); ok && len(c.key) == 4 {
		p := Bucket{service, hashmode.Bucket(binary.NativeEndian.Uint32(c.key))}
		s.touched[p] = true
		if delete(s.states, p); c.add {
			s.states[p] = c.state
		}
	}
}
