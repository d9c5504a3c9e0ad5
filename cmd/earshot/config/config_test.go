package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/cmdtest"
	"earshot/cmd/earshot/hint"
	"earshot/coordinator/event"
	"earshot/coordinator/event/hook"
	"earshot/coordinator/leader/plan"
	"earshot/coordinator/readiness/health"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// Each file of testdata breaks one rule; the .err beside it has the exact message.
func TestBadConfigs(t *testing.T) {
	cmdtest.ClearEnv(t)
	files, err := filepath.Glob("testdata/*.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".yaml")
		t.Run(name, func(t *testing.T) {
			_, err := Load(file)
			var faults *Error
			require.ErrorAs(t, err, &faults)
			assert.True(t, hint.IsMisuse(err), "the program would not end with status 2")
			var out strings.Builder
			for _, fault := range faults.Unwrap() { // as the program reports them
				fmt.Fprintf(&out, "earshot: %v\n", fault)
				if h := hint.Of(fault); h != "" {
					fmt.Fprintf(&out, "hint: %s\n", h)
				}
			}
			cmdtest.Golden(t, name+".err", strings.ReplaceAll(out.String(), "testdata/", ""))
		})
	}
}

func TestMissingConfig(t *testing.T) {
	_, err := Load("testdata/none.yaml")
	assert.EqualError(t, err, "testdata/none.yaml: no such file or directory")
}

// The example of the documentation is valid.
func TestExampleConfig(t *testing.T) {
	cmdtest.ClearEnv(t)
	t.Setenv("EARSHOT_NODE", "n1")
	got, err := Load("../../../docs/earshot.example.yaml")
	require.NoError(t, err)
	want := defaults()
	want.File = "../../../docs/earshot.example.yaml"
	want.Listen = "eth1:7440"
	want.Peers = append(want.Peers, "192.168.56.13:7440")
	want.Services[0].Ports = []string{"tcp/443", "tcp/80"}
	got.Values = nil // TestValues
	assert.Equal(t, want, got)
}

// defaults is what cmdtest.SmallConfig becomes.
func defaults() Config {
	return Config{
		Node: "n1", Listen: "192.168.56.11:7440", Peers: []string{"192.168.56.11:7440", "192.168.56.12:7440"},
		Form: true, KeepSYNs: 2000, KeyFile: "/etc/earshot/key", DataDir: "/var/lib/earshot", Socket: "/run/earshot.sock",
		Lease: 300 * time.Millisecond, RestartLease: 10 * time.Second, Weight: Weight{fixed: 1},
		Hooks:   hook.Config{Timeout: hook.DefaultTimeout, Commands: map[event.Type][]string{}},
		Damping: plan.Damping{Probation: 5 * time.Second, Round: time.Second, MovesPerRound: 256, ScaleMoves: true},
		Prefer:  map[string]string{}, Checks: map[string][]health.Spec{}, FallbackChecks: map[string][]health.Spec{},
		Services: []cluster.Definition{{
			Name: "web", Address: mustPrefix("192.168.56.20/24"), Interface: "eth1", Hash: hashmode.SourceIP,
			Buckets: 1024, MAC: "01:00:5e:28:38:14", MACMode: "multicast", Drain: 10 * time.Minute,
		}},
	}
}

func TestDefaults(t *testing.T) {
	cmdtest.ClearEnv(t)
	file := cmdtest.WriteConfig(t, cmdtest.SmallConfig)
	got, err := Load(file)
	require.NoError(t, err)
	want := defaults()
	want.File = file
	got.Values = nil // TestValues
	assert.Equal(t, want, got)
}

// Every key can be given, and every value arrives.
func TestEveryKey(t *testing.T) {
	cmdtest.ClearEnv(t)
	file := cmdtest.WriteConfig(t, `
node: a.b-c_1
listen: eth0:1
peers: [n1.example:7441, "[2001:db8::1]:7440", 2001:db8::2]
form: false
key_file: /k
data_dir: /d
socket: /s
lease: 60ms
restart_lease: 0s
role: node
weight: 3
watch_config: true
watch_handshakes: false
keep_syns: 50
hook_timeout: 1m
hooks:
  on_gain: "true 'a b' c"
  on_no_quorum: ["false", $HOME]
mature: 1m
round: 500ms
moves_per_round: 0
services:
  z-9: &z
    address: 10.0.0.9/32
    interface: bond0.17
    hash: sourceip-sourceport-destport
    ports: [udp/53, tcp/53]
    buckets: 65536
    mac: 01-00-5E-01-02-03
    mac_mode: multicast
    drain: 0s
    on_fail: drain
    quorum_loss: fence
    balance: load
    fallback: refuse
    prefer: "100,0-63"
  a.b: {address: 10.0.0.8/31, interface: eth1}
  net: {address: 10.0.0.7/24, interface: eth1, hash: sourcenet}
  net6: {address: "2001:db8::7/64", interface: eth1, hash: sourcenet}
  net7: {address: "2001:db8::8/64", interface: eth1, hash: sourcenet, prefix: 128}
`)
	got, err := Load(file)
	require.NoError(t, err)
	want := Config{
		File: file, Node: "a.b-c_1", Listen: "eth0:1", Peers: []string{"n1.example:7441", "[2001:db8::1]:7440", "[2001:db8::2]:7440"},
		KeyFile: "/k", DataDir: "/d", Socket: "/s", Lease: 60 * time.Millisecond, Weight: Weight{fixed: 3},
		WatchConfig: true, IgnoreHandshakes: true, KeepSYNs: 50, Hooks: hook.Config{Timeout: time.Minute, Commands: map[event.Type][]string{
			event.Gain: {"true", "a b", "c"}, event.NoQuorum: {"false", "$HOME"},
		}},
		Damping: plan.Damping{Probation: time.Minute, Round: 500 * time.Millisecond},
		Prefer:  map[string]string{"z-9": "0-63,100"}, Checks: map[string][]health.Spec{}, FallbackChecks: map[string][]health.Spec{},
		Services: []cluster.Definition{
			{
				Name: "a.b", Address: mustPrefix("10.0.0.8/31"), Interface: "eth1", Hash: hashmode.SourceIP, Buckets: 1024,
				MAC: "01:00:5e:40:00:08", MACMode: "multicast", Drain: 10 * time.Minute,
			},
			{
				Name: "net", Address: mustPrefix("10.0.0.7/24"), Interface: "eth1", Hash: hashmode.SourceNet, Prefix: 24, Buckets: 1024,
				MAC: "01:00:5e:40:00:07", MACMode: "multicast", Drain: 10 * time.Minute,
			},
			{
				Name: "net6", Address: mustPrefix("2001:db8::7/64"), Interface: "eth1", Hash: hashmode.SourceNet, Prefix: 56, Buckets: 1024,
				MAC: "33:33:80:00:00:07", MACMode: "multicast", Drain: 10 * time.Minute,
			},
			{
				Name: "net7", Address: mustPrefix("2001:db8::8/64"), Interface: "eth1", Hash: hashmode.SourceNet, Prefix: 128, Buckets: 1024,
				MAC: "33:33:80:00:00:08", MACMode: "multicast", Drain: 10 * time.Minute,
			},
			{
				Name: "z-9", Address: mustPrefix("10.0.0.9/32"), Interface: "bond0.17", Hash: hashmode.SourceIPSourcePortDestPort,
				UDPRepeat: true, UDPTimeout: 10 * time.Second, Implied: []string{"udp_repeat", "udp_timeout"},
				Ports: []string{"tcp/53", "udp/53"}, Buckets: 65536, MAC: "01:00:5e:01:02:03", MACMode: "multicast",
				OnFail: "drain", QuorumLoss: "fence", Balance: "load", Fallback: "refuse",
			},
		},
	}
	got.Values = nil // TestValues
	assert.Equal(t, want, got)
}

func TestNodeDefaultsToHostName(t *testing.T) {
	cmdtest.ClearEnv(t)
	host, err := os.Hostname()
	if err != nil {
		t.Skip(err)
	}
	got, err := Load(cmdtest.WriteConfig(t, strings.TrimPrefix(cmdtest.SmallConfig, "node: n1\n")))
	if err != nil || got.Node != strings.ToLower(host) {
		t.Errorf("node %q, error %v", got.Node, err)
	}
}

func TestWarnings(t *testing.T) {
	cmdtest.ClearEnv(t)
	for mac, want := range map[string]string{
		"03:00:00:00:00:01": "outside 01:00:5e",
		"01:00:5e:00:00:05": "224.0.0.x",
	} {
		cfg, err := Load(cmdtest.WriteConfig(t, strings.Replace(cmdtest.SmallConfig, "eth1}", `eth1, mac: "`+mac+`"}`, 1)))
		if err != nil || len(cfg.Warnings) != 1 || !strings.Contains(cfg.Warnings[0], want) {
			t.Errorf("%s: warnings %q, error %v", mac, cfg.Warnings, err)
		}
	}
}

func loaded(t *testing.T, text string) Config {
	t.Helper()
	cfg, err := Load(cmdtest.WriteConfig(t, text))
	require.NoError(t, err)
	return cfg
}

// A witness may have the same file as the nodes, but it has no servers to check.
func TestAWitnessChecksNothing(t *testing.T) {
	cmdtest.ClearEnv(t)
	cfg := loaded(t, `
node: w
role: witness
listen: 192.0.2.3
peers: [192.0.2.1, 192.0.2.2, 192.0.2.3]
services:
  web: {address: 192.0.2.20/24, interface: eth1, check: {tcp: "127.0.0.1:80"}, fallback_check: {file: /run/alive}}
`)
	assert.Empty(t, cfg.Checks)
	assert.Empty(t, cfg.FallbackChecks)
}

// Commands that a hook runs have the event in their environment. It is no config.
func TestHookVariablesAreNotConfigKeys(t *testing.T) {
	cmdtest.ClearEnv(t)
	for name, value := range map[string]string{"EVENT": "fail", "NODE": "n3", "SERVICE": "web", "COUNT": "0"} {
		t.Setenv(envPrefix+name, value)
	}
	cfg := loaded(t, "node: n1\nlisten: 192.0.2.1\npeers: [192.0.2.1]\nservices: {web: {address: 192.0.2.20/24, interface: eth1}}\n")
	if cfg.Node != "n1" || len(cfg.Warnings) > 0 {
		t.Errorf("node %s, warnings %q", cfg.Node, cfg.Warnings)
	}
}

// Values has every key with a value, from the file, the environment or a default.
func TestValues(t *testing.T) {
	cmdtest.ClearEnv(t)
	t.Setenv("EARSHOT_SERVICES_WEB_BUCKETS", "16")
	cfg, err := Load(cmdtest.WriteConfig(t, cmdtest.SmallConfig+"lease: 1s\nwatch_config: true\n"))
	require.NoError(t, err)
	for key, want := range map[string]string{
		"lease": "1s", "restart_lease": "10s", "watch_config": "true", "services.web.buckets": "16", "services.web.hash": "sourceip",
	} {
		assert.Equal(t, want, cfg.Values[key].Text, key)
	}
	assert.True(t, cfg.WatchConfig, "watch_config: true is read as false")
	t.Setenv("EARSHOT_WATCH_CONFIG", "perhaps")
	if _, err := Load(cfg.File); err == nil || !strings.Contains(err.Error(), `watch_config: "perhaps" is neither true nor false`) {
		t.Errorf("got %v", err)
	}
}

func TestLongestServiceName(t *testing.T) {
	assert.NoError(t, checkServiceName(strings.Repeat("a", maxServiceName)))
	assert.Error(t, checkServiceName(strings.Repeat("a", maxServiceName+1)), "accepted")
}
