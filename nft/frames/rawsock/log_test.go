package rawsock

import (
	"testing"

	"earshot/nft/conn"
)

// A frame of the kernel's log always has a whole Ethernet header.
func FuzzLoggedFrame(f *testing.F) {
	header := []byte{1, 0, 0x5e, 0, 0, 1, 2, 0, 0, 0, 0, 7, 0x08, 0x00}
	seed := conn.AppendAttribute(nil, logAttrInterface, 0, 0, 0, 2)
	seed = conn.AppendAttribute(seed, logAttrHeader, header...)
	f.Add(conn.AppendAttribute(seed, logAttrPayload, 0x45, 0))
	f.Fuzz(func(t *testing.T, attributes []byte) {
		if _, frame, ok := loggedFrame(attributes); ok && len(frame) < len(header) {
			t.Errorf("a frame of %d bytes", len(frame))
		}
	})
}
