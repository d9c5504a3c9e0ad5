package config

import (
	"fmt"
	"strings"
	"testing"

	"earshot/internal/devtools/testenv"
	"earshot/internal/text/secret"
)

// A slip of the indent or the quotes can bring a secret to any key, and make a key of it.
func TestNoKeyGivesASecretAway(t *testing.T) {
	testenv.Slow(t)
	const service = "services:\n  web:\n    address: 192.0.2.20/24\n    "
	places := []string{"%s", "%s: 1", service + "check: {tcp: 'a:1', %s}"}
	for _, k := range nodeKeys() {
		if k.name != "peers" && k.name != "http_names" { // any word is a valid host name
			places = append(places, k.name+": %s")
		}
	}
	for _, k := range hookKeys() {
		places = append(places, "hooks:\n  "+k.name+": %s")
	}
	for _, k := range serviceKeys() {
		if k.name != "nodes" { // the same
			places = append(places, service+k.name+": %s")
		}
	}
	for _, k := range checkKeys() {
		places = append(places, service+"check: {"+k.name+": %s}", service+"check: {tcp: 'a:1'}\n    fallback_check: [{http: 'http://a/', "+k.name+": %s}]")
	}
	for _, place := range places {
		for _, value := range []string{
			`"https://mon:marked@127.0.0.1/x?token=marked"`, `"mon:marked@127.0.0.1/x"`, `http://a/?a=1,token=marked`, `mysqladmin -pmarked ping`,
			`[mysqladmin, -p=marked]`, `["mysqladmin -pmarked"]`, `PGPASSWORD=marked psql`, `*marked`, `"curl -u marked`,
		} {
			cfg, err := Parse("earshot.yaml", fmt.Appendf(nil, place, value))
			public := cfg.WithoutSecrets(err) + strings.Join(cfg.Warnings, "\n")
			if err != nil {
				public += secret.Error(err)
			}
			if strings.Contains(public, "marked") || err != nil && !strings.Contains(public, "earshot.yaml") {
				t.Errorf("%q with %s gives:\n%s", place, value, public)
			}
		}
	}
}
