package conntrack

import (
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// Any bytes can be read as an entry, and the request that deletes it names the same flow.
func FuzzEntry(f *testing.F) {
	for _, ends := range [][2]string{{"192.0.2.7:4711", "192.0.2.20:80"}, {"[2001:db8::7]:4711", "[2001:db8::20]:80"}} {
		flow := spec.Flow{Protocol: spec.TCP, Client: netip.MustParseAddrPort(ends[0]), Server: netip.MustParseAddrPort(ends[1])}
		f.Add(appendTuple(make([]byte, conn.NetfilterHeader), flow))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		e := readEntry(slices.Clip(body))
		if !e.original.client.IsValid() { // no caller deletes such an entry
			return
		}
		if again := readEntry(appendDelete(nil, 0, body)[unix.SizeofNlMsghdr:]); again.original != e.original {
			t.Errorf("the entry is %v, and %v is deleted", e.original, again.original)
		}
	})
}
