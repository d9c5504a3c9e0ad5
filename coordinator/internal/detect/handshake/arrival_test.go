package handshake

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"earshot/internal/warning"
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
		{probeCountingNetwork{}, false, ""},
		{probeCountingNetwork{}, true, ""},
		{probeCountingNetwork{refuses: true}, false, warning.Critical},
		{probeCountingNetwork{refuses: true}, true, warning.Warn},
		{probeCountingNetwork{err: errors.ErrUnsupported}, false, warning.Warn},
		{probeCountingNetwork{err: errors.ErrUnsupported}, true, ""},
	} {
		a := &address{Address: spec.Address{Addr: vip, Services: []spec.Service{{Name: "web"}}}}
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
