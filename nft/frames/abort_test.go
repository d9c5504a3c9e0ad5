package frames

import (
	"encoding/binary"
	"net/netip"
	"testing"
)

func TestALaterConnectionFromTheSamePortIsNotResetK7(t *testing.T) {
	a := abortion{told: true}
	a.hear(tcpSegment{tcpACK, 10, 500})
	a.hear(tcpSegment{tcpACK, 1<<32 - 5, 500}) // a retransmission from before the numbers wrapped
	for s, want := range map[tcpSegment]bool{
		{tcpACK, 500, 6}:          true,
		{tcpACK, 600, 1<<32 - 9}:  true,
		{tcpACK, 500, 10}:         false,
		{tcpACK | tcpRST, 500, 6}: false,
		{tcpACK, 500, 1 << 30}:    false,
		{tcpACK, 1 << 30, 6}:      false,
	} {
		if a.lagsBehind(s) != want {
			t.Errorf("%+v gets a reset: %v", s, !want)
		}
	}
}

func TestTheEndOfASegment(t *testing.T) {
	for host, lengthAt := range map[string]int{"192.0.2.1:80": 2, "[2001:db8::1]:80": 4} {
		at := netip.MustParseAddrPort(host)
		p := tcpSegment{flags: tcpFIN | tcpACK, seq: 100}.packet(64, at, at)
		if _, s, ok := parseSegmentEnd(p, len(p)+6); !ok || s.seq != 101 {
			t.Errorf("%s: a padded FIN ends at %d", host, s.seq)
		}
		binary.BigEndian.PutUint16(p[lengthAt:], 0)
		if _, s, ok := parseSegmentEnd(p, len(p)+70_000); !ok || s.seq != 70_101 {
			t.Errorf("%s: a huge segment ends at %d", host, s.seq)
		}
		for cut := range len(p) - 6 {
			if _, _, ok := parseSegmentEnd(p[:cut], cut); ok {
				t.Errorf("%s: %d bytes count as a segment", host, cut)
			}
		}
	}
}
