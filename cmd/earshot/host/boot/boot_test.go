package boot

import (
	"errors"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/host/units"
	"earshot/coordinator/event"
	"earshot/coordinator/event/hook"
	"earshot/raftstore/cluster"
)

func TestWhatTheSandboxRefuses(t *testing.T) {
	for _, c := range []struct {
		path   string
		writes bool
		unit   units.Properties // what differs from ours
		fix    string           // a part of it; "" if the path is allowed
	}{
		{path: "/var/lib/earshot/a", writes: true},
		{path: "/var/lib/earshot2", writes: true, fix: "ReadWritePaths=/var/lib/earshot2 "},
		{path: "/run/earshot", writes: true},
		{path: "/srv/key"},
		{path: "/srv/100% it's", writes: true, fix: `'ReadWritePaths="/srv/100%% it'\''s"'`},
		{path: "/srv/a b/c", writes: true, unit: units.Properties{"ReadWritePaths": `/run "-/srv/a b"`}},
		{path: "/srv/a", writes: true, unit: units.Properties{"ProtectSystem": "full"}},
		{path: "/etc/a", writes: true, unit: units.Properties{"ProtectSystem": "full"}, fix: "ReadWritePaths="},
		{path: "/srv/a", writes: true, unit: units.Properties{"BindPaths": "/mnt/disk:/srv/a:rbind"}},
		{path: "/root/key", fix: "ProtectHome=tmpfs BindReadOnlyPaths=/root/key"},
		{path: "/home/a/b", writes: true, unit: units.Properties{"ReadWritePaths": "/home/a"}, fix: "ProtectHome=tmpfs BindPaths=/home/a/b"},
		{path: "/home/a/b", writes: true, unit: units.Properties{"ProtectHome": "tmpfs", "BindPaths": "/home/a:/home/a:rbind"}},
		{path: "/home/a/b", writes: true, unit: units.Properties{"ProtectHome": "read-only"}, fix: "ReadWritePaths="},
		{path: "/home/a/b", unit: units.Properties{"ProtectHome": "read-only"}},
		{path: "/var/tmp/key", fix: "move it"},
		{path: "/var/tmp/key", unit: units.Properties{"PrivateTmp": "no"}},
	} {
		unit := units.Properties{"ProtectSystem": "strict", "ProtectHome": "yes", "PrivateTmp": "yes", "ReadWritePaths": "/run", "StateDirectory": "earshot"}
		maps.Copy(unit, c.unit)
		if _, fix := (need{path: c.path, writes: c.writes}).refused(unit); !strings.Contains(fix, c.fix) || c.fix == "" && fix != "" {
			t.Errorf("%+v: got %q", c, fix)
		}
	}
}

func TestALinkCountsByItsTarget(t *testing.T) {
	link := filepath.Join(t.TempDir(), "link")
	require.NoError(t, os.Symlink("/etc", link))
	assert.Equal(t, "/etc/missing/too", resolved(link+"/missing/too"))
}

func TestWhatStartsAtBoot(t *testing.T) {
	for _, c := range []struct {
		unit  units.Properties
		warns bool
	}{
		{unit: units.Properties{"UnitFileState": "enabled"}, warns: false},
		{unit: units.Properties{"UnitFileState": "generated"}, warns: false},
		{unit: units.Properties{"UnitFileState": "disabled"}, warns: true},
		{unit: units.Properties{"UnitFileState": "disabled", "RequiredBy": "app.service"}, warns: false},
		{unit: units.Properties{"UnitFileState": "enabled-runtime", "WantedBy": "multi-user.target"}, warns: true},
		{unit: units.Properties{"UnitFileState": "enabled-runtime", "WantedBy": "postfix.service"}, warns: false},
		{unit: units.Properties{"UnitFileState": "masked"}, warns: true},
		{unit: units.Properties{"Transient": "yes"}, warns: true},
	} {
		if got := starts(c.unit); len(got) > 0 != c.warns {
			t.Errorf("%v: got %+v", c.unit, got)
		}
	}
}

func TestAServerThatIsBoundToTheVirtualIP(t *testing.T) {
	const v4, v6, set = "/proc/sys/net/ipv4/ip_nonlocal_bind", "/proc/sys/net/ipv6/ip_nonlocal_bind", "net.ipv4.ip_nonlocal_bind=1\n"
	type files = map[string]string
	for _, c := range []struct {
		vip, bound string
		free       bool
		byRole     bool // on_role starts it when the address is there
		files      files
		want       string
	}{
		{vip: "192.0.2.1", bound: "0.0.0.0"},
		{vip: "192.0.2.1", free: true},
		{vip: "192.0.2.1", byRole: true},
		{vip: "192.0.2.1", want: "net.ipv4.ip_nonlocal_bind is off"},
		{vip: "2001:db8::1", files: files{v4: "1", "/etc/sysctl.d/a.conf": set}, want: "net.ipv6.ip_nonlocal_bind is off"},
		{vip: "2001:db8::1", files: files{v6: "1", "/usr/lib/sysctl.d/a.conf": "-net/ipv6/ip_nonlocal_bind = 1"}},
		{vip: "192.0.2.1", files: files{v4: "1", "/etc/sysctl.d/a.conf": set}},
		{vip: "192.0.2.1", files: files{v4: "1", "/proc/cmdline": "quiet sysctl." + set}},
		{vip: "192.0.2.1", files: files{v4: "1", "/etc/ufw/ufw.conf": "\nENABLED=yes", "/etc/ufw/sysctl.conf": set}},
		{vip: "192.0.2.1", files: files{v4: "1", "/etc/sysctl.conf": set, "/run/sysctl.d/a.conf": set}, want: "only until"},
		{vip: "192.0.2.1", files: files{v4: "1", "/etc/sysctl.d/a.conf": "#" + set, "/usr/lib/sysctl.d/a.conf": set}, want: "only until"},
		{vip: "192.0.2.1", files: files{v4: "1", "/etc/sysctl.d/a.conf": set, "/lib/sysctl.d/b.conf": "net.ipv4.ip_nonlocal_bind=0"}, want: "only until"},
	} {
		vip := netip.MustParseAddr(c.vip)
		socket := units.Socket{Protocol: "tcp",
			FreeBind: c.free}
		if socket.Address = netip.AddrPortFrom(vip, 80); c.bound != "" {
			socket.Address = netip.AddrPortFrom(netip.MustParseAddr(c.bound), 80)
		}
		m := machine{
			Root: t.TempDir(), system: true, sockets: []units.Socket{socket},
			cfg: config.Config{Services: []cluster.Definition{{Address: netip.PrefixFrom(vip, 24)}}},
		}
		if c.byRole {
			m.cfg.Services[0].Active, m.cfg.Hooks.Commands = cluster.ActiveOne, map[event.Type][]string{hook.Names()["on_role"]: {"role"}}
		}
		all := files{"/run/systemd/system/a": "", "/proc/1/cgroup": "0::/init.scope"}
		maps.Copy(all, c.files)
		for name, text := range all {
			require.NoError(t, errors.Join(os.MkdirAll(filepath.Dir(m.Root+name), 0o755), os.WriteFile(m.Root+name, []byte(text), 0o644)))
		}
		if got := m.binds(); (len(got) == 0) != (c.want == "") || len(got) > 0 && !strings.Contains(got[0].What, c.want) {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
