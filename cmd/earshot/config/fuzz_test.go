package config

import (
	"strings"
	"testing"
)

// What the parser accepts of a service, the cluster accepts, too.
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
		if err := d.Settled().Check(nil); err != nil {
			t.Errorf("the cluster refuses it: %v", err)
		}
		StoredLines(d)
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
