package config

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/cmdtest"
	"earshot/coordinator/event"
	"earshot/coordinator/event/hook"
	"earshot/coordinator/leader/plan"
)

func mustPrefix(s string) netip.Prefix { return netip.MustParsePrefix(s) }

// Every key can come from the environment, which goes before the file.
func TestEnvironment(t *testing.T) {
	cmdtest.ClearEnv(t)
	for name, value := range map[string]string{
		"NODE": "n9", "LISTEN": "eth3", "PEERS": "10.0.0.1, 10.0.0.2:99", "KEY_FILE": "/k", "DATA_DIR": "/d", "SOCKET": "/s",
		"LEASE": "1s", "RESTART_LEASE": "3s", "ROLE": "node", "WEIGHT": "7", "HOOK_TIMEOUT": "1s", "HOOKS_ON_GAIN": "true 'a b'",
		"MATURE": "7s", "ROUND": "2s", "MOVES_PER_ROUND": "9", "SERVICES_WEB_PREFER": "3", "SERVICES_WEB_BALANCE": "load",
		"SERVICES_WEB_ADDRESS": "10.0.0.9/24", "SERVICES_WEB_INTERFACE": "eth7", "SERVICES_WEB_HASH": "sourceip-sourceport",
		"SERVICES_WEB_PORTS": "tcp/80,udp/80", "SERVICES_WEB_BUCKETS": "16", "SERVICES_WEB_MAC": "01:00:5e:01:01:01",
		"SERVICES_WEB_MAC_MODE": "multicast", "SERVICES_WEB_DRAIN": "5s", "SERVICES_WEB_ON_FAIL": "drain",
		"SERVICES_WEB_QUORUM_LOSS": "fence",
	} {
		t.Setenv(envPrefix+name, value)
	}
	got, err := Load(cmdtest.WriteConfig(t, cmdtest.SmallConfig))
	require.NoError(t, err)
	want := defaults()
	want.File = got.File
	want.Node, want.Listen, want.Peers = "n9", "eth3:7440", []string{"10.0.0.1:7440", "10.0.0.2:99"}
	want.KeyFile, want.DataDir, want.Socket = "/k", "/d", "/s"
	want.Lease, want.RestartLease, want.Weight = time.Second, 3*time.Second, Weight{fixed: 7}
	want.Hooks = hook.Config{Timeout: time.Second, Commands: map[event.Type][]string{event.Gain: {"true", "a b"}}}
	want.Damping = plan.Damping{Probation: 7 * time.Second, Round: 2 * time.Second, MovesPerRound: 9}
	want.Prefer = map[string]string{"web": "3"}
	web := &want.Services[0]
	web.Address, web.Interface, web.Hash = mustPrefix("10.0.0.9/24"), "eth7", "sourceip-sourceport"
	web.Ports, web.Buckets, web.MAC, web.Drain = []string{"tcp/80", "udp/80"}, 16, "01:00:5e:01:01:01", 5*time.Second
	got.Values = nil // TestValues
	web.Balance, web.QuorumLoss, web.OnFail = "load", "fence", "drain"
	assert.Equal(t, want, got)
}

// Variables write "-" and "." in the name of a service as "_". A service that the file does
// not have is new.
func TestEnvironmentNamesServices(t *testing.T) {
	cmdtest.ClearEnv(t)
	t.Setenv("EARSHOT_SERVICES_MY_WEB_1_BUCKETS", "5")
	t.Setenv("EARSHOT_SERVICES_DNS_ADDRESS", "10.0.0.53/24")
	t.Setenv("EARSHOT_SERVICES_DNS_INTERFACE", "eth1")
	got, err := Load(cmdtest.WriteConfig(t, strings.Replace(cmdtest.SmallConfig, "web:", "my-web.1:", 1)))
	require.NoError(t, err)
	if len(got.Services) != 2 || got.Services[0].Name != "dns" || got.Services[1].Name != "my-web.1" || got.Services[1].Buckets != 5 {
		t.Errorf("got %+v", got.Services)
	}
}

func TestBadEnvironment(t *testing.T) {
	tests := []struct{ name, value, want string }{
		{"EARSHOT_LEASE", "20ms", "environment EARSHOT_LEASE: lease: 20ms is too short ("},
		{"EARSHOT_LEAES", "1s", "environment: EARSHOT_LEAES: names no key"},
		{"EARSHOT_SERVICES", "web", "environment: EARSHOT_SERVICES: names no key of a service"},
		{"EARSHOT_HOOKS_ON_GANE", "/bin/true", "environment: EARSHOT_HOOKS_ON_GANE: names no hook"},
		{"EARSHOT_HOOKS_ON_GAIN", "a | b", "environment EARSHOT_HOOKS_ON_GAIN: hooks.on_gain: '|' needs a shell"},
		{"EARSHOT_SERVICES_WEB_COLOUR", "blue", "environment: EARSHOT_SERVICES_WEB_COLOUR: names no key of a service"},
		{"EARSHOT_SERVICES_WEB_BUCKETS", "many", "environment EARSHOT_SERVICES_WEB_BUCKETS: services.web.buckets: \"many\" is not an integer"},
		{"EARSHOT_SERVICES_WEB_CHECK_HTTP", "http://x", "environment: EARSHOT_SERVICES_WEB_CHECK_HTTP: names no key of a service"},
		{"EARSHOT_SERVICES_WEB_CHECK", "{http: 127.0.0.1}", `environment EARSHOT_SERVICES_WEB_CHECK: services.web.check.http: "127.0.0.1" is not a URL`},
		{"EARSHOT_SERVICES_WEB_CHECK", "{http:", "environment EARSHOT_SERVICES_WEB_CHECK: services.web.check: is not YAML"},
		{"EARSHOT_SERVICES_1WEB_HASH", "sourceip", "services.1web: a service's name begins with a letter"},
		{"EARSHOT_SERVICES_NEW_HASH", "sourceip", "services.new.address: missing"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			cmdtest.ClearEnv(t)
			t.Setenv(tt.name, tt.value)
			_, err := Load(cmdtest.WriteConfig(t, cmdtest.SmallConfig))
			assert.ErrorContains(t, err, tt.want)
		})
	}
}

// The variables of the other commands are no faults.
func TestEnvironmentOfTheCommandLine(t *testing.T) {
	cmdtest.ClearEnv(t)
	t.Setenv(EnvFile, "/some/file")
	t.Setenv(EnvSocket, "/some/socket")
	if cfg, err := Load(cmdtest.WriteConfig(t, cmdtest.SmallConfig)); err != nil || cfg.Socket != "/some/socket" {
		t.Errorf("socket %q, error %v", cfg.Socket, err)
	}
}

// A variable of another program may begin like Earshot's.
func TestStrangeVariable(t *testing.T) {
	cmdtest.ClearEnv(t)
	t.Setenv("EARSHOT_TEST_DATABASE", "x")
	cfg, err := Load(cmdtest.WriteConfig(t, cmdtest.SmallConfig))
	if err != nil || len(cfg.Warnings) != 1 || cfg.Warnings[0] != "environment: EARSHOT_TEST_DATABASE names no key and is ignored" {
		t.Errorf("warnings %q, error %v", cfg.Warnings, err)
	}
}

// A pod in Kubernetes gets variables for a Service named earshot, which are no keys.
func TestVariablesOfKubernetes(t *testing.T) {
	cmdtest.ClearEnv(t)
	for name, value := range map[string]string{
		"SERVICE_HOST": "10.96.0.7", "SERVICE_PORT": "80", "SERVICE_PORT_HTTP": "80", "PORT": "tcp://10.96.0.7:80",
		"PORT_80_TCP": "tcp://10.96.0.7:80", "PORT_80_TCP_PROTO": "tcp", "PORT_80_TCP_PORT": "80", "PORT_80_TCP_ADDR": "10.96.0.7",
		"WEB_SERVICE_HOST": "10.96.0.8",
	} {
		t.Setenv(envPrefix+name, value)
	}
	if cfg, err := Load(cmdtest.WriteConfig(t, cmdtest.SmallConfig)); err != nil || len(cfg.Warnings) > 0 {
		t.Errorf("warnings %q, error %v", cfg.Warnings, err)
	}
	t.Setenv(envPrefix+"SERVICES_WEB_SERVICE_HOST", "10.96.0.7")
	_, err := Load(cmdtest.WriteConfig(t, cmdtest.SmallConfig))
	assert.Error(t, err, "a mistyped key of a service is taken for a variable of Kubernetes")
}
