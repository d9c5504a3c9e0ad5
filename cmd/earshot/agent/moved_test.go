package agent

import (
	"testing"

	"earshot/cmd/earshot/config"
)

func TestANodeStaysWithTheIPVersionOfItsPeers(t *testing.T) {
	const gone4, new4, gone6, own4, own6 = "203.0.113.1:7440", "203.0.113.2:7440", "[2001:db8::1]:7440", "127.0.0.1:7440", "[::1]:7440"
	for _, c := range []struct {
		name, peer, listen, now string
		want                    bool
	}{
		{"DHCP is away", "localhost:7441", gone4, own6, false},
		{"DHCP was away at the start", "localhost:7441", own6, own4, true},
		{"IPv4 comes to a cluster of IPv6", "[2001:db8::2]:7440", gone6, new4, false},
		{"a further address", new4, own4, gone4, false},
	} {
		got := hasMoved(t.Context(), config.Config{Peers: []string{c.peer}}, c.listen, c.now)
		if got != c.want {
			t.Errorf("%s: moved is %t", c.name, got)
		}
	}
}
