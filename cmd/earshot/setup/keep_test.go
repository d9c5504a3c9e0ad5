package setup

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/cmd/earshot/config"
)

func TestAJoinKeepsWhatTheUserAdded(t *testing.T) {
	const old = `node: old
peers: [192.0.2.9]
http: 0.0.0.0:9000
weight: 3 # the large one
data_dir: /srv/earshot
hooks: {on_gain: /bin/true}
services:
  web: {address: 192.0.2.20/24, check: {exec: /bin/true}}
  first: {address: 192.0.2.21, initial: true}
  other: {address: 192.0.2.22}
`
	fresh := file{by: "join", node: "n3", listen: "eth1", peers: []string{"192.0.2.1"}, keyFile: config.DefaultKeyFile}.text()
	merged, kept, dropped := mergeConfig([]byte(old), fresh, []offer{{Name: "web", Address: netip.MustParseAddr("192.0.2.20")}})
	assert.Equal(t, "[http weight hooks service web] [data_dir service other]", fmt.Sprint(kept, dropped), "kept and dropped")
	for text, want := range map[string]bool{
		"node: n3": true, "0.0.0.0:9000": true, "weight: 3 # the large one": true, "on_gain": true, "exec: /bin/true": true,
		"192.0.2.9": false, "7441": false, "192.0.2.22": false, "first": false,
	} {
		if strings.Contains(string(merged), text) != want {
			t.Errorf("%q is there: %v, in\n%s", text, !want, merged)
		}
	}
	if again, _, _ := mergeConfig(fresh, fresh, nil); string(again) != string(fresh) {
		t.Errorf("a file without additions becomes\n%s", again)
	}
}
