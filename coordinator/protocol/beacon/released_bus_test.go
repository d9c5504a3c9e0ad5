package beacon

import (
	"bytes"
	"testing"
	"testing/synctest"

	"earshot/internal/devtools/beacontest"
	"earshot/nft/spec"
)

// A releasedPeer surrounds a Bus: it has recorded beacons for it, and keeps what the Bus sends and hands on.
type releasedPeer struct {
	Network
	waiting  [][]byte
	sent     []byte
	standing []byte            // for the Bus's own beacons
	parts    map[string][]byte // that it has handed on, by kind and server id
}

func (p *releasedPeer) RelayTests() [][]byte { return nil }
func (p *releasedPeer) Standing(bool) []byte { return p.standing }

func (p *releasedPeer) HearStanding(server string, part []byte) {
	p.parts["standing of "+server] = part
}
func (p *releasedPeer) hearPromises(server string, part []byte) {
	p.parts["promises of "+server] = part
}

func (p *releasedPeer) SendBeacon(_ []spec.Address, message []byte) error {
	p.sent = message
	return nil
}

func (p *releasedPeer) Beacons() [][]byte {
	all := p.waiting
	p.waiting = nil
	return all
}

// busThatHears returns a Bus for which these samples wait.
func busThatHears(t *testing.T, server string, process int64, samples ...string) (*Bus, *releasedPeer) {
	p := &releasedPeer{parts: map[string][]byte{}}
	for _, name := range samples {
		p.waiting = append(p.waiting, beacontest.Bytes(t, name))
	}
	bus := busOf(server, process)
	bus.cfg.Key, bus.cfg.Network = beacontest.Key(t), p
	bus.cfg.Standing, bus.cfg.OnStanding, bus.cfg.OnPromises = p.Standing, p.HearStanding, p.hearPromises
	return bus, p
}

var sampleAddresses = []spec.Address{{Addr: beacontest.VIP4, Interface: "eth1"}}

func TestReleasedBeaconsAreWhatABusSends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, p := busThatHears(t, beacontest.Server1, beacontest.Process1)
		_ = m.SendBeacon(sampleAddresses, beacontest.Bytes(t, "survivor/everything"))
		beacontest.CheckWritten(t, "segment/survivor", p.sent)

		m, p = busThatHears(t, beacontest.Server1, beacontest.Process1)
		m.SendPromises(sampleAddresses, beacontest.Bytes(t, "promise/everything"))
		beacontest.CheckWritten(t, "segment/promises", p.sent)

		m, p = busThatHears(t, beacontest.Server1, beacontest.Process1)
		p.standing = beacontest.Bytes(t, "standing/everything")
		_ = m.SendStanding(sampleAddresses)
		beacontest.CheckWritten(t, "segment/standing", p.sent)

		m, p = busThatHears(t, beacontest.Server2, beacontest.Process2, "segment/n1", "segment/n3", "segment/n1, too old", "segment/n3, too old")
		m.Poll()
		_ = m.SendStanding(sampleAddresses)
		beacontest.CheckWritten(t, "segment/reminders", p.sent)
	})
}

func TestReleasedBeaconsHaveTheirPartsHandedOn(t *testing.T) {
	m, p := busThatHears(t, beacontest.Server2, beacontest.Process2, "segment/everything")
	relayed := m.Beacons()
	if len(relayed) != 1 || !bytes.HasPrefix(relayed[0], beacontest.Bytes(t, "survivor/everything")) {
		t.Errorf("the survivor gets %x", relayed)
	}
	for kind, sample := range map[string]string{"promises": "promise/everything", "standing": "standing/everything"} {
		got := p.parts[kind+" of "+beacontest.Server1]
		if !bytes.Equal(got, beacontest.Bytes(t, sample)) {
			t.Errorf("%s: %x", kind, got)
		}
	}
}

// A node takes a higher number if a reminder names it, with a beacon that its process has not sent (rule V1).
func TestReleasedBeaconsRemindTheNodesThatTheyName(t *testing.T) {
	for name, c := range map[string]struct {
		server  string
		process int64
		sent    int
		passes  int64 // 0: the number stays
	}{
		"the first node":      {server: beacontest.Server1, process: 1, passes: beacontest.Process1},
		"the second node":     {server: beacontest.Server3, process: 3, passes: beacontest.Process3},
		"another node":        {server: "another", process: 1},
		"a beacon to come":    {server: beacontest.Server1, process: beacontest.Process1, sent: beacontest.RemindedOf - 1, passes: beacontest.Process1},
		"a beacon of its own": {server: beacontest.Server1, process: beacontest.Process1, sent: beacontest.RemindedOf},
	} {
		m, _ := busThatHears(t, c.server, c.process, "segment/reminders")
		for range c.sent {
			_ = m.SendStanding(sampleAddresses)
		}
		m.Poll()
		got := m.cfg.Process.Load()
		stays := c.passes == 0 && got == c.process
		passes := c.passes > 0 && got > c.passes
		if !stays && !passes {
			t.Errorf("%s: its process %#x becomes %#x", name, c.process, got)
		}
	}
}
