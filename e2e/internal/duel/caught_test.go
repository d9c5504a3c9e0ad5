package duel

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/e2e/lab"
)

func TestOnlyADyingNodeCatchesANewConnection(t *testing.T) {
	const ms = time.Millisecond
	died, client := time.Now(), netip.MustParseAddrPort("192.0.2.1:40000")
	r := &round{died: died, off: died.Add(20 * ms), dead: []*lab.Node{{Namespace: &lab.Namespace{Name: "n1"}}}}
	for name, c := range map[string]struct {
		accepter string
		began    time.Duration // since the power loss
		want     int
	}{
		"the victim, just before":      {accepter: "n1", began: -ms, want: 1},
		"the victim, while it goes":    {accepter: "n1", began: 10 * ms, want: 1},
		"a silent survivor":            {accepter: "n2", began: -ms},
		"the wire shows no one node":   {began: -ms},
		"the victim had time to reply": {accepter: "n1", began: -Prompt},
		"the victim after its boot":    {accepter: "n1", began: time.Second},
	} {
		accepters := map[netip.AddrPort]string{client: c.accepter}
		silent := []silence{{client: client, began: died.Add(c.began)}}
		assert.Equal(t, c.want, r.countCaught(silent, func(a netip.AddrPort) string { return accepters[a] }), name)
	}
}
