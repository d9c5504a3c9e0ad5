package frames

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

func TestObservations(t *testing.T) {
	at, other := watchKey{addr: nfttest.SharedIP(false), ifname: "eth1"}, watchKey{addr: nfttest.SharedIP(true), ifname: "eth1"}
	one, two := net.HardwareAddr{2, 0, 0, 0, 0, 1}, net.HardwareAddr{2, 0, 0, 0, 0, 2}
	start := time.Unix(1000, 0)
	s := observations{}
	interval := func() time.Duration {
		return (&ConflictWatcher{seen: s}).probeInterval(spec.Address{Addr: at.addr, Interface: at.ifname})
	}
	hear := func(after time.Duration, mac net.HardwareAddr, want bool) {
		t.Helper()
		if s.note(at, mac, start.Add(after)) != want {
			t.Errorf("%s after %v: counts from now on: %v", mac, after, !want)
		}
	}
	hear(0, one, false)
	hear(confirmAfter/2, one, false)
	hear(confirmAfter, two, false) // another one: it has a record of its own
	hear(3*confirmAfter, two, true)
	hear(4*confirmAfter, one, true)
	hear(5*confirmAfter, two, false) // told once
	reported := func() int { return len(s.conflicts()) }
	if reported() != 2 {
		t.Errorf("of two hosts with the address, these are told: %v", s.conflicts())
	}
	stays := start.Add(5*confirmAfter + forgetRounds*probeEvery - 1)
	if gone := s.forget(map[watchKey]bool{at: true}, stays, probeEvery); len(gone) != 1 || gone[0].MAC.String() != one.String() || reported() != 1 {
		t.Errorf("only the first host is to be forgotten: %v", gone)
	}
	if gone := s.forget(map[watchKey]bool{at: true}, stays.Add(1), probeEvery); len(gone) != 1 || gone[0].MAC.String() != two.String() || reported() != 0 {
		t.Errorf("not forgotten: %v", gone)
	}
	s.note(other, one, start)
	s.note(other, one, start.Add(confirmAfter))
	if gone := s.forget(map[watchKey]bool{at: true}, start.Add(confirmAfter), probeEvery); len(gone) != 1 || reported() != 0 {
		t.Errorf("a service that is no more: %v", gone)
	}
	assert.Equal(t, probeEvery, interval(), "asked often, though nobody was heard")
	s.note(at, one, start)
	assert.Equal(t, confirmAfter, interval(), "a host that was heard once is not asked for again soon")
	if gone := s.forget(map[watchKey]bool{at: true}, start.Add(doubtFor), probeEvery); len(gone) > 0 || interval() != probeEvery {
		t.Errorf("doubted for too long: %v", gone)
	}
}
