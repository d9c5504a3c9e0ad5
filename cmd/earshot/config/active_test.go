package config

import (
	"cmp"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/services/servicetext"
	"earshot/raftstore/cluster"
)

func TestKeysOfPeersAreErrorsBesideOneActiveNodeO6(t *testing.T) {
	const db = "services: {db: {address: 192.0.2.20, interface: eth9, active: one, ports: [5432], "
	for _, rest := range []string{
		"hash: sourceip", "prefix: 24", "buckets: 1", "mac_mode: unicast", "mac: '01:00:5e:01:02:03'", "drain: 0s", "on_fail: cut", "fallback: keep",
		"move_when: idle", "balance: load", "local_clients: redirect", "check: 'tcp://127.0.0.1:1', fallback_check: 'tcp://127.0.0.1:2'",
		"check: 'tcp://192.0.2.20:5432'", "}, web: {address: 192.0.2.20, interface: eth9, ports: [80]",
	} {
		if _, _, err := newLoader("f").onlyServices([]byte(db + rest + "}}")); err == nil || !strings.Contains(err.Error(), "active: one") {
			t.Errorf("%s: %v", rest, err)
		}
	}
}

func TestOneActiveNodeIsFencedUnlessToldO5(t *testing.T) {
	d, _, _ := ParseService("db", []string{"address: 192.0.2.20", "interface: eth9", "quorum_loss: survive", "on_fail: cut", "drain: 0s", "grace: 0s", "mac_mode: stealth"})
	for _, step := range [][2]string{
		{"active=one", "fence"}, {"quorum_loss=survive", "survive"}, {"ports=5432", "survive"}, {"quorum_loss=", "fence"},
		{"quorum_loss=survive", "survive"}, {"active=all", "last_node"},
	} {
		next, _, err := Change(d, step[:1])
		if err != nil || next.QuorumLoss != step[1] || next.Check(nil) != nil || d.Fixed(next) != nil {
			t.Fatalf("%s: %v, %+v", step[0], err, next)
		}
		next.Implied, next.Grace = nil, cmp.Or(next.Grace, cluster.NoGrace) // as if the cluster had stored it
		undo := servicetext.Undo(&d, &next)[4:]
		if back, _, err := Change(next, undo); err != nil || !reflect.DeepEqual(back, d) {
			t.Errorf("%s is not undone by %v: %v\n%+v\n%+v", step[0], undo, err, back, d)
		}
		d = next
	}
	if d.Buckets != 1024 || d.MACMode != cluster.MACModeUnicast {
		t.Errorf("as equal peers again: %+v", d)
	}
}

func TestAChangeOfActiveGivesTheDefaultsByPorts(t *testing.T) {
	one, _, err := ParseService("dns", []string{"address: 192.0.2.20", "interface: eth9", "ports: [21, udp/53]", "active: one"})
	require.NoError(t, err)
	all, _, err := Change(one, []string{"active=all"})
	require.NoError(t, err)
	all = all.Keeping(all) // as the cluster stores it
	assert.Subset(t, StoredLines(all), []string{"udp_repeat: true", "udp_timeout: 10s", "move_when: idle"})

	all.UDPTimeout = 0
	undone, _, err := Change(one, servicetext.Undo(&all, &one)[4:])
	require.NoError(t, err)
	assert.Empty(t, all.Differences(undone), "an undo gives no default")
}

func TestAFileGetsTheRoleByOfTheCommands(t *testing.T) {
	const hook = "hooks: {on_role: /bin/true}\n"
	for _, tt := range []struct{ node, keys, want string }{
		{want: "earshot"},
		{keys: "check: 'tcp://127.0.0.1:5432'", want: "earshot"},
		{keys: "check: {exec: /bin/role, expect: primary}", want: "database"},
		{keys: "check: 'http://this-node:8008/'", want: "database"},
		{node: hook, want: "hook"},
		{node: hook, keys: "check: 'tcp://127.0.0.1:5432'", want: "earshot"},
		{keys: "role_by: earshot, check: 'http://this-node:8008/primary'", want: "earshot"},
		{keys: "role_by: none"},
		{keys: "grace: 5s", want: "earshot"},
	} {
		cfg, err := Parse("f", []byte("listen: 127.0.0.1\npeers: [127.0.0.1]\n"+tt.node+
			"services: {db: {address: 192.0.2.20, interface: eth9, active: one, ports: [5432], "+tt.keys+"}}"))
		require.NoError(t, err, tt.keys)
		assert.Equal(t, tt.want, cfg.Services[0].RoleBy, tt.node+tt.keys)
	}
}

func TestNoGraceIsKeptBesideAnImpliedRoleBy(t *testing.T) {
	d, _, err := ParseService("db", []string{"address: 192.0.2.20", "interface: eth9", "active: one", "grace: 0s"})
	require.NoError(t, err)
	assert.Equal(t, cluster.NoGrace, d.Grace)
}

func TestAServiceThatIsStoredWithoutRoleByGetsNone(t *testing.T) {
	stored, _, err := ParseService("db", []string{"address: 192.0.2.20", "interface: eth9", "active: one", "role_by: none"})
	require.NoError(t, err)
	changed, _, err := Change(stored, []string{"ports=5432"})
	require.NoError(t, err)
	assert.Empty(t, changed.RoleBy, "after a change of another key")
	restored, _, err := newLoader("f").onlyServices([]byte(strings.Join(Export([]cluster.Definition{stored}), "\n")))
	require.NoError(t, err)
	assert.Equal(t, []cluster.Definition{stored}, restored)
}
