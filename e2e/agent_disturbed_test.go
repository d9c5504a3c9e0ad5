package e2e

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// disturbance is a change that another program makes in a node's kernel.
type disturbance struct {
	name string
	do   func(t *testing.T, l *lab.Lab, n *lab.Node) error
	logs string // the agent must log this once
}

const (
	rulesRepaired = "rules changed by another program: repaired"
	repaired      = "changed by another program: repaired"
)

func disturbances() []disturbance {
	return []disturbance{
		{"nft flush ruleset", func(_ *testing.T, _ *lab.Lab, n *lab.Node) error { return n.FlushRuleset() }, rulesRepaired},
		{"address removed", func(_ *testing.T, _ *lab.Lab, n *lab.Node) error { return n.RemoveAddress(serviceAddr) }, repaired},
		{"IPv6 address removed", func(_ *testing.T, _ *lab.Lab, n *lab.Node) error { return n.RemoveAddress(sixthAddr) }, repaired},
		{"MAC membership removed", func(t *testing.T, _ *lab.Lab, n *lab.Node) error {
			mac, err := net.ParseMAC(ask(t, n).service("four").MAC)
			if err != nil {
				return err
			}
			return n.LeaveMAC(mac)
		}, repaired},
		{"arp_announce changed", func(_ *testing.T, _ *lab.Lab, n *lab.Node) error {
			return n.Sysctl("net/ipv4/conf/eth1/arp_announce", "0")
		}, repaired},
		{"interface down and up", func(t *testing.T, l *lab.Lab, n *lab.Node) error {
			if err := l.SetLink(n, false); err != nil {
				return err
			}
			owns(t, n, false)
			return l.SetLink(n, true)
		}, "can serve again"},
		{"interface deleted and made anew", func(_ *testing.T, l *lab.Lab, n *lab.Node) error { return l.RemakeLink(n) }, repaired},
	}
}

// owns waits until the node has buckets of the service, or none.
func owns(t *testing.T, n *lab.Node, wanted bool) {
	t.Helper()
	lab.Eventually(t, moveLimit, fmt.Sprintf("%s owns a share: %v", n.Name, wanted), func() error {
		s, err := statusOf(n)
		if err == nil && (s.service("four").owned(n.Name) > 0) != wanted {
			err = errShare
		}
		return err
	})
}

// The agent repairs all changes that others make in a node's kernel under load, and logs each once
// (I6). Afterwards each client is answered.
func TestAgentRepairsForeignKernelChanges(t *testing.T) {
	t.Parallel()
	four, six := web("sourceip-sourceport", "tcp/80"), web("sourceip-sourceport", "tcp/80")
	six.Address = sixthAddr.String() + "/64"
	l := newLab(t, lab.Options{Nodes: 3, Apart: true, Services: map[string]lab.Service{"four": four, "six": six}})
	for _, n := range l.Nodes {
		n.Config.Mature = "1s" // the node gets a probation twice
	}
	require.NoError(t, l.StartAll())
	whole(t, l, formLimit)
	n := l.Node("n2")
	for _, d := range disturbances() {
		t.Run(d.name, func(t *testing.T) {
			news := generate(t, l, newConnections(l))
			require.NoError(t, news.Await(100, moveLimit))
			before, logged := lastingLines(t, n), len(n.DebugLog())
			require.NoError(t, d.do(t, l, n))
			done := time.Now()
			lab.Eventually(t, moveLimit, "repair", func() error {
				if lost := missing(before, lastingLines(t, n)); len(lost) > 0 {
					return fmt.Errorf("missing: %s", strings.Join(lost, "; "))
				}
				return nil
			})
			t.Logf("repaired %v after it was done", time.Since(done).Round(time.Millisecond))
			owns(t, n, true)
			whole(t, l, moveLimit)
			records, err := news.Stop()
			require.NoError(t, err)
			t.Logf("meanwhile: %v", records.Summary())
			allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
			loggedOnce(t, n.DebugLog()[logged:], d.logs)
		})
	}
}

// lastingLines returns the lines of a snapshot that must come back. It leaves out the map, the
// lease, and lines with the number of an interface, because these change. The address of an IPv6
// group does not come back after its interface was down, but the node stays in the group.
func lastingLines(t *testing.T, n *lab.Node) []string {
	t.Helper()
	return slices.DeleteFunc(strings.Split(snapshot(t, n), "\n"), func(line string) bool {
		ours := strings.HasPrefix(line, "element inet earshot shared") || strings.HasPrefix(line, "element inet earshot former")
		return strings.HasPrefix(line, "element ") && !ours || strings.HasPrefix(line, "fdb ") || strings.HasPrefix(line, "route ") || strings.Contains(line, " ff15:")
	})
}

// missing returns the lines of before that are not in after.
func missing(before, after []string) []string {
	return slices.DeleteFunc(slices.Clone(before), func(line string) bool { return slices.Contains(after, line) })
}

// loggedOnce demands that the log has the message, and no message twice.
func loggedOnce(t *testing.T, log, message string) {
	t.Helper()
	times := map[string]int{}
	for line := range strings.Lines(log) {
		if _, what, ok := strings.Cut(line, "msg="); ok {
			times[strings.TrimSpace(what)]++
		}
	}
	told := 0
	for what, n := range times {
		if strings.Contains(what, message) {
			told++
		}
		if strings.Contains(what, repaired) && n > 1 {
			t.Errorf("logged %d times: %s", n, what)
		}
	}
	assert.NotZero(t, told, "no %q in the log:\n%s", message, log)
}

// Rules like those of firewalld and Docker are added and removed while Earshot runs. No request
// fails, none is answered twice, and nobody's rules change (I6).
func TestOtherRulesetsBesideOurs(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip-sourceport", "tcp/80")}})
	n := l.Node("n2")
	before, logged := lastingLines(t, n), len(n.DebugLog())
	w := watch(t, l)
	news, old := generate(t, l, newConnections(l)), generate(t, l, openConnections(l))
	for _, add := range []func() error{
		func() error { return n.Firewall(webPort, 7440) },
		func() error { return n.Containers(8088) },
	} {
		require.NoError(t, add())
		beside := lastingLines(t, n)
		require.NoError(t, news.AwaitMore(200, moveLimit))
		if lost := missing(before, beside); len(lost) > 0 {
			t.Errorf("of ours is missing: %s", strings.Join(lost, "; "))
		}
		if lost := missing(beside, lastingLines(t, n)); len(lost) > 0 {
			t.Errorf("rules of other programs are missing: %s", strings.Join(lost, "; "))
		}
	}
	require.NoError(t, news.AwaitMore(200, moveLimit))
	noFailure(t, "new connections", finish(t, "new connections", news))
	noFailure(t, "held connections", finish(t, "held connections", old))
	answeredOnce(t, w, load.TCP)
	if log := n.DebugLog()[logged:]; strings.Contains(log, "repaired") {
		t.Errorf("others' rules are taken for damage to ours:\n%s", log)
	}
	if lost := missing(before, lastingLines(t, n)); len(lost) > 0 {
		t.Errorf("of ours is missing: %s", strings.Join(lost, "; "))
	}
}

// One node after another loads a firewall with a list of countries. No rule can be changed meanwhile, for
// longer than a lease. But the leases do not depend on that, and no connection breaks.
func TestLargeFirewallsOnAllNodes(t *testing.T) {
	aloneTest(t)
	l := newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip-sourceport", "tcp/80")}})
	w := watch(t, l)
	news, old := generate(t, l, newConnections(l)), generate(t, l, openConnections(l))
	for range 3 {
		for _, n := range l.Nodes {
			require.NoError(t, n.LargeFirewall(60_000))
		}
	}
	require.NoError(t, news.AwaitMore(200, moveLimit))
	noFailure(t, "new connections", finish(t, "new connections", news))
	noFailure(t, "held connections", finish(t, "held connections", old))
	answeredOnce(t, w, load.TCP)
}
