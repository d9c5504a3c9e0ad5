//go:build machines

package machines

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// Both firewalls drop IGMP queries by default, and the switch drops groups without a member.
func TestASnoopingSwitchBesideUfwAndFirewalld(t *testing.T) {
	t.Parallel()
	testenv.Tool(t, "nft") // for the switch
	l := Start(t, Options{Nodes: 2, Suite: Debian13})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	n1.Run("ufw --force enable && ufw allow 7440/tcp && ufw allow 80/tcp")
	n2.Run("systemctl enable --now firewalld && firewall-cmd --permanent --add-port=7440/tcp --add-port=80/tcp && firewall-cmd --reload")
	l.Each(func(m *Machine) {
		m.Write("/etc/nginx/conf.d/six.conf", "server { listen [::]:80; return 200 \"$hostname\\n\"; }\n")
		m.Run("systemctl reload nginx && ip address replace " + m.Port.IPv6.String() + "/64 dev " + Device + " nodad")
	})
	_, err := l.Wire.Service.SnoopByMAC(t.Context(), true, n1.Port, n2.Port)
	require.NoError(t, err)
	l.Form(Joined)
	six := netip.MustParseAddrPort("[fd00:38::20]:80")
	n1.Run("earshot service add " + six.Addr().String() + " 80 --name six --yes")
	l.AwaitShares(n1, n2)

	clients := l.Load(Traffic{Open: true})
	l.Lasts(4 * lab.Membership)
	seen := clients.Stop()
	assert.True(t, seen.Unnoticed(), "%v", seen)
	assert.NoError(t, seen.ServedBy(n1, n2))
	host := l.Wire.Clients[0]
	run, err := load.Start(host.Namespace, load.Plan{Kind: load.HTTP, Target: six, Sources: []netip.Addr{host.Port.IPv6}, Count: 20, Rate: rate, Timeout: timeout})
	require.NoError(t, err)
	records, err := run.Wait()
	require.NoError(t, err)
	assert.Empty(t, records.Failed())
	s, err := n2.Status()
	require.NoError(t, err)
	assert.Empty(t, s.Warnings)
	for _, v := range s.Services {
		assert.Equal(t, "multicast", v.MACMode, v.Name)
	}
}
