package frames

import (
	"context"
	"encoding/binary"
	"net/netip"
	"testing"
	"time"

	"earshot/nft/nfttest"
)

// IGMP and MLD queries are read; other messages are not queries.
func TestParseQuery(t *testing.T) {
	ip4 := append(ethernetHeader(0x0800), 0x46, 0, 0, 32, 0, 0, 0, 0, 1, 2, 0, 0, 192, 168, 56, 1, 224, 0, 0, 1, 0x94, 4, 0, 0, igmpQuery, 100, 0, 0, 0, 0, 0, 0)
	ip6 := append(ethernetHeader(0x86dd), 0x60, 0, 0, 0, 0, 36, 0, 1)
	ip6 = append(ip6, netip.MustParseAddr("fe80::1").AsSlice()...)
	ip6 = append(ip6, netip.MustParseAddr("ff02::1").AsSlice()...)
	ip6 = append(ip6, 58, 0, 5, 2, 0, 0, 1, 0)
	ip6 = append(ip6, append([]byte{mldQuery}, make([]byte, 27)...)...)
	for want, frame := range map[string][]byte{"192.168.56.1": ip4, "fe80::1": ip6} {
		from, q, ok := parseQuery(frame)
		if !ok || from.String() != want || !q.group.IsUnspecified() || q.dialect != map[bool]dialect{false: igmp2, true: mld2}[from.Is6()] {
			t.Errorf("%s, %v, %v; want %s", from, q, ok, want)
		}
		for n := range frame[:len(frame)-4] {
			if from, _, ok := parseQuery(frame[:n]); ok && n < 14+24 {
				t.Errorf("%d bytes are a query of %s", n, from)
			}
		}
	}
	report := append([]byte{}, ip4...)
	report[14+24] = 0x22
	if _, _, ok := parseQuery(report); ok {
		t.Error("a report is a query")
	}
}

func ethernetHeader(kind uint16) []byte {
	return binary.BigEndian.AppendUint16([]byte{1, 0, 0x5e, 0, 0, 1, 2, 0, 0, 0, 0, 7}, kind)
}

// Queriers are found, and forgotten after some time.
func TestQueriers(t *testing.T) {
	w := nfttest.NewTestbed(t)
	tester := NewTester(NewTaps(w.Node.Conn()), nil)
	q := &tester.queriers
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go tester.listen(ctx, network{"eth1", false})
	send := w.Sender()
	query := nfttest.Packet{From: netip.AddrPortFrom(nfttest.ClientAddr(false), 0), To: netip.MustParseAddrPort("192.168.56.20:0"), Protocol: 2, Payload: []byte{igmpQuery, 100, 0, 0, 0, 0, 0, 0}}
	nfttest.Eventually(t, "a querier", func() bool {
		send(query)
		found, listening := q.of("eth1", false)
		return len(found) == 1 && found[0].Address == nfttest.ClientAddr(false) && found[0].MAC == w.ClientMAC.String() && listening > 0
	})
	if found, _ := q.of("eth1", true); len(found) != 0 {
		t.Errorf("an IGMP querier is one of MLD: %v", found)
	}
	cancel()
	q.mu.Lock()
	for k := range q.heard {
		q.heard[k] = time.Now().Add(-querierGone - time.Second)
	}
	q.mu.Unlock()
	if found, _ := q.of("eth1", false); len(found) != 0 {
		t.Errorf("not forgotten: %v", found)
	}
}
