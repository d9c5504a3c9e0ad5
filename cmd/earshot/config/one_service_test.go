package config

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/hint"
)

func TestAChangeKeepsAllOtherKeys(t *testing.T) {
	was, _, err := ParseService("web", []string{
		"address: 192.0.2.20/24", "interface: eth1", "ports: [80, udp/53]", "hash: sourcenet", "prefix: 20", "on_fail: cut", "quorum_loss: fence",
		"nodes: [n2, N1]", "other_ports: closed", `check: [{http: "http://this-node:81/a#b", expect: "/x: y/", fall: 3}, {socket: udp/53}]`,
	})
	require.NoError(t, err)
	was = was.Keeping(was) // as the cluster stores it
	if is, _, err := Change(was, nil); err != nil || !reflect.DeepEqual(is, was) {
		t.Fatalf("%+v became %+v: %v", was, is, err)
	}
	for setting, want := range map[string]string{
		"hash=SourceIP":  "[hash: sourceip, not sourcenet prefix: 0, not 20]",
		"Ports=443, 80":  "[ports: [tcp/443 tcp/80], not [tcp/80 udp/53]]",
		"nodes=":         "[nodes: [], not [n1 n2]]",
		"nodes=all":      "[nodes: [], not [n1 n2]]",
		"on-fail=":       "[on_fail: move_udp, not cut]",
		"hash=sourcenet": "[]",
	} {
		is, _, err := Change(was, []string{setting})
		if got := fmt.Sprint(is.Differences(was)); err != nil || got != want {
			t.Errorf("%s: %s, %v; want %s", setting, got, err, want)
		}
	}
	_, _, err = Change(was, []string{"drain=1s\nbuckets: 2"})
	assert.Error(t, err, "a value has added a key")
}

func TestWhichChecksTheClusterStores(t *testing.T) {
	for check, stored := range map[string]bool{
		`http://127.0.0.1/alive?full=1`: true, `tcp://this-node:25`: true, `{socket: udp/514}`: true, `{banner: smtp}`: true,
		`http://u:p@127.0.0.1/`: false, `http://127.0.0.1/?api_key=1`: false, `{exec: /bin/true}`: false, `{file: /run/ok}`: false,
		`[{socket: tcp/80}, {process: nginx}]`: false,
	} {
		cfg, err := Parse("f", []byte("node: n\nlisten: 127.0.0.1\npeers: [127.0.0.1]\nservices:\n  web:\n    address: 192.0.2.20\n    interface: x\n    check: "+check))
		require.NoError(t, err)
		if d := cfg.Services[0]; d.LocalCheck == stored || (len(d.Checks) > 0) != stored {
			t.Errorf("%s: %+v", check, d)
		}
		_, _, err = ParseService("web", []string{"address: 192.0.2.20", "interface: x", "check: " + check})
		if (err == nil) != stored || err != nil && !strings.Contains(err.Error(), "cannot store") {
			t.Errorf("%s by command: %v", check, err)
		}
	}
}

func TestAProgramThatWouldBeRedirectedIsNamed(t *testing.T) {
	for check, warns := range map[string]bool{
		`{exec: "curl -f http://192.0.2.20/"}`: true, `{exec: [nc, -z, 192.0.2.20, "25"]}`: true,
		`{exec: "curl -f http://192.0.2.201/"}`: false, `http://192.0.2.20/`: false,
	} {
		cfg, err := Parse("f", []byte("node: n\nlisten: 127.0.0.1\npeers: [127.0.0.1]\nservices:\n  web:\n    address: 192.0.2.20\n    interface: x\n    local_clients: redirect\n    check: "+check))
		if err != nil || strings.Contains(fmt.Sprint(cfg.Warnings), "f:8: services.web.local_clients: also redirects") != warns {
			t.Errorf("%s: %v, %v", check, cfg.Warnings, err)
		}
	}
}

func TestHintSaysWhereAMisplacedKeyBelongs(t *testing.T) {
	for key, want := range map[string]string{"weight": "config file", "lease": "config file", "interval": "check=", "check.fall": "check="} {
		assert.Contains(t, hint.Of(settable(key, true, nil)), want, key)
	}
}

func TestAKeyOfANodeSaysHowItTakesEffect(t *testing.T) {
	for key, want := range map[string]string{"lease": "restart the agents", "xdp": "restart the agents", "weight": "`earshot reload`"} {
		got := hint.Of(settable(key, true, nil))
		assert.Contains(t, got, want, key)
	}
}
