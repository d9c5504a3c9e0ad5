package beacon

import (
	"net/netip"
	"time"

	"earshot/raftstore/incarnation"
)

// busOf returns a Bus whose handlers do nothing.
func busOf(server string, process int64) *Bus {
	return New(Config{
		Key: []byte("key"), Process: incarnation.New(process), ServerID: func() string { return server },
		Leased: func() bool { return false }, Path: func(netip.Addr) Path { return Path{} }, Standing: func(bool) []byte { return nil },
		OnSent: func(netip.Addr, time.Time, bool) {}, OnHeard: func(Beacon, Kind) {},
		OnStanding: func(string, []byte) {}, OnPromises: func(string, []byte) {}, OnRejoined: func() {},
	})
}

func (bus *Bus) frame() []byte {
	return bus.next(netip.MustParseAddr("192.0.2.1"), Path{}).encode(bus.cfg.Key, nil)
}
