//go:build machines

package machines

import (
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
