package segment

import (
	"fmt"
	"slices"
	"time"

	"earshot/coordinator/protocol/beacon"
	"earshot/coordinator/status/warning"
	"earshot/internal/text/words"
	"earshot/raftstore/cause"
)

// A switch port may pass small frames and drop large ones. Clients then connect, and hang. So each node also sends one
// beacon of full size a second, and its small beacons count the full ones (N7). A unicast address needs no extra
// beacons: its relay tests all have the full size.

const (
	// fullLost is how many in a row must be lost. At 5 % loss that happens once in 64 million.
	fullLost = 6
	// A node that misses more than fullDoubted stops reporting that it gets some. If all ports drop them, that must
	// happen before the first node counts them as lost, or that node would take the fault for its own.
	fullDoubted = fullLost - 2
	// A link is lossy after lossyGaps gaps in the count of full beacons, until soundAfter have come in a row.
	lossyGaps, soundAfter = 4, 20
)

// fullBeacons is what came of a peer's full beacons.
type fullBeacons struct {
	got          bool  // one of the last fullLost has come
	recent       bool  // one of the last fullDoubted has
	lost         bool  // more than fullLost in a row have not
	last         uint8 // the count of the last full beacon that came, or at which counting began
	peerGets     bool
	gaps, inARow int
}

// note records a beacon. anew restarts the count: no beacon has come for a while, or the peer has restarted its count.
func (h fullBeacons) note(s beacon.Size, anew bool) fullBeacons {
	h.peerGets = s.Gets
	sentSince := (s.Sent - h.last) % beacon.FullModulus
	switch {
	case s.Full:
		h.inARow++
		if !anew && sentSince > 1 {
			h.gaps, h.inARow = h.gaps+1, 0
		} else if h.inARow >= soundAfter {
			h.gaps = 0
		}
		h.got, h.recent, h.lost = true, true, false
		h.last = s.Sent
	case anew:
		h.last = s.Sent
	case sentSince > fullLost:
		h.got, h.recent, h.lost = false, false, true
	case sentSince > fullDoubted:
		h.recent = false
	}
	return h
}

// sendFull sends a full beacon if one is due.
func (m *Monitor) sendFull(p *path) {
	m.mu.Lock()
	due := !p.unicast && len(m.peers) > 0 && time.Since(p.triedFull) >= m.pace.slow()-m.pace.Interval/2
	m.mu.Unlock()
	if !due {
		return
	}
	count := (p.sentFull + 1) % beacon.FullModulus
	err := m.Bus.SendFull(p.Address, count)
	m.mu.Lock()
	defer m.mu.Unlock()
	p.triedFull = time.Now()
	if err == nil {
		p.sentFull = count
	}
}

// size is for the next beacon.
func (p *path) size() beacon.Size {
	s := beacon.Size{Sent: p.sentFull}
	for _, h := range p.heard {
		s.Gets = s.Gets || h.full.recent
	}
	return s
}

// getsFull reports that the full beacons of some peer come.
func (p *path) getsFull() bool {
	for _, h := range p.heard {
		if h.full.got {
			return true
		}
	}
	return false
}

// lossy reports that full beacons of some peer keep getting lost.
func (p *path) lossy() bool {
	for _, h := range p.heard {
		if h.full.gaps >= lossyGaps {
			return true
		}
	}
	return false
}

// fullLostFrom names the peers of whose beacons only the small ones come.
func (p *path) fullLostFrom(now time.Time, pace pace) (names []string) {
	for name, h := range p.heard {
		if h.full.lost && now.Sub(h.at) < pace.Suspect() {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// judgeSize returns the services that the node gives up because it alone gets no full frames, or else a warning. Of
// two nodes, either port may be the faulty one. The caller holds the lock.
func (m *Monitor) judgeSize(now time.Time, p *path) (faults cause.Faults, warnings []warning.Warning) {
	lost := p.fullLostFrom(now, m.pace)
	if len(lost) == 0 {
		return nil, nil
	}
	better := slices.DeleteFunc(slices.Clone(lost), func(name string) bool { return !p.heard[name].full.peerGets })
	faults = cause.Faults{}
	serves := func(service string) func(string) bool {
		return func(name string) bool { return m.state.Nodes[name].Serves(service) }
	}
	var suspects []string
	for _, s := range p.services {
		if len(better) >= 2 && !p.getsFull() && slices.ContainsFunc(better, serves(s)) {
			faults[s] = p.sizeFault()
		} else {
			suspects = append(suspects, slices.DeleteFunc(slices.Clone(lost), func(name string) bool { return !serves(s)(name) })...)
		}
	}
	slices.Sort(suspects)
	if len(suspects) > 0 {
		warnings = append(warnings, p.warning(warning.LargeFramesLost, fmt.Sprintf(
			"full-size frames from %s do not arrive on %s, so large requests or replies may hang: raise the MTU of the switch ports, or lower it on all nodes with `ip link set dev %s mtu SIZE`",
			words.Names(slices.Compact(suspects)), p.Interface, p.Interface)))
	}
	return faults, warnings
}

func (p *path) sizeFault() cause.Fault {
	text := fmt.Sprintf("full-size frames do not reach its interface %s: raise the MTU of its switch port", p.Interface)
	return cause.Fault{Cause: cause.MTU, Text: text}
}
