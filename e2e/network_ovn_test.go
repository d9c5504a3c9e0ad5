package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// ovn is a chassis with the userspace datapath, which needs no kernel module. Its logical router is the nodes' gateway.
// The lab's router is behind that, with the clients.
type ovn struct {
	*guestCluster
	host *lab.Namespace
	dir  string
	env  []string
}

func newOVN(t *testing.T, vip netip.Addr) *ovn {
	t.Helper()
	for _, tool := range []string{"ovn-northd", "ovn-controller", "ethtool"} {
		testenv.Tool(t, tool)
	}
	o := &ovn{guestCluster: newGuestCluster(t, vip)}
	o.dir = o.n1.Path("ovn")
	require.NoError(o.t, os.Mkdir(o.dir, 0o755))
	for _, name := range []string{"OVS_RUNDIR", "OVS_LOGDIR", "OVS_SYSCONFDIR", "OVN_RUNDIR", "OVN_LOGDIR", "OVN_SYSCONFDIR"} {
		o.env = append(o.env, name+"="+o.dir)
	}
	o.host = o.newHost("chassis", o.n1.Port, o.n2.Port, o.router.Port)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of OVN:\n%s", o.n1.read(o.dir+"/log"))
		}
	})
	o.start()
	o.connect()
	o.awaitGateway()
	return o
}

func (o *ovn) sh(format string, args ...any) string {
	o.t.Helper()
	return o.script(o.host, "cd $OVS_RUNDIR\n"+fmt.Sprintf(format, args...), o.env...)
}

// change waits until the chassis has applied a command of ovn-nbctl.
func (o *ovn) change(format string, args ...any) {
	o.t.Helper()
	o.sh("ovn-nbctl --timeout=60 --wait=hv "+format, args...)
}

// daemon starts a program that ends with the namespace. It has the agents' priority, or a busy machine would stop the network.
func (o *ovn) daemon(line string) {
	o.t.Helper()
	_, err := o.host.Start(lab.Command{
		Path: "sh", Args: []string{"-ec", "cd $OVS_RUNDIR; PATH=$PATH:/usr/sbin; exec nice -n -20 " + line + " -vsyslog:off"}, Env: o.env, Log: o.dir + "/log",
	})
	require.NoError(o.t, err)
}

func (o *ovn) start() {
	o.t.Helper()
	for name, schema := range map[string]string{"db": "openvswitch/vswitch", "ovnnb_db": "ovn/ovn-nb", "ovnsb_db": "ovn/ovn-sb"} {
		o.sh("ovsdb-tool create %s /usr/share/%s.ovsschema", name, schema)
		o.daemon(fmt.Sprintf("ovsdb-server ./%[1]s --remote=punix:%[1]s.sock", name))
		lab.Eventually(o.t, formLimit, name+" listens", func() error {
			_, err := os.Stat(o.dir + "/" + name + ".sock")
			return err
		})
	}
	o.sh(`ovn-nbctl init; ovn-sbctl init; ovs-vsctl --no-wait init
		ovs-vsctl --no-wait set open . external_ids:ovn-remote=unix:$PWD/ovnsb_db.sock external_ids:system-id=chassis \
			external_ids:ovn-encap-type=geneve external_ids:ovn-encap-ip=127.0.0.1 external_ids:ovn-bridge-datapath-type=netdev`)
	o.daemon("ovs-vswitchd --disable-system --pidfile")
	o.sh("ovs-vsctl --timeout=60 add-br br-int -- set bridge br-int datapath_type=netdev fail_mode=secure")
	o.daemon("ovn-northd")
	o.daemon("ovn-controller")
}

func (o *ovn) connect() {
	o.t.Helper()
	gateway := o.router.Port
	o.change("lr-add r -- set logical_router r options:always_learn_from_arp_request=false")
	o.addSwitch("inner", fmt.Sprintf("fa:16:3e:00:00:01 %s/24 %s/64", gateway.Addr, gateway.IPv6))
	o.addSwitch("outer", "fa:16:3e:00:00:02 10.78.0.1/24 fd00:78::1/64")
	o.change("lr-route-add r 0.0.0.0/0 10.78.0.2 -- lr-route-add r ::/0 fd00:78::2")
	o.script(o.router.Namespace, `ip addr flush dev eth1 scope global
		ip addr add 10.78.0.2/24 dev eth1; ip route add default via 10.78.0.1
		ip addr add fd00:78::2/64 dev eth1; ip route add default via fd00:78::1`)
	o.plug("outer", o.router.Namespace, gateway, gateway.MAC.String()+" 10.78.0.2 fd00:78::2")
	for _, n := range o.Nodes {
		o.plug("inner", n.Namespace, n.Port, addressesOfPort(n.Port))
	}
}

func addressesOfPort(p *lab.Port) string { return fmt.Sprintf("%s %s %s", p.MAC, p.Addr, p.IPv6) }

func (o *ovn) addSwitch(name, router string) {
	o.t.Helper()
	o.change(`ls-add %[1]s -- lrp-add r r-%[1]s %[2]s -- lsp-add %[1]s %[1]s-r \
		-- set logical_switch_port %[1]s-r type=router addresses=router options:router-port=r-%[1]s`, name, router)
}

func (o *ovn) plug(into string, guest *lab.Namespace, p *lab.Port, addresses string) {
	o.t.Helper()
	o.script(guest, "ethtool -K eth1 tx off") // the userspace datapath completes no checksum
	o.sh("ovs-vsctl add-port br-int %[1]s -- set interface %[1]s external_ids:iface-id=%[2]s", p.SwitchPort(), guest.Name)
	o.change("lsp-add %s %[2]s -- lsp-set-addresses %[2]s '%[3]s'", into, guest.Name, addresses)
}

// securityGroup allows what the manual asks for.
func (o *ovn) securityGroup() {
	o.t.Helper()
	o.change(`pg-add g n1 n2 -- acl-add g from-lport 2 'inport == @g && ip' allow-related -- acl-add g to-lport 1 'outport == @g && ip' drop \
		-- acl-add g to-lport 2 'outport == @g && ip && tcp.dst == {80,7440}' allow-related \
		-- acl-add g to-lport 2 'outport == @g && ip && ip.proto == {1,58,253}' allow-related`)
}

func (o *ovn) portSecurity(pair string) {
	o.t.Helper()
	for _, n := range o.Nodes {
		o.change("lsp-set-port-security %s '%s %s'", n.Name, addressesOfPort(n.Port), pair)
	}
}

// allowAddressPair does what Neutron does for an address that has a port of its own.
func (o *ovn) allowAddressPair() {
	o.t.Helper()
	o.portSecurity(o.vip.String())
	o.change(`lsp-add inner vip -- lsp-set-addresses vip 'fa:16:3e:00:00:50 %[1]s' -- lsp-set-type vip virtual \
		-- lsp-set-options vip virtual-ip=%[1]s virtual-parents=n1,n2`, o.vip)
}

// countBindingFrames counts a node's frames for which OVN binds the virtual port to it.
func (o *ovn) countBindingFrames(m *machine) (count func() string) {
	o.t.Helper()
	rule := fmt.Sprintf("arp saddr ip %s counter", o.vip)
	if o.vip.Is6() {
		rule = fmt.Sprintf("icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } icmpv6 type . ip6 daddr != { nd-neighbor-solicit . ff02::1 } @th,64,128 %#x counter", o.vip.AsSlice())
	}
	m.sh("nft 'table netdev binding { chain out { type filter hook egress device eth1 priority 1000; " + rule + "; }; }'")
	return func() string {
		_, counted, _ := strings.Cut(m.sh("nft list table netdev binding"), "packets ")
		return strings.Fields(counted)[0]
	}
}

func inBothFamilies(t *testing.T, test func(*testing.T, *ovn)) {
	t.Helper()
	longTest(t)
	for name, vip := range map[string]netip.Addr{"v4": serviceAddr, "v6": sixthAddr} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newOVN(t, vip))
		})
	}
}

func TestOVNPlain(t *testing.T) {
	inBothFamilies(t, func(t *testing.T, o *ovn) {
		said := o.n1.sh(o.initCommand())
		testenv.NotContains(t, said+o.n2.join(said), "active=one", "mac_mode=")
		o.assertHealthyAndFailsOver()
	})
}

func TestOVNWithStatefulACLs(t *testing.T) {
	inBothFamilies(t, func(_ *testing.T, o *ovn) {
		o.securityGroup()
		o.runAdvisedCommand(o.n2.join(o.n1.sh(o.initCommand())))
		o.assertHealthyAndFailsOver()
	})
}

func TestOVNWithoutAnAddressPair(t *testing.T) {
	inBothFamilies(t, func(t *testing.T, o *ovn) {
		o.portSecurity("")
		said := o.n1.sh(o.initCommand())
		testenv.Contains(t, said, "allowed address pair")
		o.allowAddressPair()
		o.runAdvisedCommand(o.n2.join(said))
		o.assertHealthyAndFailsOver()
	})
}

func TestOVNAsInOpenStack(t *testing.T) {
	inBothFamilies(t, func(_ *testing.T, o *ovn) {
		o.securityGroup()
		o.allowAddressPair()
		o.refusesAddressInUse()
		o.runAdvisedCommand(o.n2.join(o.n1.sh(o.initCommand())))
		o.assertHealthyAndFailsOver()
	})
}

func TestOVNGivesAStandbyNothing(t *testing.T) {
	inBothFamilies(t, func(t *testing.T, o *ovn) {
		o.allowAddressPair()
		said := o.n1.sh(o.initCommand() + " active=one quorum_loss=survive")
		count := o.countBindingFrames(o.n2)
		refused, _ := o.n2.try(o.initCommand())
		testenv.Contains(t, refused, "another cluster serves")
		o.n2.join(said)
		o.healthy()
		// The requests outlast a round of probes, and the kernel's checks of its neighbours.
		plan := o.plan()
		plan.Count, plan.Rate, plan.Timeout = 900, 20, 0
		run, err := load.Start(o.router.Far, plan)
		require.NoError(o.t, err)
		o.n2.sh("earshot check")
		o.n1.sh("earshot check")
		records, err := run.Wait()
		require.NoError(o.t, err)
		noFailure(t, "routed clients", records)
		if frames := count(); frames != "0" {
			t.Errorf("%s frames of the standby attract the address", frames)
		}
		require.NoError(o.t, o.n2.ForgetNeighbours())
		local, err := o.n2.Dial(t.Context(), "tcp", plan.Target.String())
		require.NoError(o.t, err)
		defer local.Close()
		o.served("after a program on the standby has connected")
	})
}
