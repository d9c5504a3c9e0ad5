//go:build machines

package machines

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// Programs that follow the machine's addresses, as on a Raspberry Pi that is the name server of a home.
func TestProgramsThatFollowAddresses(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	l.RunAll("systemctl start avahi-daemon")
	n1.Write("/etc/dnsmasq.conf", "listen-address=127.0.0.1,"+VIP+"\nbind-dynamic\n")
	n1.Run("systemctl start dnsmasq")
	l.Form(Joined)

	l.Step("dnsmasq listens on the virtual IP", func(*testing.T) {
		n1.Await("ss -Hlun | grep -F " + VIP + ":53")
	})
	l.Step("avahi keeps the machine's name", func(t *testing.T) {
		n2.Run("systemctl restart earshot")
		l.AwaitShares()
		l.Lasts(2 * time.Second) // avahi probes a new record for a second
		l.Each(func(m *Machine) {
			log := m.Await("journalctl -u avahi-daemon | grep -F 'Host name is " + m.Name + ".local' && journalctl -u avahi-daemon")
			if strings.Contains(log, "conflict") || strings.Contains(log, "address record for "+VIP+" on "+Device+".IPv4") {
				t.Errorf("avahi on %s:\n%s", m.Name, log)
			}
		})
	})
}

// n1 is a cluster of its own, and n2 has an IPsec tunnel to the virtual IP.
func TestAGatewayWithTunnelsAndRoutes(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2, Suite: Debian13})
	n1, client := l.Nodes[0], l.Nodes[1]
	n1.Run("earshot init " + VIP + " 80")
	l.AwaitShares(n1)

	l.Step("strongSwan keeps a tunnel on the virtual IP", func(t *testing.T) {
		const config = "connections {\n c {\n %s\n local {\n auth = psk\n id = %s\n }\n remote {\n auth = psk\n }\n }\n}\nsecrets {\n ike {\n secret = only-a-test\n }\n}\n"
		n1.Write("/etc/swanctl/conf.d/test.conf", fmt.Sprintf(config, "", "gateway"))
		client.Write("/etc/swanctl/conf.d/test.conf", fmt.Sprintf(config, "remote_addrs = "+VIP, "client"))
		l.RunAll("systemctl start strongswan")
		n1.Run("earshot service add " + VIP + " udp/500 udp/4500 --yes")
		client.Await("swanctl --initiate --ike c --timeout 5")
		n1.Run("systemctl restart earshot")
		l.AwaitShares(n1)
		l.Lasts(time.Second) // strongSwan looks at its paths 100 ms after an event
		l.Each(func(m *Machine) {
			if tunnels := m.Run("swanctl --list-sas 2>/dev/null"); !strings.Contains(tunnels, "'gateway' @ "+VIP+"[") {
				t.Errorf("%s has:\n%s", m.Name, tunnels)
			}
		})
	})
	l.Step("systemd-networkd leaves the route for BGP alone", func(t *testing.T) {
		const file, route = "/etc/systemd/networkd.conf.d/earshot.conf", "ip route show table 7440 | grep blackhole"
		n1.Write(file, documentedBlock(t, "scale.md", file))
		n1.Run("systemctl restart systemd-networkd")
		n1.Append(Config, documentedBlock(t, "scale.md", "on_lease"))
		n1.Run("systemctl restart earshot")
		n1.Await(route)
		for _, command := range []string{"networkctl reconfigure " + Device, "systemctl restart systemd-networkd"} {
			n1.Run(command)
			n1.Await("networkctl list " + Device + " | grep 'routable *configured'")
			n1.Run(route)
		}
	})
}

// The clients are on a second interface, whose DHCP server comes up long after the machine, as after a power cut.
// The agent has never seen an address there.
func TestNetworkManagerWaitsForALateDHCPServer(t *testing.T) {
	t.Parallel()
	const second, own = "192.168.77.20", "192.168.77.11"
	l := Start(t, Options{Nodes: 1, Manager: NetworkManager})
	n := l.Nodes[0]
	n.Run("ip netns add router && ip link add lan2 type veth peer name lan2 netns router && ip -n router address add 192.168.77.1/24 dev lan2")
	n.Run("nmcli connection add type ethernet con-name late ifname lan2 ipv4.dhcp-timeout 1 ipv6.method disabled connection.autoconnect-retries 1")
	l.Form(FromFiles)
	n.Append(Config, "  second:\n    address: "+second+"/24\n    interface: lan2\n    ports: [tcp/80]\n")
	n.Run("systemctl restart earshot")
	n.Await("earshot status | grep 'lan2 has no carrier'")

	n.Run("ip -n router link set lan2 up")
	n.Await("journalctl -u NetworkManager | grep \"(lan2): Activation: failed for connection 'late'\"")
	n.Await("earshot status | grep 'lan2 waits for NetworkManager'")
	n.Run("ip netns exec router dnsmasq --port=0 --conf-file=/dev/null --leasefile-ro --no-ping --dhcp-range=" + own + "," + own + " --dhcp-option=option:router")
	n.Run("nmcli connection modify late ipv4.dhcp-timeout 30") // it would try again after five minutes
	n.Await("ip -brief address show lan2 | grep '" + own + "/24 " + second + "'")
	n.Await("ip netns exec router curl -fsS -m 1 http://" + second + "/")
}
