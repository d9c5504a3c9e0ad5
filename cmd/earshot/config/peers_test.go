package config

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestResolvePeers(t *testing.T) {
	peers := []string{"192.0.2.1:7440", "localhost:7441", "[2001:db8::1]:7440"}
	for listen, localhost := range map[string]string{
		"127.0.0.2:7441": "127.0.0.1:7441", // several nodes of one machine
		"192.0.2.9:7441": "192.0.2.9:7441", // its own name, by Debian's /etc/hosts
	} {
		got, err := ResolvePeers(t.Context(), peers, "localhost", listen)
		if want := []string{"192.0.2.1:7440", localhost, "[2001:db8::1]:7440"}; err != nil || !slices.Equal(got, want) {
			t.Errorf("at %s: peers %v (%v), want %v", listen, got, err, want)
		}
	}
	if got, err := ResolvePeers(t.Context(), peers, "n2", "192.0.2.9:7441"); err == nil {
		t.Errorf("another's name that leads to this host is taken: %v", got)
	}
	unknown := []string{"192.0.2.1:7440", "no-such-name.invalid:7440", "192.0.2.3:7440"}
	if got, err := ResolvePeers(t.Context(), unknown, "n1", "192.0.2.1:7440"); err == nil || len(got) != 2 {
		t.Errorf("with an unknown name: %v, %v", got, err)
	}
	_, err := ResolvePeers(t.Context(), []string{"192.0.2.1"}, "n1", "192.0.2.9:7440")
	assert.Error(t, err, "a peer without a port is taken")
}
