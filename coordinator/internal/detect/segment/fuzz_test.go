package segment

import (
	"net/netip"
	"testing"
)

func FuzzBeacon(f *testing.F) {
	key := []byte("key")
	f.Add("id", "promises", []byte{0, 0})
	f.Add("", "", beacon{server: "id"}.encode(key, nil))
	f.Fuzz(func(t *testing.T, server, promises string, padding []byte) {
		decode(padding, key)
		b := beacon{server: server[:min(len(server), 255)], address: netip.IPv6Loopback(), promises: promises[:min(len(promises), 255)]}
		message := b.encode(key, nil)
		if got, ok := decode(append(message, padding...), key); !ok || got.server != b.server || got.promises != b.promises {
			t.Errorf("%+v comes back as %+v", b, got)
		}
		message[len(message)-signatureSize-1] ^= 1
		if got, ok := decode(message, key); got.promises != "" || ok && b.promises == "" {
			t.Errorf("a changed beacon counts: %+v", got)
		}
	})
}
