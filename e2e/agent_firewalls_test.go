package e2e

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// A firewall is another program that writes rules into a node's kernel.
type firewall struct {
	name    string
	program string
	steps   []string // for a shell
	repairs bool     // it removes our rules, and the agent has to write them again
	long    bool     // its own reload takes long, above all on a busy machine
}

// The cluster's port and the service's are open in all firewalls.
func firewalls() []firewall {
	list := []firewall{
		{name: "Docker", program: "iptables-nft", steps: []string{
			"iptables-nft-restore --noflush < testdata/docker.rules",
			"iptables-nft -t nat -F; iptables-nft -F; iptables-nft -P FORWARD ACCEPT",
		}},
		{name: "bans in sets, as of fail2ban", program: "nft", steps: []string{
			"nft add table inet f2b-table",
			"nft 'add set inet f2b-table addr-set-sshd { type ipv4_addr; }'",
			"nft 'add chain inet f2b-table f2b-chain { type filter hook input priority -1; }'",
			"nft 'add rule inet f2b-table f2b-chain tcp dport 22 ip saddr @addr-set-sshd reject'",
			"for i in $(seq 20); do nft add element inet f2b-table addr-set-sshd { 203.0.113.$i } || exit 1; done",
			"nft list set inet f2b-table addr-set-sshd | grep -q 203.0.113.20",
			"nft delete table inet f2b-table",
		}},
		{name: "firewalld", program: "firewalld", long: true, steps: []string{
			// All namespaces share /run. Programs of other tests would find this bus, and lose it when this test ends.
			"mkdir -p /run/dbus && mount -t tmpfs bus /run/dbus && dbus-daemon --config-file=testdata/dbus.conf --fork --nopidfile",
			"firewall-offline-cmd --add-port=80/tcp --add-port=7440/tcp",
			"firewalld --nopid; until firewall-cmd --state; do sleep 0.1; done",
			"firewall-cmd --reload",
			"firewall-cmd --complete-reload",
		}},
		{name: "ufw", program: "ufw", steps: []string{
			"ufw allow 80/tcp; ufw allow 7440/tcp", "ufw --force enable", "ufw reload", "ufw disable",
		}},
		{name: "a firewall in a file", program: "nft", repairs: true, steps: []string{
			"nft add table inet mine",
			"(echo flush ruleset; nft list table inet mine) > /etc/nftables.conf",
			"nft -f /etc/nftables.conf",
		}},
		{name: "nft flush ruleset", program: "nft", repairs: true, steps: []string{"nft flush ruleset"}},
	}
	for _, kind := range []string{"nft", "legacy"} {
		var steps []string
		for _, ip := range []string{"iptables-", "ip6tables-"} {
			tool := ip + kind
			steps = append(steps,
				tool+" -A INPUT -p tcp --dport 25 -j DROP",
				tool+" -t mangle -A PREROUTING -p tcp --dport 80 -j MARK --set-mark 7",
				tool+"-save > /run/rules", tool+"-restore < /run/rules",
				tool+" -F; "+tool+" -t mangle -F", tool+"-restore < /run/rules")
		}
		list = append(list, firewall{name: "iptables-" + kind, program: "iptables-" + kind, steps: steps})
	}
	return list
}

// Other programs load, reload and remove their firewalls on a node under load. No connection
// breaks, and no request is answered twice. Who removes our rules is named in the log.
func TestFirewallsOfOthers(t *testing.T) {
	if inFull(t) {
		takePlaces(t, heavyLab)
	}
	// ufw drops everything until its rules are loaded, for seconds on a busy machine.
	l := newLab(t, lab.Options{Nodes: 3, Lease: 5 * time.Second, Services: map[string]lab.Service{"web": web("sourceip-sourceport", "tcp/80")}})
	n := l.Node("n2")
	// So does firewalld. The node's clients really fail meanwhile, and it would give them up for 30 s (rule H3).
	n.Config.WatchHandshakes = false
	startAgents(t, l)
	require.NoError(t, n.OwnFolders())
	for _, other := range firewalls() {
		t.Run(other.name, func(t *testing.T) {
			if other.long {
				onlyInStories(t)
			}
			testenv.Tool(t, other.program)
			logged, w := len(n.Log()), watch(t, l)
			clients := newConnections(l)
			if !other.repairs { // the firewall itself drops SYNs while it loads, and their clients compete with it for CPU time
				clients.Timeout, clients.Elastic = 20*time.Second, true
			}
			news, open := generate(t, l, clients), generate(t, l, openConnections(l))
			for _, step := range other.steps {
				require.NoError(t, news.AwaitMore(50, moveLimit))
				// If other tests starve it, that outlasts the lease.
				shell(t, n, "echo -10 >/proc/self/autogroup; "+step)
			}
			require.NoError(t, news.AwaitMore(50, moveLimit))
			whole(t, l, moveLimit)
			noFailure(t, "new connections", finish(t, "new connections", news))
			noFailure(t, "open connections", finish(t, "open connections", open))
			answeredOnce(t, w, load.TCP)
			if !other.repairs {
				if log := n.Log()[logged:]; strings.Contains(log, "changed by another program") {
					t.Errorf("others' rules are taken for damage to ours:\n%s", log)
				}
				return
			}
			lab.Eventually(t, moveLimit, "the log names who removed the rules", func() error {
				if log := n.Log()[logged:]; !strings.Contains(log, "by=nft") || !strings.Contains(log, rulesRepaired) {
					return errors.New("not yet")
				}
				return nil
			})
		})
	}
}

// shell runs a command on a node.
func shell(t *testing.T, n *lab.Node, command string) {
	t.Helper()
	shellBy(t, n.Namespace.Run, command)
}

// shellBy runs a command on any host or switch.
func shellBy(t *testing.T, run func(context.Context, lab.Command) (lab.Result, error), command string) {
	t.Helper()
	env := []string{"PATH=" + os.Getenv("PATH") + ":/usr/sbin:/sbin"}
	r, err := run(t.Context(), lab.Command{Path: "/bin/sh", Args: []string{"-c", command}, Env: env})
	if err != nil || r.Code != 0 {
		t.Fatalf("%s: %v, status %d\n%s%s", command, err, r.Code, r.Stdout, r.Stderr)
	}
}
