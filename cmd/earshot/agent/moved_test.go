package agent

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/cmd/earshot/config"
)

func TestANodeStaysWithTheIPVersionOfItsPeers(t *testing.T) {
	const gone4, new4, gone6, own4, own6 = "203.0.113.1:7440", "203.0.113.2:7440", "[2001:db8::1]:7440", "127.0.0.1:7440", "[::1]:7440"
	for _, c := range []struct {
		name, peer, listen, now string
		want                    bool
	}{
		{name: "DHCP is away", peer: "localhost:7441", listen: gone4, now: own6, want: false},
		{name: "DHCP was away at the start", peer: "localhost:7441", listen: own6, now: own4, want: true},
		{name: "IPv4 comes to a cluster of IPv6", peer: "[2001:db8::2]:7440", listen: gone6, now: new4, want: false},
		{name: "a further address", peer: new4, listen: own4, now: gone4, want: false},
	} {
		got := hasMoved(t.Context(), config.Config{Peers: []string{c.peer}}, c.listen, c.now)
		assert.Equal(t, c.want, got, "%s: moved", c.name)
	}
}
