package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
	"earshot/raftstore/transport"
)

// startCharon runs strongSwan with these connections. It does ESP itself, so the kernel needs no IPsec.
func (m *machine) startCharon(connections string) {
	m.t.Helper()
	m.add("/run/strongswan.conf", "charon {\n load = random nonce aes sha1 sha2 hmac kdf gmp kernel-libipsec kernel-netlink socket-default vici\n install_routes = no\n}\n")
	m.add("/run/swanctl.conf", "connections {\n"+connections+"}\nsecrets {\n ike {\n secret = only-for-this-test\n }\n}\n")
	c := m.command("STRONGSWAN_CONF=/run/strongswan.conf exec /usr/lib/ipsec/charon")
	c.Log = m.Path("server.log")
	var err error
	m.server, err = m.Namespace.Start(c)
	require.NoError(m.t, err)
	lab.Eventually(m.t, formLimit, "charon has its config", func() error {
		if output, code := m.try("STRONGSWAN_CONF=/run/strongswan.conf swanctl --load-all --file /run/swanctl.conf"); code != 0 {
			return errors.New(output)
		}
		return nil
	})
}

func tunnel(name, addresses, id, own, other string) string {
	return fmt.Sprintf("%s {\n%s\nproposals = aes128-sha256-modp2048\nmobike = no\nlocal {\nauth = psk\nid = %s\n}\nremote {\nauth = psk\n}\n"+
		"children {\n%[1]s {\nlocal_ts = %[4]s\nremote_ts = %[5]s\nesp_proposals = aes128-sha256\n}\n}\n}\n", name, addresses, id, own, other)
}

// IKE begins on port 500 and goes on with 4500, so both must reach one node.
func TestIPsecThroughAnImportedLVSConfig(t *testing.T) {
	longTest(t)
	for _, tool := range []string{"swanctl", "/usr/lib/ipsec/charon", "/usr/lib/ipsec/plugins/libstrongswan-kernel-libipsec.so"} {
		testenv.Tool(t, tool)
	}
	l := newEmptyLab(t, lab.Options{Nodes: 4})
	var servers []*machine
	real := ""
	for _, n := range l.Nodes[:3] {
		servers = append(servers, newMachine(t, n))
		real += fmt.Sprintf("real_server %s PORT {\n}\n", n.Port.Addr)
	}
	lvs := ""
	for _, port := range []string{"500", "4500"} {
		lvs += strings.ReplaceAll(fmt.Sprintf("virtual_server %s PORT {\nlb_algo sh\nlb_kind DR\nprotocol UDP\n%s}\n", serviceAddr, real), "PORT", port)
	}
	key := transport.GenerateKey().Text()
	for _, m := range servers {
		require.NoError(t, m.AddAddress("10.99.0.1/32"))
		m.startCharon(tunnel("in", "local_addrs = "+serviceAddr.String(), "server", "10.99.0.0/24", "10.98.0.0/24"))
		m.add("/run/keepalived.conf", lvs)
		m.sh("mkdir -p /etc/earshot; umask 077; echo " + key + " >/etc/earshot/key; earshot import /run/keepalived.conf >/etc/earshot/earshot.yaml")
		m.sh("sed -i s/eth0/eth1/ /etc/earshot/earshot.yaml") // the TODOs
		c := m.command("EARSHOT_NODE=" + m.Name + ` exec "$BIN" agent`)
		c.Log = m.Path("agent.log")
		_, err := m.Namespace.Start(c)
		require.NoError(t, err)
	}
	awaitShares(t, "all serve", servers...)

	const clients = 24
	client, connections := newMachine(t, l.Nodes[3]), ""
	for i := range clients {
		own := fmt.Sprint("192.168.56.", 150+i)
		require.NoError(t, client.AddAddress(own+"/24"))
		require.NoError(t, client.AddAddress(fmt.Sprintf("10.98.0.%d/32", i+1)))
		connections += tunnel(fmt.Sprint("c", i), fmt.Sprintf("local_addrs = %s\nremote_addrs = %s", own, serviceAddr), fmt.Sprint("client", i), fmt.Sprintf("10.98.0.%d/32", i+1), "10.99.0.0/24")
	}
	client.startCharon(connections)
	for i := range clients {
		client.sh(fmt.Sprintf("STRONGSWAN_CONF=/run/strongswan.conf swanctl --initiate --timeout 10 --child c%d", i))
	}
	tunnels := 0
	for _, m := range servers {
		here := strings.Count(m.sh("STRONGSWAN_CONF=/run/strongswan.conf swanctl --list-sas"), "INSTALLED")
		tunnels += here
		assert.NotZero(t, here, "%s has no tunnel", m.Name)
	}
	if tunnels != clients {
		t.Errorf("the nodes have %d tunnels of %d", tunnels, clients)
	}
}
