package beacon

import (
	"net/netip"
	"testing"
)

func FuzzBeacon(f *testing.F) {
	key := []byte("key")
	f.Add("id", "promises", []byte{0, 0})
	f.Add("", "", Beacon{Server: "id"}.encode(key, nil))
	f.Fuzz(func(t *testing.T, server, promises string, padding []byte) {
		decode(padding, key)
		b := Beacon{Server: server[:min(len(server), 255)], Address: netip.IPv6Loopback(), promises: promises[:min(len(promises), 255)]}
		message := b.encode(key, nil)
		if got, ok := decode(append(message, padding...), key); !ok || got.Server != b.Server || got.promises != b.promises {
			t.Errorf("%+v comes back as %+v", b, got)
		}
		message[len(message)-signatureSize-1] ^= 1
		if got, ok := decode(message, key); got.promises != "" || ok && b.promises == "" {
			t.Errorf("a changed beacon counts: %+v", got)
		}
	})
}
