package setup

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/host/units"
	"earshot/cmd/earshot/migrate/importer"
	"earshot/raftstore/cluster"
)

// listeners makes a machine of items such as "haproxy tcp 0.0.0.0:80". A fourth word means that a client is connected.
func listeners(items string) listening {
	l := listening{programs: map[uint32]string{}, inUse: map[netip.AddrPort]bool{}}
	for i, item := range strings.Split(items, ", ") {
		words := strings.Fields(item)
		at := netip.MustParseAddrPort(words[2])
		l.programs[uint32(i)] = words[0]
		l.sockets = append(l.sockets, units.Socket{Protocol: words[1], Address: at, Inode: uint32(i)})
		l.inUse[netip.AddrPortFrom(netip.MustParseAddr("10.0.0.20"), at.Port())] = len(words) > 3
	}
	return l
}

func TestTheServersOfAVirtualIP(t *testing.T) {
	vip := netip.MustParseAddr("10.0.0.20")
	for _, c := range []struct {
		machine string
		// named is empty if the service names only the checked ports.
		checked, named string
		writers        int
	}{
		{machine: "haproxy tcp 0.0.0.0:8404, master tcp 0.0.0.0:25, sshd tcp 0.0.0.0:22 used, exporter tcp 0.0.0.0:9100", checked: "[tcp/8404]"},
		{machine: "app tcp 10.0.0.20:9000, ntpd udp 10.0.0.20:123, nginx tcp 10.0.0.21:80", checked: "[tcp/9000]"},
		{machine: "app tcp 0.0.0.0:9000 used, master tcp 0.0.0.0:25", checked: "[tcp/9000]"},
		{machine: "master tcp 0.0.0.0:25, exporter tcp 0.0.0.0:9100", checked: "[tcp/25]"},
		{machine: "dnsmasq udp 0.0.0.0:53, dnsmasq tcp 0.0.0.0:53, dnsmasq udp 0.0.0.0:40123", checked: "[tcp/53 udp/53]"},
		{machine: "sshd tcp 0.0.0.0:22", checked: "[]"},
		{machine: "haproxy tcp 10.0.0.20:80, nginx tcp 0.0.0.0:8080", checked: "[tcp/80]"},
		{machine: "haproxy tcp 0.0.0.0:80, haproxy tcp 0.0.0.0:8443, apache2 tcp 0.0.0.0:8080", checked: "[tcp/80]"},
		{machine: "haproxy tcp 0.0.0.0:80, haproxy tcp 0.0.0.0:443, haproxy tcp 0.0.0.0:8404 used", checked: "[tcp/443 tcp/80]"},
		{machine: "haproxy tcp 0.0.0.0:80, haproxy tcp 0.0.0.0:7777 used, haproxy tcp 0.0.0.0:8080", checked: "[tcp/80]", named: "[tcp/7777 tcp/80]"},
		{machine: "haproxy tcp 10.0.0.20:16443 used, haproxy tcp 0.0.0.0:9000", checked: "[tcp/16443]"},
		{machine: "haproxy tcp 10.0.0.20:16443, haproxy tcp 0.0.0.0:1936", checked: "[tcp/16443]"},
		{machine: "haproxy tcp 0.0.0.0:443, haproxy tcp 0.0.0.0:3306", checked: "[tcp/3306 tcp/443]"},
		{machine: "nginx tcp 0.0.0.0:80, exporter tcp 0.0.0.0:9100 used", checked: "[tcp/80]"},
		{machine: "nginx tcp 0.0.0.0:80, master tcp 0.0.0.0:25 used", checked: "[tcp/25 tcp/80]"},
		{machine: "haproxy tcp 0.0.0.0:80, nginx tcp 0.0.0.0:8080 used", checked: "[tcp/80 tcp/8080]"},
		{machine: "dnsmasq udp 0.0.0.0:53, lighttpd tcp 0.0.0.0:80 used", checked: "[tcp/80 udp/53]"},
		{machine: "nginx tcp 0.0.0.0:16443, master tcp 0.0.0.0:25", checked: "[tcp/16443]"},
		{machine: "nginx tcp 0.0.0.0:80, redis-server tcp 0.0.0.0:7001", checked: "[tcp/7001 tcp/80]", writers: 1},
		{machine: "postgres tcp 0.0.0.0:5432", checked: "[tcp/5432]", writers: 1},
		{machine: "haproxy tcp 10.0.0.20:5432, redis tcp 127.0.0.1:6379", checked: "[tcp/5432]"},
	} {
		l := listeners(c.machine)
		named, checked := l.ports(vip)
		if fmt.Sprint(checked) != c.checked || fmt.Sprint(named) != cmp.Or(c.named, c.checked) || len(l.writers(vip)) != c.writers {
			t.Errorf("%s: ports %s, of which %s are checked; writers %q", c.machine, named, checked, l.writers(vip))
		}
	}
}

func TestTheServersThatNoServiceNames(t *testing.T) {
	l := listeners("nginx tcp 0.0.0.0:80, app tcp 0.0.0.0:7001, app udp 0.0.0.0:7002, app tcp 127.0.0.1:7003, sshd tcp 0.0.0.0:22, " +
		"rpc.statd udp 0.0.0.0:662, dnsmasq udp 0.0.0.0:40123")
	web := cluster.Definition{Address: netip.MustParsePrefix("10.0.0.20/24"), Ports: []string{"tcp/80"}}
	closed, one := web, web
	closed.OtherPorts, one.Active = cluster.OtherPortsClosed, cluster.ActiveOne
	for _, c := range []struct {
		service cluster.Definition
		want    string
	}{{web, "[tcp/7001 udp/7002]"}, {closed, "[]"}, {one, "[]"}} {
		assert.Equal(t, c.want, fmt.Sprint(l.others([]cluster.Definition{c.service})), "%+v", c.service)
	}
}

func TestABackupRunsNoProgramOfTheMaster(t *testing.T) {
	own, err := config.Parse("", []byte("listen: lo\npeers: [127.0.0.1]\nservices:\n  mine:\n    address: 10.0.0.20\n    interface: lan\n"+
		"    check: [{exec: /own/script}, {tcp: \"127.0.0.1:80\"}]\n"))
	require.NoError(t, err)
	mig := migration{old: importer.Takeover{Config: own}, node: file{node: "n2", listen: "lo", peers: []string{"10.0.0.11"}, keyFile: config.DefaultKeyFile}}
	offered, err := mig.offered(Welcome{Node: "n1", Nodes: []member{{Name: "n1", Listen: "10.0.0.11:7440"}}, Services: []offer{{Name: "web", Lines: []string{
		"address: 10.0.0.20", "nodes: [keepalived]", "fallback_check: {exec: /their/other}",
		`check: [{exec: /their/script}, {file: /their/file}, {process: their}, {tcp: "10.0.0.11:80"}, {tcp: "127.0.0.1:80"}, {socket: tcp/80}]`,
	}}}})
	require.NoError(t, err)
	_, got, _ := strings.Cut(string(mig.text(adopted(offered, own))), "services:\n")
	const want = `  web:
    interface: lan
    address: 10.0.0.20/32
    check:
      - {exec: /own/script}
      - {tcp: "127.0.0.1:80"}
      - {socket: tcp/80}
`
	assert.Equal(t, want, got)
}
