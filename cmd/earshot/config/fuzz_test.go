package config

import (
	"slices"
	"strings"
	"testing"
)

// A service that is accepted can be written and read again, as `service set` does.
func FuzzDefinition(f *testing.F) {
	for _, more := range []string{
		"ports: [80, udp/53, 5000-5010]", "active: one", "hash: sourcenet\nprefix: 24\nnodes: [n1]", "grace: 3s\ndrain: 1m",
		"check: {http: 'http://this-node/', expect: ok}\nfallback_check: {tcp: '127.0.0.1:80'}",
	} {
		f.Add("address: 192.0.2.20/24\ninterface: eth1\n" + more)
	}
	f.Fuzz(func(t *testing.T, text string) {
		d, _, err := ParseService("web", strings.Split(text, "\n"))
		if err != nil {
			return
		}
		again, _, err := Change(d, nil)
		if d.Check(nil) == nil && (err != nil || again.Address != d.Address || !slices.Equal(again.Checks, d.Checks) || !slices.Equal(again.Ports, d.Ports)) {
			t.Errorf("%+v comes back as %+v: %v", d, again, err)
		}
	})
}

func FuzzConfig(f *testing.F) {
	f.Add("node: n1\nlisten: 127.0.0.1\npeers: [127.0.0.1]\nlease: 1s\nhooks:\n  on_role: /bin/true 'a b'\nservices:\n  web: {address: 192.0.2.20/24, interface: lo}\n")
	f.Fuzz(func(t *testing.T, text string) {
		cfg, err := Parse("earshot.yaml", []byte(text))
		if cfg.WithoutSecrets(err); err == nil && (cfg.Node == "" || cfg.Lease <= 0) {
			t.Errorf("accepted: %+v", cfg)
		}
	})
}
