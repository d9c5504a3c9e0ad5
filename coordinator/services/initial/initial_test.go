package initial

import (
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/status/warning"
	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

type change func(*cluster.Definition)

// web is the entry that `earshot init` writes, after some changes.
func web(changes ...change) cluster.Definition {
	d := cluster.Definition{
		Name: "web", Address: netip.MustParsePrefix("192.0.2.20/24"), Interface: "eth1", Hash: "sourceip", Ports: []string{"tcp/80"},
		Buckets: 1024, MAC: "01:00:5e:00:02:14", MACMode: "multicast", Drain: 10 * time.Minute, QuorumLoss: cluster.QuorumLossLastNode,
		Checks: []cluster.Check{{Kind: "socket", Target: "tcp/80"}, {Kind: "http", Target: "http://127.0.0.1/", Interval: 10 * time.Second}},
	}
	for _, c := range changes {
		c(&d)
	}
	return d
}

// stateWith is a cluster that has filled in what the entry leaves to it.
func stateWith(changes ...change) *cluster.State {
	d := web(append([]change{func(d *cluster.Definition) { d.Grace, d.OnFail = cluster.DefaultGrace, cluster.OnFailMoveUDP }}, changes...)...)
	return &cluster.State{Services: map[string]cluster.Service{d.Name: {Definition: d}}}
}

func ports(all ...string) change { return func(d *cluster.Definition) { d.Ports = all } }

func open(dir string, entries ...cluster.Definition) *Record {
	return Open(dir, entries, slog.New(slog.DiscardHandler))
}

// assertWarning demands one warning that has the text, or none for an empty text.
func assertWarning(t *testing.T, when string, got []warning.Warning, want string) {
	t.Helper()
	texts := warning.Texts(got)
	assert.LessOrEqual(t, len(texts), 1, "%s: %q", when, texts)
	testenv.ContainsOrEmpty(t, strings.Join(texts, ""), want, when)
}

func TestOnlyAnIgnoredEditWarns(t *testing.T) {
	withHTTPS, rename := ports("tcp/443", "tcp/80"), func(d *cluster.Definition) { d.Name = "shop" }
	for name, c := range map[string]struct {
		entry cluster.Definition
		state *cluster.State
		want  string
	}{
		"no change":                     {entry: web(), state: stateWith()},
		"a command changed the cluster": {entry: web(), state: stateWith(withHTTPS)},
		"a command removed the service": {entry: web(), state: &cluster.State{}},
		"both have the change":          {entry: web(withHTTPS), state: stateWith(withHTTPS)},
		"the interface takes effect":    {entry: web(func(d *cluster.Definition) { d.Interface = "eth2" }), state: stateWith()},
		"a key is left to the cluster":  {entry: web(func(d *cluster.Definition) { d.QuorumLoss = "" }), state: stateWith()},
		"a port":                        {entry: web(withHTTPS), state: stateWith(), want: "`earshot service set web ports=tcp/443,tcp/80`"},
		"a check":                       {entry: web(func(d *cluster.Definition) { d.Checks = d.Checks[:1] }), state: stateWith(), want: "web 'check=[{socket: tcp/80}]'`"},
		"no grace":                      {entry: web(func(d *cluster.Definition) { d.Grace = cluster.NoGrace }), state: stateWith(), want: "web grace=0s`"},
		"beside a command's change":     {entry: web(func(d *cluster.Definition) { d.Drain = time.Minute }), state: stateWith(withHTTPS), want: "web drain=1m0s`"},
		"a mode with its own MAC":       {entry: web(func(d *cluster.Definition) { d.MACMode, d.MAC = "stealth", "02:00:c0:00:02:14" }), state: stateWith(), want: "web mac_mode=stealth`"},
		"another name":                  {entry: web(rename), state: stateWith(), want: "service shop of this node's config is ignored"},
		"of a removed service":          {entry: web(withHTTPS), state: &cluster.State{}, want: "service web of this node's config is ignored"},
	} {
		r := open("", web())
		for range 2 { // a warning lasts
			assertWarning(t, name, r.Ignored([]cluster.Definition{c.entry}, c.state), c.want)
		}
	}
}

func TestAnEditThatTheClusterHasTakenIsForgotten(t *testing.T) {
	withHTTPS := ports("tcp/443")
	r, file := open("", web()), []cluster.Definition{web(withHTTPS)}
	assertWarning(t, "edited", r.Ignored(file, stateWith()), "ports")
	assertWarning(t, "applied", r.Ignored(file, stateWith(withHTTPS)), "")
	assertWarning(t, "changed by a command", r.Ignored(file, stateWith(ports("tcp/8080"))), "")
}

func TestTheRecordOutlastsARestart(t *testing.T) {
	dir, st := t.TempDir(), stateWith(ports("tcp/8080"))
	start := func(entries ...cluster.Definition) []warning.Warning {
		r := open(dir, entries...)
		ignored := r.Ignored(entries, st)
		require.NoError(t, r.save())
		return ignored
	}
	assertWarning(t, "the first start after an upgrade", start(web()), "")
	assertWarning(t, "a restart", start(web()), "")
	assertWarning(t, "an edit", start(web(ports("tcp/443"))), "ports=tcp/443")
	assertWarning(t, "another restart", start(web(ports("tcp/443"))), "ports=tcp/443")
	assertWarning(t, "the edit is undone", start(web()), "")
	require.NoError(t, os.WriteFile(filepath.Join(dir, recordFile), []byte(`{"web": {"na`), 0o600))
	assertWarning(t, "a damaged record", start(web(ports("tcp/443"))), "")
	assertWarning(t, "the entry is deleted", start(), "")
	left, _ := os.ReadDir(dir)
	assert.Empty(t, left, "files in the data directory")
}

func TestANoteShowsAnEditFromBeforeTheRecord(t *testing.T) {
	entries := []cluster.Definition{web(ports("tcp/443", "tcp/80"))}
	testenv.Contains(t, Note("n1", entries, stateWith(), "web"), "of n1 has other values for ports,")
	assert.Empty(t, Note("n1", []cluster.Definition{web()}, stateWith(), "web"), "without a difference")
	assert.Empty(t, Note("n1", entries, stateWith(), "dns"), "for another service")
}
