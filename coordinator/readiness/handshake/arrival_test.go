package handshake

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
)

// probeCountingNetwork counts the probes of a host, and answers them as the test says.
type probeCountingNetwork struct {
	Network
	refuses bool
	err     error
	probes  int
}

func (n *probeCountingNetwork) RefusesClusterMAC(spec.Address, netip.Addr) (bool, error) {
	n.probes++
	return n.refuses, n.err
}

func TestAProbeTellsAWatcherFromAHostThatFailsH7(t *testing.T) {
	for _, c := range []struct {
		host       probeCountingNetwork
		othersCome bool
		want       warning.Severity
	}{
		{othersCome: false, want: ""},
		{othersCome: true},
		{host: probeCountingNetwork{refuses: true}, othersCome: false, want: warning.Critical},
		{host: probeCountingNetwork{refuses: true}, othersCome: true, want: warning.Warn},
		{host: probeCountingNetwork{err: errors.ErrUnsupported}, othersCome: false, want: warning.Warn},
		{host: probeCountingNetwork{err: errors.ErrUnsupported}, othersCome: true},
	} {
		a := &address{Addr: vip, Services: []spec.Service{{Name: "web"}}}
		m := New(Config{Network: &c.host})
		m.addresses = map[netip.Addr]*address{vip: a}
		var got warning.Severity
		for second := range 10 {
			now := epoch.Add(time.Duration(second) * time.Second)
			a.hear(spec.Question{Asker: client(2, 0).Addr(), MAC: [6]byte{5: 2}, At: now})
			if c.othersCome {
				a.arrive(now, spec.Sighting{From: [6]byte{5: 1}})
			}
			m.mu.Lock()
			for _, w := range m.arrivalWarnings(now, false) {
				got = w.Severity
			}
			m.mu.Unlock()
			m.work.Wait()
		}
		if got != c.want || c.host.probes != 1 {
			t.Errorf("%+v: the severity is %q", c, got)
		}
	}
}
