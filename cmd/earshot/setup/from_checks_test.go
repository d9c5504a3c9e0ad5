package setup

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/migrate/importer"
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cluster"
)

// migrationOf is that of a machine that has the addresses of the named services.
func migrationOf(t *testing.T, services string, held ...string) migration {
	t.Helper()
	cfg, err := config.Parse("", []byte("listen: lo\npeers: [127.0.0.1]\nservices:\n"+services))
	require.NoError(t, err)
	mig := migration{cfg: cfg, old: importer.Takeover{Config: cfg}}
	for _, d := range cfg.Services {
		if slices.Contains(held, d.Name) {
			mig.had = append(mig.had, d.Address.Addr())
		}
	}
	return mig
}

func labels(checks []health.Spec) string {
	var all []string
	for _, c := range checks {
		all = append(all, c.Label())
	}
	return strings.Join(all, ", ")
}

const webAndRole = `
  web: {address: 10.0.0.20, interface: lo, check: [{exec: /slow, fall: 10, grace: 1m}, {socket: tcp/80}, {http: "http://10.0.0.20/"}]}
  db: {address: 10.0.0.30, interface: lo, active: one, role_by: earshot, check: {socket: tcp/6379}}
  db2: {address: 10.0.0.31, interface: lo, follows: db, check: [{exec: /other}, {socket: tcp/6380}]}
`

func TestFirstAttemptHasOnlyWhatThisMachineCanShow(t *testing.T) {
	for name, c := range map[string]struct {
		held    []string
		web, db string
	}{
		"the master": {held: []string{"web", "db", "db2"}, web: "exec /slow, socket tcp/80, http http://10.0.0.20/", db: "socket tcp/6379, exec /other"},
		"a backup":   {web: "exec /slow", db: "exec /other"},
	} {
		checks := migrationOf(t, webAndRole, c.held...).firstAttempt().Checks
		if labels(checks["web"]) != c.web || labels(checks["db"]) != c.db {
			t.Errorf("%s tries %q and %q", name, labels(checks["web"]), labels(checks["db"]))
		}
		if script := checks["web"][0]; script.Fall != 1 || script.Grace != 0 {
			t.Errorf("%s: the first failure does not count: %+v", name, script)
		}
	}
}

func TestHeldBackLetsNoCheckOfABackupPassWithoutTheAddress(t *testing.T) {
	backup, master := migrationOf(t, webAndRole), migrationOf(t, webAndRole, "web")
	if checks := backup.heldBack().Checks; !slices.ContainsFunc(checks["web"], isNoVerdict) || slices.ContainsFunc(checks["db"], isNoVerdict) {
		t.Errorf("a backup has %v", checks)
	}
	if slices.ContainsFunc(master.heldBack().Checks["web"], isNoVerdict) || slices.ContainsFunc(backup.cfg.Checks["web"], isNoVerdict) {
		t.Error("the master, or the config for good, has the check without a verdict")
	}
}

func isNoVerdict(c health.Spec) bool { return c.Target == noVerdict.Target }

func TestCompleteRedirectsLocalClientsOnlyInTheVersionOfListen(t *testing.T) {
	d := migrationOf(t, "  web: {address: \"fd00::20\", interface: lo, local_clients: redirect}\n").cfg.Services[0]
	for own, redirects := range map[string]bool{"fd00::11": true, "10.0.0.11": false} {
		entry, _ := listening{}.complete(d, nil, nil, netip.MustParseAddr(own))
		assert.Equal(t, redirects, slices.Contains(entry.lines, "local_clients: redirect"), "listen %s: %q", own, entry.lines)
	}
}

func TestWithoutStoredKeepsAnEntryOnlyIfTheNodeNeedsIt(t *testing.T) {
	const entry = "  web: {address: 10.0.0.20, interface: lo, check: %s}\n"
	stored := migrationOf(t, strings.Replace(entry, "%s", "{socket: tcp/80}", 1)).cfg.Services[0]
	stored.Managed = true
	for check, isInitial := range map[string]bool{"{socket: tcp/80}": true, "[{socket: tcp/80}, {socket: tcp/81}]": false, "{exec: /own}": false} {
		mig := migrationOf(t, strings.Replace(entry, "%s", check, 1))
		if cfg := mig.withoutStored(mig.cfg, []cluster.Definition{stored}); len(cfg.Services) != 1 || cfg.Initial["web"] != isInitial {
			t.Errorf("%s: %d entries, initial: %v", check, len(cfg.Services), cfg.Initial)
		}
	}
}

func TestCountBackupsNamesAMachineThatIsLeftOut(t *testing.T) {
	for nodes, warns := range map[int]bool{1: true, 2: false} {
		var out strings.Builder
		mig := migration{Out: &out, from: From{Nodes: nodes}, old: importer.Takeover{Machines: []netip.Addr{netip.MustParseAddr("192.0.2.12")}}}
		mig.countBackups()
		if (strings.Contains(out.String(), "192.0.2.12") && strings.Contains(out.String(), "mask --now keepalived")) != warns {
			t.Errorf("--nodes %d:\n%s", nodes, &out)
		}
	}
}
