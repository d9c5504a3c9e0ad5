package config

import (
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/services/servicetext"
	"earshot/raftstore/cluster"
)

// samples has settings that give each key another value than its default. Nil: the cluster stores no such key.
var samples = map[string][]string{
	"interface": nil, "initial": nil, "prefer": nil,
	"address": {"address=192.0.2.21", "mac=01:00:5e:01:02:03"}, "hash": {"hash=sourcenet"}, "prefix": {"hash=sourcenet", "prefix=20"},
	"ports": {"ports=udp/53,8000-8010"}, "buckets": {"buckets=64"}, "mac_mode": {"mac_mode=unicast"}, "mac": {"mac=01:00:5e:01:02:04"},
	"drain": {"drain=0s"}, "on_fail": {"on_fail=cut"}, "quorum_loss": {"quorum_loss=fence"}, "balance": {"balance=load"},
	"fallback": {"fallback=refuse"}, "move_when": {"move_when=idle"}, "nodes": {"nodes=[all]"},
	"local_clients": {"local_clients=redirect"}, "other_ports": {"other_ports=closed"}, "active": {"active=one", "role_by=earshot", "grace=0s"},
	"role_by": {"active=one", "role_by=hook", "grace=6s"}, "follows": {"follows=db"},
	"grace": {"grace=0s"}, "udp_repeat": {"udp_repeat=yes"}, "udp_timeout": {"udp_repeat=true", "udp_timeout=2s"},
	"check":          {"check=[tcp://127.0.0.1:80, {socket: tcp/80}]"},
	"fallback_check": {"check=http://127.0.0.1/", "fallback_check=tcp://this-node:80"},
}

// checkSamples have each key of a health check.
var checkSamples = []string{
	`{http: "http://[::1]/a?b=c#d", method: POST, host: "null", status: "200,304", expect: " it's $(x) \"a\": #b\n\e\t", redirects: true}`,
	`{https: "https://127.0.0.1/", verify: false, interval: 90s, timeout: 1500ms, grace: 1m, fall: 3, rise: 4, expect: "007"}`,
	`{dns: 127.0.0.1, name: yes, type: AAAA, transport: tcp}`, `{banner: smtp, address: "127.0.0.1:2525", expect: "*"}`,
	`{tcp: "127.0.0.1:25"}`, `{socket: udp/53}`,
}

func TestEveryKeySurvivesPrintSetAndFile(t *testing.T) {
	cases := map[string][]string{}
	for _, k := range serviceKeys() {
		if settings, known := samples[k.name]; !known || (settings == nil) != (settable(k.name, true, nil) != nil) {
			t.Errorf("%s needs a sample", k.name)
		} else if settings != nil {
			cases[k.name] = settings
		}
	}
	for _, k := range checkKeys() {
		i := slices.IndexFunc(checkSamples, func(s string) bool { return strings.Contains(s, k.name+": ") })
		if i >= 0 {
			cases["check."+k.name] = []string{"check=" + checkSamples[i]}
		} else if !slices.Contains([]string{"exec", "process", "file"}, k.name) { // the cluster stores none of these
			t.Errorf("check.%s needs a sample", k.name)
		}
	}
	for key, settings := range cases {
		t.Run(key, func(t *testing.T) { roundTrip(t, settings) })
	}
}

func roundTrip(t *testing.T, settings []string) {
	set := func(d cluster.Definition, settings ...string) cluster.Definition {
		t.Helper()
		d, _, err := Change(d, settings)
		if err != nil || strings.ContainsFunc(strings.Join(settings, ""), unicode.IsControl) {
			t.Fatalf("%q: %v", settings, err)
		}
		return d
	}
	same := func(way string, got, want cluster.Definition) {
		t.Helper()
		assert.Equal(t, want, got, way)
	}
	fresh, _, _ := ParseService("web", []string{"address: 192.0.2.20", "interface: eth9", "ports: 80"})
	was := set(fresh, "on_fail=", "quorum_loss=", "grace=")
	is := set(was, settings...)
	require.NotEmpty(t, servicetext.Changed(was, is), "the plan shows no change")
	same("undo", set(is, servicetext.Undo(&was, &is)[4:]...), was)
	same("undo of the undo", set(was, servicetext.Undo(&is, &was)[4:]...), is)

	add := servicetext.Undo(&is, nil)
	flags := slices.Index(add, "--name")
	same("undo of a removal", set(fresh, append([]string{"address=" + add[3], "ports=" + strings.Join(add[4:flags], ","), "check=" + add[flags+5]}, add[flags+6:]...)...), is)

	var listed []string
	for _, line := range StoredLines(is) {
		listed = append(listed, strings.Replace(line, ": ", "=", 1))
	}
	same("list", set(was, listed...), is)

	read, _, err := newLoader("f").onlyServices([]byte(strings.Join(Export([]cluster.Definition{is}), "\n")))
	require.NoError(t, err)
	same("export", read[0], is)
}

func TestAFileOfServicesHasNothingElse(t *testing.T) {
	const web = "services: {web: {address: 192.0.2.20, interface: eth9, "
	for text, want := range map[string]string{
		"": "missing", "weight: 2\nservices: {}": "one node", web + "initial: true}}": "one node", web + "check: {file: /x}}}": "cannot store",
	} {
		if _, _, err := newLoader("f").onlyServices([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
