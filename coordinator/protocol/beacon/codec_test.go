package beacon

import (
	"net/netip"
	"slices"
	"testing"
)

func TestABeaconIsSignedWhole(t *testing.T) {
	key := []byte("key")
	for _, address := range []string{"192.0.2.20", "2001:db8::20"} {
		b := Beacon{Server: "0123456789abcdef", Address: netip.MustParseAddr(address), Mark: Mark{7, 9}, Route: true}
		m := b.encode(key, nil)
		if got, ok := decode(append(m, 0, 0, 0), key); !ok || got != b {
			t.Fatalf("with padding: %+v, %v", got, ok)
		}
		if _, ok := decode(m, []byte("other")); ok {
			t.Error("another key is accepted")
		}
		for i := survivorSize; i < len(m); i++ {
			changed := slices.Clone(m)
			changed[i] ^= 0x40
			if _, ok := decode(changed, key); ok {
				t.Errorf("byte %d is not signed", i)
			}
			if _, ok := decode(m[:i], key); ok {
				t.Errorf("%d bytes are accepted", i)
			}
		}
	}
}
