//go:build machines

package machines

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// setupFails runs a command that must fail.
func setupFails(t *testing.T, m *Machine, command string) string {
	t.Helper()
	out, err := m.Try(command)
	require.Error(t, err, "%s: %s succeeds:\n%s", m.Name, command, out)
	return out
}

// One code and the printed commands are enough, however often the join fails.
func TestJoiningBehindAFirewall(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2, Suite: Debian13})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	l.Each(func(m *Machine) {
		m.Run(map[*Machine]string{n1: "ufw --force enable", n2: "systemctl enable --now firewalld && firewall-cmd --state"}[m])
	})
	printed := n1.Run("earshot init " + VIP + " 80")
	join := JoinCommand(printed)
	n1.Run(setupHint(t, printed, "ufw blocks tcp/7440"))
	n1.Run(setupHint(t, printed, "ufw blocks tcp/80"))

	n2.Run(setupHint(t, setupFails(t, n2, join), "firewalld blocks tcp/7440 from "+n1.Addr))
	n2.Write("/etc/systemd/system/earshot.service.d/broken.conf", "[Service]\nExecStart=\nExecStart=sh -c 'exit 2'\n")
	n2.Run("systemctl daemon-reload")
	setupHas(t, setupFails(t, n2, join), "all changes are undone")
	n2.Run("rm -r /etc/systemd/system/earshot.service.d && systemctl daemon-reload")
	n2.Run(setupHint(t, n2.Run(join), "firewalld blocks tcp/80"))
	l.AwaitServed()

	l.Step("firewalld forgets", func(t *testing.T) {
		n2.Run("firewall-cmd --permanent --remove-port=80/tcp && firewall-cmd --remove-port=80/tcp && firewall-cmd --add-service=http")
		setupCure(t, n2, "firewalld allows tcp/80 only until")
	})
	l.Step("a profile, and a rule by source", func(t *testing.T) {
		n1.Run("ufw allow 'Nginx HTTP' && ufw allow from " + n2.Addr + " && ufw delete allow 7440/tcp")
		n1.Run("ufw delete allow 80/tcp")
		setupLacks(t, n1.Run("earshot check"), "blocks")
		n1.Run("ufw delete allow 'Nginx HTTP'")
		out := setupFails(t, n1, "earshot check")
		setupHas(t, out, "FAIL  service web: ufw blocks tcp/80")
		setupLacks(t, out, "blocks tcp/7440")
	})
}

func TestCheckReadsPlainFirewalls(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 1})
	m := l.Nodes[0]
	l.Form(Joined)
	l.Step("iptables", func(t *testing.T) {
		m.Run("iptables -A INPUT -i lo -j ACCEPT && iptables -P INPUT DROP")
		setupCure(t, m, "iptables blocks tcp/7440", "iptables blocks tcp/80")
		l.AwaitServed()
		m.Run("iptables -P INPUT ACCEPT && iptables -F")
	})
	l.Step("nftables", func(t *testing.T) {
		const rules = "table inet filter {\n chain input {\n  type filter hook input priority 0; policy drop;\n" +
			"  ct state vmap { established : accept, invalid : drop }\n  iif lo accept\n  tcp dport { 22, 7000-7999 } accept\n }\n}\n"
		m.Write("/etc/nftables.conf", rules)
		m.Run("systemctl enable --now nftables")
		m.Run(setupHint(t, setupFails(t, m, "earshot check"), "nftables blocks tcp/80, so"))
		l.AwaitServed()
		hint := setupHint(t, m.Run("earshot check"), "nftables blocks tcp/80 after the next boot")
		m.Write("/etc/nftables.conf", strings.Replace(rules, "iif lo accept", "iif lo accept; "+strings.Split(hint, "`")[1], 1))
		setupLacks(t, m.Run("earshot check"), "blocks")
	})
}
