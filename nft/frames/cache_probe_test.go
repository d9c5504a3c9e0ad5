package frames

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/nft/spec"
)

// In the result, "+" is a question whose answer counts, "." one without such an answer, and "m" a marked one.
func TestCacheProbeTellsASwitchFromAKernelS20(t *testing.T) {
	for name, tt := range map[string]struct {
		answers func(i int, marked bool) bool
		returns bool
		want    string
	}{
		"a dead peer":               {answers: func(int, bool) bool { return false }, want: "........"},
		"a kernel":                  {answers: func(_ int, marked bool) bool { return !marked }, returns: true, want: "++++++++"},
		"a kernel behind a filter":  {answers: func(_ int, marked bool) bool { return !marked }, want: "+m++++++"},
		"and an answer that's late": {answers: func(i int, marked bool) bool { return !marked || i == 1 }, want: "+mm+++++"},
		"a cache":                   {answers: func(int, bool) bool { return true }, want: "+mmmmmmm"},
		"that loses two answers":    {answers: func(i int, _ bool) bool { return i != 3 && i != 4 }, want: "+mmmmmmm"},
		"that forgets the address":  {answers: func(i int, _ bool) bool { return i < 3 }, want: "+mmmmm.."},
	} {
		var c cacheProbe
		got, now := "", time.Unix(1e6, 0)
		for i := range len(tt.want) {
			marked := c.ask(now.Add(time.Duration(i) * 25 * time.Millisecond))
			c.returned = tt.returns
			switch counts := tt.answers(i, marked) && c.hear(); {
			case counts:
				got += "+"
			case marked:
				got += "m"
			default:
				got += "."
			}
		}
		assert.Equal(t, tt.want, got, name)
	}
}

func TestBeaconsTellAPeersMTU(t *testing.T) {
	b, peer := newBeacons(nil), spec.NodeMAC{2, 0, 0, 0, 0, 2}
	for vip, protocol := range map[netip.Addr][]byte{netip.MustParseAddr("192.0.2.20"): {8, 0}, netip.MustParseAddr("2001:db8::20"): {0x86, 0xdd}} {
		for _, tt := range []struct {
			kind           testKind
			reported, want peerFacts
		}{
			{relayTest, peerFacts{mtu: 9000}, peerFacts{mtu: 9000}},
			{beacon, peerFacts{mtu: 4000}, peerFacts{mtu: 4000}},
			{beacon, peerFacts{}, peerFacts{}},
		} {
			body := append(testFrame{kind: tt.kind, nonce: tt.reported.nonce()}.body()[:beaconHeader], "hello"...)
			b.hear(slices.Concat([]byte{2, 0, 0, 0, 0, 1}, peer[:], protocol, controlPacket(foreignAddress(vip), vip, body)))
			if got, heard := b.factsOf(peer, vip); !heard || got.nonce() != tt.want.nonce() {
				t.Errorf("%s, after %+v: %+v", vip, tt.reported, got)
			}
		}
	}
}
