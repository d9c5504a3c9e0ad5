package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

const addressPair = "allowed address pair"

// ownAddressesOnly is a port on which nobody has allowed the virtual IPs.
var ownAddressesOnly = strings.NewReplacer(", VIP4", "", ", VIP6", "").Replace(portSecurity)

func withBothVIPs(t *testing.T, story func(*testing.T, *guestCluster)) {
	t.Helper()
	for name, vip := range map[string]netip.Addr{"v4": serviceAddr, "v6": sixthAddr} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			story(t, newGuestCluster(t, vip))
		})
	}
}

// initUDP makes a service that no test handshake can judge.
func (g *guestCluster) initUDP(keys string) string {
	g.t.Helper()
	return g.n1.sh(fmt.Sprintf("earshot init %s udp/7000 %s", g.vip, keys))
}

const oneSurvivor = "active=one role_by=earshot quorum_loss=survive"

func (g *guestCluster) assertCheckFails(texts ...string) {
	g.t.Helper()
	for _, m := range g.both() {
		said, code := m.try("earshot check")
		testenv.Contains(g.t, said, texts...)
		assert.NotZero(g.t, code, "the check passes on %s:\n%s", m.Name, said)
	}
}

// statusSays waits for a text in the status. No client comes meanwhile.
func (g *guestCluster) statusSays(text string) {
	g.t.Helper()
	took := lab.Eventually(g.t, 2*formLimit, "the status says "+text, func() error {
		said, _ := g.n1.try("earshot status")
		if !strings.Contains(strings.Join(strings.Fields(said), " "), text) {
			return fmt.Errorf("it says:\n%s", said)
		}
		return nil
	})
	g.t.Logf("the status says it after %v", took)
}

func (g *guestCluster) missesAddressPair(allow func()) {
	g.t.Helper()
	attracted := (&ovn{guestCluster: g}).countBindingFrames(g.n2)
	ignored := "answers n1, but not " + g.vip.String()
	said := g.initUDP(oneSurvivor)
	testenv.Contains(g.t, said, ignored, addressPair)
	g.statusSays(addressPair)
	g.statusSays("OUTAGE")
	testenv.Contains(g.t, g.n2.join(said), ignored, addressPair)
	g.assertCheckFails(ignored, addressPair)
	allow()
	allHealthy(g.t, 1, g.Nodes...)
	testenv.NotContains(g.t, g.n2.sh("earshot check"), ignored)
	if frames := attracted(); frames != "0" {
		g.t.Errorf("%s frames of the standby attract the address", frames)
	}
}

func TestTheActiveNodeFindsAFilteredAddressH7(t *testing.T) {
	longTest(t)
	withBothVIPs(t, func(t *testing.T, g *guestCluster) {
		g.filterPorts(ownAddressesOnly)
		g.missesAddressPair(func() { runAtBridge(t, g.Lab, "nft", "delete table bridge ports") })
	})
}

func TestOVNWithOneActiveNodeAndNoAddressPair(t *testing.T) {
	inBothFamilies(t, func(_ *testing.T, o *ovn) {
		o.portSecurity("")
		o.missesAddressPair(o.allowAddressPair)
	})
}

func TestOVNStatusNamesTheAddressPair(t *testing.T) {
	longTest(t)
	o := newOVN(t, serviceAddr)
	o.portSecurity("")
	o.n1.sh(o.initCommand())
	o.warns("the replies do not reach it: allow " + o.vip.String())
	o.warns(addressPair)
}

func TestAnOddGatewayIsNoAddressFilter(t *testing.T) {
	longTest(t)
	const noPings = `nft 'table ip f { chain in { type filter hook prerouting priority 0; icmp type echo-request drop; }; }';`
	const noARP = `nft 'table arp f { chain in { type filter hook input priority 0; arp saddr ip VIP drop; }; }'; ip route add VIP via NODE;`
	for name, c := range map[string]struct {
		vip    netip.Addr
		router string
	}{
		"no pings": {serviceAddr, noPings},
		"routed":   {serviceAddr, noARP},
		"floating": {netip.MustParseAddr("203.0.113.10"), noPings + noARP},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newGuestCluster(t, c.vip)
			g.script(g.router.Namespace, strings.NewReplacer("VIP", c.vip.String(), "NODE", g.n1.Port.Addr.String()).Replace(c.router))
			said := g.n1.sh(g.initCommand() + " --interface eth1 " + oneSurvivor)
			testenv.NotContains(t, said+g.n1.sh("earshot check"), addressPair)
			g.served("by n1")
		})
	}
}

func TestAGatewayThatHoldsTheAddressIsNoProxy(t *testing.T) {
	full := inFull(t)
	g := newGuestCluster(t, serviceAddr)
	g.filterPorts(ipFilter)
	g.script(g.router.Namespace, fmt.Sprintf("ip addr add %s/24 dev eth1", g.vip))
	holder := "the host with MAC " + g.router.Port.MAC.String()
	said, code := g.n1.try(g.initCommand())
	require.NotZero(t, code, "init takes the gateway's address:\n%s", said)
	testenv.Contains(t, said, holder)
	if !full {
		return
	}
	g.script(g.router.Namespace, "nft 'table ip mute { chain in { type filter hook prerouting priority 0; icmp type echo-request drop; }; }'")
	said = g.n1.sh(g.initCommand() + " " + oneSurvivor)
	testenv.Contains(t, said, "the gateway answers for "+g.vip.String())
	testenv.NotContains(t, said, "no other machine has it")
	g.script(g.router.Namespace, "nft delete table ip mute")
	said, _ = g.n1.try("earshot check")
	testenv.Contains(t, said, holder)
	g.statusSays(g.router.Port.MAC.String())
}

func TestAPeerStandsInForTheGateway(t *testing.T) {
	longTest(t)
	withBothVIPs(t, func(t *testing.T, g *guestCluster) {
		for _, m := range g.both() {
			m.sh("ip route del default; ip -6 route del default")
		}
		g.filterPorts(portSecurity)
		testenv.Contains(t, g.n2.join(g.initUDP("")), "does not carry the cluster MAC")
		g.assertCheckFails("switch ports drop")
		runAtBridge(t, g.Lab, "nft", "delete table bridge ports")
		g.filterPorts(ipFilter)
		allHealthy(t, 1, g.Nodes...)
		testenv.NotContains(t, g.n1.sh("earshot check"), "switch ports drop")
	})
}
