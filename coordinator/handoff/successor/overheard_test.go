package successor

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/nft/spec"
)

func TestWhatClientsShowOfOtherNodesL2(t *testing.T) {
	began := time.Now()
	later := began.Add(shortestRepeat)
	syn, end := spec.KeptPacket{Kind: spec.KeptSYN}, spec.KeptPacket{Kind: spec.KeptEnd}
	for name, c := range map[string]struct {
		first, then      spec.KeptPacket
		at               time.Time
		served, repeated time.Time
	}{
		"a whole connection": {first: syn, then: end, at: later, served: began},
		"with Fast Open":     {first: spec.KeptPacket{Kind: spec.KeptFastOpen}, then: end, at: later, served: began},
		"an older one":       {first: end, then: end, at: later},
		"a repeated SYN":     {first: syn, then: syn, at: later, repeated: later},
		"a doubled frame":    {first: syn, then: syn, at: later.Add(-1)},
		"the same port anew": {first: syn, then: spec.KeptPacket{Kind: spec.KeptSYN, Seq: 1}, at: later},
		"datagrams":          {first: spec.KeptPacket{Kind: spec.KeptDatagram}, then: spec.KeptPacket{Kind: spec.KeptDatagram}, at: later},
	} {
		var o overheard
		o.observe(c.first, began)
		o.observe(c.then, c.at)
		if !o.served.Equal(c.served) || !o.repeated.Equal(c.repeated) {
			t.Errorf("%s: served %v, repeated %v", name, o.served, o.repeated)
		}
	}
}

func TestAFloodFillsNoMemoryAndHidesNoClientForLongL2(t *testing.T) {
	var o overheard
	began := time.Now()
	for port := range uint16(2 * maxOverheard) {
		o.observe(spec.KeptPacket{Kind: spec.KeptSYN, Flow: spec.Flow{Client: netip.AddrPortFrom(netip.IPv6Loopback(), port)}}, began)
	}
	if len(o.syns) != maxOverheard {
		t.Errorf("%d SYNs are remembered", len(o.syns))
	}
	later := began.Add(2 * spec.LongestKept)
	o.observe(spec.KeptPacket{Kind: spec.KeptSYN}, later)
	o.observe(spec.KeptPacket{Kind: spec.KeptEnd}, later)
	assert.True(t, o.served.Equal(later), "a later connection does not count")
}
