package handshake

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/nft/spec"
)

// The gateway asks once, is answered, and forwards clients for 3 s. Then it gets no answer any more.
func TestAnAnsweredRequestHidesNoLaterFaultH7(t *testing.T) {
	began, gateway, mac := time.Now(), netip.MustParseAddr("192.0.2.1"), [6]byte{2, 0, 0, 0, 0, 1}
	at := func(seconds int) time.Time { return began.Add(time.Duration(seconds) * time.Second) }
	a := address{gateway: gateway}
	a.hear(spec.Question{Asker: gateway, MAC: mac, At: at(0)})
	a.arrive(at(3), spec.Sighting{From: mac})
	for second := 3; second <= 7; second++ {
		a.hear(spec.Question{Asker: gateway, MAC: mac, At: at(second)})
	}
	assert.Equal(t, gateway, a.keepsAsking(at(7)), "the host that keeps asking")
}
