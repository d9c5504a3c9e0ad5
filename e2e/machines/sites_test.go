//go:build machines

package machines

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/guide"
	"earshot/internal/devtools/testenv"
)

func awaitHealthy(m *Machine) { m.Await("earshot status | grep ^healthy") }

func TestThePrintedCommandsWorkWithEachFirewalld(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		version, backend string
		suite            Suite
	}{
		{version: "1.3", backend: "nftables", suite: Debian12},
		{version: "newest", backend: "nftables", suite: Debian13},
		{version: "newest", backend: "iptables", suite: Debian13},
	} {
		t.Run(c.version+" "+c.backend, func(t *testing.T) {
			t.Parallel()
			l := Start(t, Options{Nodes: 2, Suite: c.suite})
			n1, n2 := l.Nodes[0], l.Nodes[1]
			if l.Suite != c.suite {
				t.Skipf("it needs %s", c.suite)
			}
			l.Each(func(m *Machine) {
				if c.version == "newest" {
					m.InstallNewFirewalld()
				}
				m.Run("sed -i 's/^FirewallBackend=.*/FirewallBackend=" + c.backend + "/' /etc/firewalld/firewalld.conf && systemctl enable --now firewalld")
				l.Logf("firewalld %s", m.Await("firewall-cmd --state && firewall-cmd --version"))
			})
			// On n1, the server has no privileges.
			n1.Run("sed -i -E 's/(listen +(\\[::\\]:)?)80\\b/\\18080/' /etc/nginx/sites-available/default && systemctl restart nginx")
			n1.Run("firewall-cmd --add-forward-port=port=80:proto=tcp:toport=8080")
			testenv.Contains(t, n1.Run("earshot init "+VIP+" 80 --dry-run"), "redirects to tcp/8080: nginx")
			n1.Run("firewall-cmd --remove-forward-port=port=80:proto=tcp:toport=8080 && sed -i s/8080/80/ /etc/nginx/sites-available/default && systemctl restart nginx")

			printed := n1.Run("earshot init " + VIP + " 80")
			n1.Run(setupHint(t, printed, "firewalld blocks tcp/7440"))
			n1.Run(setupHint(t, printed, "firewalld blocks tcp/80"))
			n2.Run(setupHint(t, setupFails(t, n2, JoinCommand(printed)), "firewalld blocks tcp/7440"))
			n2.Run(setupHint(t, n2.Run(JoinCommand(printed)), "firewalld blocks tcp/80"))
			l.AwaitServed()
			awaitHealthy(n2)
			setupLacks(t, n2.Run("earshot check"), "firewalld")
		})
	}
}

func TestANodeBootsIntoABridge(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	l.Form(FromFiles)
	n2 := l.Nodes[1]
	const dir = "/etc/systemd/network/"
	n2.Write(dir+"br0.netdev", "[NetDev]\nName=br0\nKind=bridge\n")
	n2.Write(dir+"br0.network", strings.Replace(n2.Read(dir+"lan.network"), Device, "br0", 1))
	n2.Write(dir+"lan.network", "[Match]\nName="+Device+"\n[Network]\nBridge=br0\n")
	n2.CutPower()
	n2.PowerOn()
	l.AwaitShares()
	l.AwaitServed()
	awaitHealthy(n2)
}

// wan is a second card, whose default route leads nowhere.
const wan = `[Service]
Type=oneshot
ExecStart=sh -ec 'ip link add wan0 up type veth peer name wan1; ip link set wan1 up; ip address add 10.0.0.2/24 dev wan0; ip route add default via 10.0.0.1'
[Install]
WantedBy=earshot.service multi-user.target
[Unit]
Before=earshot.service
`

func TestTheRoutesForRepliesCanBeStored(t *testing.T) {
	t.Parallel()
	block := func(words string) string {
		return guide.BlockWith(t, "../../docs/network.md#Interfaces", words).Text
	}
	for name, c := range map[string]struct {
		manager Manager
		store   func(*Machine)
	}{
		"networkd": {Networkd, func(m *Machine) {
			m.Write("/etc/systemd/network/lan.network.d/earshot.conf", block("[RoutingPolicyRule]"))
		}},
		"ifupdown": {Ifupdown, func(m *Machine) { m.Append("/etc/network/interfaces", block("/etc/network/interfaces")) }},
		"NetworkManager": {NetworkManager, func(m *Machine) {
			m.Run("nmcli connection reload && " + strings.TrimPrefix(block("nmcli"), "n1$ "))
		}},
		"netplan": {Networkd, func(m *Machine) {
			aptInstall(m, "netplan.io")
			m.Run("rm /etc/systemd/network/lan.network")
			m.write("/etc/netplan/10-lan.yaml", "network: {version: 2, ethernets: {"+Device+": {accept-ra: false, addresses: ["+m.Addr+"/24]}}}\n", 0o600)
			m.write("/etc/netplan/90-earshot.yaml", block("routing-policy"), 0o600)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := Start(t, Options{Nodes: 2, Manager: c.manager})
			n1, client := l.Nodes[0], l.Nodes[1]
			const far = "10.60.0.1"
			client.Run("ip address add " + Gateway + "/32 dev lo && ip address add " + far + "/32 dev lo")
			require.NoError(t, l.Wire.Clients[0].Port.Unplug()) // the client is the router
			n1.Run(`sed -i '/^Gateway=\|^ gateway /d; s/,` + Gateway + `$//' /etc/systemd/network/*.network /etc/network/interfaces /etc/NetworkManager/system-connections/* || true`)
			n1.Write("/etc/systemd/system/wan.service", wan)
			if c.manager == NetworkManager { // it would ask for DHCP there
				n1.Write("/etc/NetworkManager/conf.d/wan.conf", "[keyfile]\nunmanaged-devices+=interface-name:wan*\n")
				n1.Run("nmcli general reload conf")
			}
			n1.Run("ip route del default && systemctl enable --now wan")
			printed := n1.Run("earshot init " + VIP + " 80")
			served := func() {
				client.Await("curl -sfm 2 --interface " + far + " http://" + VIP + " && curl -sfm 2 http://" + VIP)
				awaitHealthy(n1)
			}
			client.Run("! curl -sfm 1 --interface " + far + " http://" + VIP)
			cure := strings.ReplaceAll(regexp.MustCompile(`sudo ip route replace .*`).FindString(printed), "ROUTER", Gateway)
			assert.Equal(t, block("sudo ip rule add"), strings.ReplaceAll(cure, " && ", "\n")+"\n")
			n1.Run(cure)
			served()
			c.store(n1)
			n1.CutPower()
			n1.PowerOn()
			served()
			n1.Run("ip route get 10.0.0.9 from " + VIP + " | grep wan0 && ip route get 192.168.56.99 from " + VIP + " | grep -v via | grep " + Device)
		})
	}
}

func TestSFTPClientsKnowEachNode(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 3})
	n1, n2, client := l.Nodes[0], l.Nodes[1], l.Nodes[2]
	l.Each(func(m *Machine) { aptInstall(m, "openssh-server") })
	n1.Run("ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519")
	for _, m := range l.Nodes {
		m.write("/root/.ssh/id_ed25519", n1.Read("/root/.ssh/id_ed25519"), 0o600)
		m.write("/root/.ssh/authorized_keys", n1.Read("/root/.ssh/id_ed25519.pub"), 0o600)
		m.write("/root/.ssh/config", "StrictHostKeyChecking accept-new\nConnectTimeout 3\n", 0o600)
	}
	const sftp = "echo pwd | sftp -b - " + VIP
	printed := n1.Run("earshot init " + VIP + " 22")
	testenv.Contains(t, printed, "host keys")
	client.Await(sftp)
	printed = n2.Run(JoinCommand(printed))
	testenv.Contains(t, n1.Run("earshot check"), "on n2", "other host keys than that of n1")
	n1.Run("earshot out --wait")
	testenv.Contains(t, setupFails(t, client, sftp), "Host key verification failed")

	n2.Run(strings.Split(setupHint(t, printed, "other host keys"), "`")[1])
	client.Await(sftp)
	n1.Run("earshot in")
	awaitHealthy(n1)
	n1.Await("out=$(earshot check) && ! echo \"$out\" | grep 'host keys'")
}

func TestAMigrationLeavesASiteNoWorseOff(t *testing.T) {
	t.Parallel()
	t.Run("a port that is off on all nodes", func(t *testing.T) {
		t.Parallel()
		l := Start(t, Options{Nodes: 2})
		n1, n2 := l.Nodes[0], l.Nodes[1]
		l.Each(func(m *Machine) {
			m.Write("/etc/dnsmasq.conf", "no-resolv\nhost-record=node.test,"+m.Addr+"\n")
			m.Run("systemctl enable --now dnsmasq")
		})
		startKeepalived(l, withScript("/usr/bin/killall -0 dnsmasq", ""))
		testenv.Contains(t, migrate(l, ""), "tcp/80", "udp/53")
		l.AwaitShares()
		l.RunAll("systemctl stop nginx")
		n1.Await("earshot status | grep 'tcp/80'")
		n2.Run("systemctl stop dnsmasq")
		l.Eventually("n1 answers all queries", func() error {
			for _, from := range sources(1) {
				if _, err := askOnce(l, "udp", from); err != nil {
					return err
				}
			}
			return nil
		})
	})
	t.Run("a proxy that connects from the virtual IP", func(t *testing.T) {
		t.Parallel()
		l := Start(t, Options{Nodes: 3})
		n1, n2, backend := l.Nodes[0], l.Nodes[1], l.Nodes[2]
		l.Nodes = l.Nodes[:2]
		configure := func(bind string) {
			l.Each(func(m *Machine) {
				m.Write("/etc/nginx/sites-available/default", "server { listen 80; location / { proxy_pass http://"+backend.Addr+"; proxy_hide_header X-Earshot-Node; "+bind+" } }\n")
				m.Run("systemctl restart nginx")
			})
		}
		// A check on loopback is served by the proxy itself.
		configure("proxy_bind $server_addr; if ($server_addr = 127.0.0.1) { return 200; }")
		startKeepalived(l, plainConfig)
		master := typeIn(n1, initFrom)
		testenv.Contains(t, typeIn(n2, master.line()).end(1), "proxy_bind")
		master.end(1)
		awaitAsBefore(l)

		n1.Run("systemd-run --unit=held python3 -c \"import socket, time; s = socket.create_connection(('" + backend.Addr + "', 80), source_address=('" + VIP + "', 0)); time.sleep(50)\"")
		n1.Await("ss -tn src " + VIP + " | grep " + backend.Addr)
		testenv.Contains(t, typeIn(n1, initFrom).end(1), "a program connects from "+VIP+" to "+backend.Addr+":80")
		n1.Run("ss -K src " + VIP + " dst " + backend.Addr + "; systemctl stop held")

		configure("")
		underLoad(l, "without proxy_bind", false, func() {
			migrate(l, "")
			l.AwaitShares()
			l.AwaitServed()
		})
		awaitHealthy(n1)
	})
	t.Run("the way back to scripts that start the server", func(t *testing.T) {
		t.Parallel()
		l := Start(t, Options{Nodes: 2})
		n1 := l.Nodes[0]
		startKeepalived(l, plainConfig)
		migrate(l, " active=one")
		l.Each(func(m *Machine) {
			m.Write(keepalivedConf, instance("web", 51, priorityOf(m), VIP+"/24",
				" notify_master \"/usr/bin/systemctl start nginx\"\n notify_backup \"/usr/bin/systemctl stop nginx\"\n"))
		})
		before, _, _ := strings.Cut(typeIn(n1, leaveTo).end(0), "Go on?")
		testenv.Contains(t, before, "systemctl stop nginx", "it restarts", "refused for about 4s")
		l.AwaitServed(n1)
	})
}
