package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// ipFilter is what Proxmox's ipfilter does to a port on which the virtual IPs are allowed.
const ipFilter = `
	iifname PORT ether saddr != MAC drop
	iifname PORT arp saddr ip != { OWN4, VIP4 } drop
	iifname PORT ip saddr != { OWN4, VIP4 } drop
	iifname PORT ip6 saddr != { OWN6, VIP6, fe80::/64 } drop
`

// portSecurity also checks the MAC inside ARP and neighbour discovery, as libvirt's clean-traffic and OVN do.
const portSecurity = ipFilter + `
	iifname PORT arp saddr ether != MAC drop
	iifname PORT icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } @th,208,48 != HEX drop
`

func (g *guestCluster) filterPorts(rules string) {
	g.t.Helper()
	for _, n := range g.Nodes {
		p := n.Port
		own := strings.NewReplacer("PORT", p.SwitchPort(), "MAC", p.MAC.String(), "HEX", fmt.Sprintf("%#x", []byte(p.MAC)),
			"OWN4", p.Addr.String(), "OWN6", p.IPv6.String(), "VIP4", serviceAddr.String(), "VIP6", sixthAddr.String())
		runAtBridge(g.t, g.Lab, "nft", "table bridge ports { chain "+n.Name+" { type filter hook prerouting priority 0;"+own.Replace(rules)+"}; }")
	}
}

func TestBehindPortFilters(t *testing.T) {
	t.Parallel()
	for _, vip := range []netip.Addr{serviceAddr, sixthAddr} {
		t.Run(vip.String(), func(t *testing.T) {
			t.Parallel()
			g := newGuestCluster(t, vip)
			g.filterPorts(portSecurity)
			g.refusesAddressInUse()
			said := g.n2.join(g.n1.sh(g.initCommand()))
			g.warns("`earshot check` prints the way out")
			g.runAdvisedCommand(said)
			g.assertHealthyAndFailsOver()
		})
	}
}

func TestBehindAFilterThatPassesTheClusterMAC(t *testing.T) {
	longTest(t)
	g := newGuestCluster(t, serviceAddr)
	g.filterPorts(ipFilter)
	said := g.n1.sh(g.initCommand())
	testenv.NotContains(t, said+g.n2.join(said), "mac_mode: unicast", "web mac_mode=unicast", "active=one")
	g.assertHealthyAndFailsOver()
}

// The voter's kernel serves while its agent is not heard, so the other node must not. Without a lease, that kernel still
// answers clients' ARP during the grace, which must not delay the takeover.
func TestAKernelShowsItsLeaseBehindPortFiltersS15(t *testing.T) {
	longTest(t)
	for name, keys := range map[string]string{"peers": " grace=1m", "one": " active=one quorum_loss=survive"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newGuestCluster(t, serviceAddr)
			g.filterPorts(ipFilter)
			g.n2.join(g.n1.sh(g.initCommand() + keys))
			g.healthy()
			voter, other := g.voterFirst()
			g.giveClients(voter)
			// Without TCP and beacons, only its kernel's answers show that it serves.
			runAtBridge(t, g.Lab, "nft", fmt.Sprintf(`table bridge cut { chain c { type filter hook forward priority 0;
				iifname { %[1]s, %[2]s } oifname { %[1]s, %[2]s } ether type ip drop; }; }`, voter.Port.SwitchPort(), other.Port.SwitchPort()))
			plan := g.plan()
			plan.Count, plan.Rate = 120, 20 // for several leases
			run, err := load.Start(g.router.Far, plan)
			require.NoError(g.t, err)
			_, err = run.Wait()
			require.NoError(g.t, err)
			testenv.NotContains(t, other.DebugLog(), "taking over all buckets")
			voter.KillUnit()
			survives(t, other.Node)
			g.served("without the voter's agent")
		})
	}
}

// The stranger says nothing unless it is asked, and no client asks.
func TestTheAgentFindsAConflictBehindPortFilters(t *testing.T) {
	longTest(t)
	for _, vip := range []netip.Addr{serviceAddr, sixthAddr} {
		t.Run(vip.String(), func(t *testing.T) {
			t.Parallel()
			g := newGuestCluster(t, vip)
			g.filterPorts(portSecurity)
			g.n1.sh(g.initCommand() + " active=one")
			g.n2.sh(fmt.Sprintf("ip addr add %s dev eth1", vip))
			lab.Eventually(t, 2*formLimit, "n1 reports the conflict", func() error {
				if !strings.Contains(g.n1.Log(), "address conflict: another host") {
					return fmt.Errorf("not in its log of %d bytes", len(g.n1.Log()))
				}
				return nil
			})
		})
	}
}

// With private VLANs, the gateway answers requests for every address.
func TestProxyARPIsNoConflict(t *testing.T) {
	t.Parallel()
	g := newGuestCluster(t, serviceAddr)
	require.NoError(g.t, g.router.Sysctl("net/ipv4/conf/eth1/proxy_arp_pvlan", "1"))
	require.NoError(g.t, g.router.Sysctl("net/ipv4/neigh/eth1/proxy_delay", "0"))
	testenv.Contains(t, g.n1.sh(g.initCommand()+" --dry-run"), "no other machine has it")
	g.filterPorts(portSecurity)
	testenv.Contains(t, g.n1.sh(g.initCommand()+" --dry-run"), "no other machine has it")
}

const allowInvalid = "nf_conntrack_allow_invalid: 1"

// onProxmoxHosts puts each node behind a bridge with a stateful firewall. It returns what allowInvalid does.
func (g *guestCluster) onProxmoxHosts() (allow func()) {
	g.t.Helper()
	if !g.n1.Exists("/proc/sys/net/bridge") {
		g.t.Skip("br_netfilter is not loaded")
	}
	var hosts []*lab.Namespace
	for i, n := range g.Nodes {
		require.NoError(g.t, n.SetMAC(net.HardwareAddr{0xbc, 0x24, 0x11, 0, 0, byte(i)}))
		host := g.newHost("pve"+n.Name, n.Port)
		require.NoError(g.t, g.Service.BarePort(fmt.Sprint("h", i), byte(200+i)).Attach(host))
		g.script(host, `ip link add vmbr0 up type bridge nf_call_iptables 1 mcast_snooping 0
			for port in eth1 `+n.Port.SwitchPort()+`; do ip link set dev $port master vmbr0 up; done
			nft 'table ip pve { chain guests { type filter hook forward priority 0; ct state established accept; }; }'
			nft 'table ip strict { chain guests { type filter hook forward priority 0; ct state invalid drop; }; }'`)
		hosts = append(hosts, host)
	}
	g.awaitGateway()
	return func() {
		for _, host := range hosts {
			g.script(host, "nft delete table ip strict")
		}
	}
}

// awaitGateway waits until new cables carry frames.
func (g *guestCluster) awaitGateway() {
	g.t.Helper()
	for _, m := range g.both() {
		own := m.Port.Addr
		if g.vip.Is6() {
			own = m.Port.IPv6
		}
		lab.Eventually(g.t, formLimit, "a client reaches "+m.Name, func() error {
			c, err := g.router.Far.Dial(g.t.Context(), "tcp", netip.AddrPortFrom(own, webPort).String())
			if err != nil {
				return err
			}
			return c.Close()
		})
	}
}

func TestTwoProxmoxHosts(t *testing.T) {
	longTest(t)
	g := newGuestCluster(t, serviceAddr)
	allow := g.onProxmoxHosts()
	testenv.Contains(t, g.n2.join(g.n1.sh(g.initCommand())), "connections hang", allowInvalid)
	allow()
	g.assertHealthyAndFailsOver()
}

func TestTwoProxmoxHostsBehindFreeBSD(t *testing.T) {
	full := inFull(t)
	g := newGuestCluster(t, serviceAddr)
	allow := g.onProxmoxHosts()
	g.script(g.router.Namespace, `nft 'table arp bsd { chain in { type filter hook input priority 0; @nh,64,8 & 1 == 1 drop; }; }'`)
	said := g.n1.sh(g.initCommand())
	testenv.Contains(t, said, "mac_mode: unicast", allowInvalid)
	testenv.Contains(t, g.n2.join(said), "only one node's clients", allowInvalid)
	if full { // the node that has failed tries again only after half a minute
		g.warns(allowInvalid)
	}
	allow()
	g.assertHealthyAndFailsOver()
}
