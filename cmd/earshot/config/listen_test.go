package config

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/cmd/earshot/hint"
	"earshot/raftstore/cluster"
)

func TestFirstAddress(t *testing.T) {
	shared := []cluster.Definition{{Address: mustPrefix("192.168.56.20/24")}}
	tests := []struct {
		name  string
		addrs []string
		want  string
	}{
		{"the first", []string{"192.168.56.11/24", "192.168.56.12/24"}, "192.168.56.11"},
		{"not the virtual IP of a service", []string{"192.168.56.20/32", "192.168.56.11/24"}, "192.168.56.11"},
		{"IPv4 before IPv6", []string{"2001:db8::1/64", "192.168.56.11/24"}, "192.168.56.11"},
		{"no link-local address", []string{"fe80::1/64", "2001:db8::1/64"}, "2001:db8::1"},
		{"none", []string{"fe80::1/64", "192.168.56.20/32"}, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var addrs []netip.Addr
			for _, s := range tt.addrs {
				addrs = append(addrs, netip.MustParsePrefix(s).Addr())
			}
			got := firstAddress(addrs, shared)
			if got.IsValid() != (tt.want != "") || got.IsValid() && got.String() != tt.want {
				t.Errorf("got %v", got)
			}
		})
	}
}

func TestResolveListen(t *testing.T) {
	if got, err := (Config{Listen: "192.0.2.1:7440"}).ResolveListen(); err != nil || got != "192.0.2.1:7440" {
		t.Errorf("got %s, %v", got, err)
	}
	_, err := Config{Listen: "no-such-if:7440"}.ResolveListen()
	if err == nil || !strings.Contains(err.Error(), "no interface named no-such-if") || hint.Of(err) == "" {
		t.Errorf("got %v", err)
	}
}

func TestIPVersion(t *testing.T) {
	for peers, want := range map[string]int{
		"192.0.2.1:7440 n2:7440": 4, "[2001:db8::1]:7440": 6, "n1:7440": 0, "192.0.2.1:7440 [2001:db8::1]:7440 192.0.2.2:7440": 0,
	} {
		got := IPVersion(strings.Fields(peers)...)
		assert.Equal(t, want, got, peers)
	}
}
