package tcpreset

import (
	"encoding/binary"
	"net/netip"
	"testing"

	"earshot/nft/frames/rawsock"
)

func TestALaterConnectionFromTheSamePortIsNotResetK7(t *testing.T) {
	a := abortState{resetSent: true}
	a.hear(rawsock.TCPSegment{Flags: rawsock.ACK, Seq: 10, Ack: 500})
	a.hear(rawsock.TCPSegment{Flags: rawsock.ACK, Seq: 1<<32 - 5, Ack: 500}) // a retransmission from before the numbers wrapped
	for s, want := range map[rawsock.TCPSegment]bool{
		{Flags: rawsock.ACK, Seq: 500, Ack: 6}:               true,
		{Flags: rawsock.ACK, Seq: 600, Ack: 1<<32 - 9}:       true,
		{Flags: rawsock.ACK, Seq: 500, Ack: 10}:              false,
		{Flags: rawsock.ACK | rawsock.RST, Seq: 500, Ack: 6}: false,
		{Flags: rawsock.ACK, Seq: 500, Ack: 1 << 30}:         false,
		{Flags: rawsock.ACK, Seq: 1 << 30, Ack: 6}:           false,
	} {
		if a.lagsBehind(s) != want {
			t.Errorf("%+v gets a reset: %v", s, !want)
		}
	}
}

func TestTheEndOfASegment(t *testing.T) {
	for host, lengthAt := range map[string]int{"192.0.2.1:80": 2, "[2001:db8::1]:80": 4} {
		at := netip.MustParseAddrPort(host)
		p := rawsock.TCPSegment{Flags: rawsock.FIN | rawsock.ACK, Seq: 100}.Packet(64, at, at)
		if _, s, ok := parseSegmentEnd(p, len(p)+6); !ok || s.Seq != 101 {
			t.Errorf("%s: a padded FIN ends at %d", host, s.Seq)
		}
		binary.BigEndian.PutUint16(p[lengthAt:], 0)
		if _, s, ok := parseSegmentEnd(p, len(p)+70_000); !ok || s.Seq != 70_101 {
			t.Errorf("%s: a huge segment ends at %d", host, s.Seq)
		}
		for cut := range len(p) - 6 {
			if _, _, ok := parseSegmentEnd(p[:cut], cut); ok {
				t.Errorf("%s: %d bytes count as a segment", host, cut)
			}
		}
	}
}
