package e2e

import (
	"testing"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// DNS servers that are told to listen on an interface take the virtual IP for one of its addresses.
func TestServersThatListenOnAnInterfaceServeTheVirtualIP(t *testing.T) {
	t.Parallel()
	const dnsmasq = "interface=eth1\nhost-record=nas.home.arpa,192.168.56.5\n"
	const unbound = "server:\n interface: eth1\n access-control: 10.0.0.0/8 allow\n local-data: \"nas.home.arpa. A 192.168.56.5\"\n"
	testenv.Tool(t, "dnsmasq")
	l := newEmptyLab(t, lab.Options{Nodes: 1})
	m := newMachine(t, l.Nodes[0])
	m.sh("earshot init 192.168.56.20 53")
	for _, more := range []string{"", "bind-dynamic", "bind-interfaces"} {
		m.sh(": >/etc/dnsmasq.conf")
		m.add("/etc/dnsmasq.conf", dnsmasq+more+"\n")
		m.serve(dnsmasqUnit, 53)
		allServed(t, "dnsmasq "+more, visitorsOf(l), resolves)
		m.stopServer()
	}
	t.Run("unbound", func(t *testing.T) {
		onlyInStories(t)
		testenv.Tool(t, "unbound")
		m := *m
		m.t = t
		defer m.killAll()
		m.sh(unboundPrepare)
		m.add("/etc/unbound/unbound.conf.d/test.conf", unbound)
		m.serve(unboundUnit, 53)
		allServed(t, "unbound", visitorsOf(l), resolves)
	})
}
