package setup

import (
	"encoding/json"
	"io"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/cmdtest"
	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cluster"
)

func TestAConfigReadsBackAsItWasMeant(t *testing.T) {
	cmdtest.ClearEnv(t)
	checks := []health.Spec{
		{Kind: "socket", Target: "tcp/80"},
		{Kind: "http", Target: "http://[::1]/", Status: "200-399", Expect: "a: [b], #c\nd", Interval: time.Minute},
		{Kind: "exec", Command: []string{"sh", "-c", "echo 'a, b'"}},
	}
	text := file{
		node: "null", listen: "fd00::", keyFile: "/etc/a #b/key",
		peers:    []string{WithoutPort("[fd00::11]:7440"), WithoutPort("[fd00::12]:7441"), WithoutPort("10.0.0.1:7440")},
		services: []service{{name: "web", iface: "eth0", lines: []string{"address: fd00::20/64", checkLine(checks)}}},
	}.text()
	cfg, err := config.Parse("earshot.yaml", text)
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	if cfg.Node != "null" || cfg.Listen != "[fd00::]:7440" || cfg.KeyFile != "/etc/a #b/key" || !reflect.DeepEqual(cfg.Checks["web"], checks) ||
		!slices.Equal(cfg.Peers, []string{"[fd00::11]:7440", "[fd00::12]:7441", "10.0.0.1:7440"}) {
		t.Errorf("%+v\nfrom\n%s", cfg, text)
	}
}

func TestHostsGetTheDefaultPort(t *testing.T) {
	for typed, want := range map[string]string{
		"fd00::11": "[fd00::11]:7440", "[fd00::11]": "[fd00::11]:7440", "[fd00::11]:9": "[fd00::11]:9", "n1": "n1:7440", "10.0.0.1:9": "10.0.0.1:9",
	} {
		assert.Equal(t, want, withPort(typed), typed)
	}
}

func TestBadNamesAreRefusedFirst(t *testing.T) {
	for _, name := range []string{"a #b", "a\nrole: witness", strings.Repeat("a", 64)} {
		first := First{Address: "192.0.2.20"}
		if err := (Machine{Out: io.Discard, Node: name, DryRun: true}).Init(t.Context(), first); !hint.IsMisuse(err) || !strings.HasPrefix(err.Error(), "--node: ") {
			t.Errorf("node %q: %v", name, err)
		}
		first.Name = name
		if err := (Machine{Out: io.Discard, Node: "n1", DryRun: true}).Init(t.Context(), first); !hint.IsMisuse(err) || !strings.HasPrefix(err.Error(), "--name: ") {
			t.Errorf("service %q: %v", name, err)
		}
	}
}

func TestKeysOfTheInvitingNodeAreCopiedOrNamed(t *testing.T) {
	cmdtest.ClearEnv(t)
	for more, want := range map[string]string{
		"": `{}`,
		"mature: 1 min\nrestart_lease: 10s\nxdp: true\nhooks: {on_gain: /bin/true}\n": `{"shared":{"mature":"1m0s"},"local":["hooks","xdp"]}`,
	} {
		cfg, err := config.Parse("earshot.yaml", []byte(cmdtest.SmallConfig+more))
		require.NoError(t, err)
		if got, _ := json.Marshal(tuningOf(cfg)); string(got) != want {
			t.Errorf("%q: %s, want %s", more, got, want)
		}
	}
}

func TestFTPClientsStayOnTheirNode(t *testing.T) {
	cmdtest.ClearEnv(t)
	own := netip.MustParsePrefix("192.0.2.11/24")
	for ports, want := range map[string]bool{"tcp/21": true, "tcp/80 tcp/20-21": true, "tcp/80 udp/21": false} {
		d := draft{name: "s", address: netip.MustParsePrefix("192.0.2.20/24"), ports: strings.Fields(ports), at: place{"eth0", own}, listen: "eth0"}
		cfg, err := config.Parse("earshot.yaml", Machine{Node: "n1", Config: config.DefaultFile}.first(d, nil).text())
		if err != nil || (cfg.Services[0].MoveWhen == cluster.MoveWhenIdle) != want {
			t.Errorf("%s: %+v, %v", ports, cfg.Services, err)
		}
	}
}
