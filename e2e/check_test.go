package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sync/errgroup"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
)

// snoopLimit is the time limit until a snooping bridge with a querier stops sending multicast
// frames to all ports. That is 10 s after its first query.
const snoopLimit = time.Minute

// checkReport is the output of `earshot check --json`.
type checkReport struct {
	Agent    bool
	Findings []finding
}

type finding struct{ Severity, Node, Service, What, Mend, Note string }

// runCheck runs `earshot check --json` on a node. It returns the result and the exit status.
func runCheck(t *testing.T, n *lab.Node) (checkReport, int) {
	t.Helper()
	r, err := n.Run("check", "--json", "--config", n.ConfigFile())
	require.NoError(t, err)
	var c checkReport
	if err := json.Unmarshal([]byte(r.Stdout), &c); err != nil {
		t.Fatalf("exit status %d, %v: %s%s", r.Code, err, r.Stdout, r.Stderr)
	}
	return c, r.Code
}

// complaints returns the warnings and failures of the check.
func (c checkReport) complaints() []finding {
	return slices.DeleteFunc(slices.Clone(c.Findings), func(f finding) bool { return f.Severity != "warn" && f.Severity != "fail" })
}

// failures returns the findings with which the service cannot work.
func (c checkReport) failures() (failed []finding) {
	for _, f := range c.Findings {
		if f.Severity == "fail" {
			failed = append(failed, f)
		}
	}
	return failed
}

// says reports whether a finding of this severity contains the words.
func (c checkReport) says(severity, words string) bool {
	return slices.ContainsFunc(c.Findings, func(f finding) bool {
		return f.Severity == severity && strings.Contains(f.What, words)
	})
}

// awaitCheckPasses waits until `earshot check` finds that frames reach every node, and no failure.
func awaitCheckPasses(t *testing.T, n *lab.Node) checkReport {
	t.Helper()
	var last checkReport
	lab.Eventually(t, snoopLimit, "the doctor is content", func() error {
		c, code := runCheck(t, n)
		if last = c; code != 0 || len(c.failures()) > 0 || !c.says("ok", "reach every node (n1, n2, n3)") {
			return fmt.Errorf("exit status %d: %+v", code, c.Findings)
		}
		return nil
	})
	return last
}

// snooped is a cluster on a snooping bridge with a querier. No frame from clients reaches the
// nodes, and `earshot check` reports it.
func snooped(t *testing.T) (l *lab.Lab, failed []finding) {
	l = clusterWithoutFallback(t, lab.Options{Nodes: 3, Snooping: true, Services: webAndEcho(string(hashmode.SourceIP))})
	lab.Eventually(t, snoopLimit, "the doctor finds that the nodes do not hear", func() error {
		c, code := runCheck(t, l.Nodes[0])
		if failed = c.failures(); code != 1 || len(failed) == 0 || !c.Agent {
			return fmt.Errorf("exit status %d: %+v", code, c.Findings)
		}
		if !c.says("ok", "there is a multicast querier") {
			return fmt.Errorf("no querier was found: %+v", c.Findings)
		}
		return nil
	})
	return l, failed
}

// runAtBridge runs a command in the namespace of the bridge.
func runAtBridge(t *testing.T, l *lab.Lab, words ...string) {
	t.Helper()
	path := testenv.Tool(t, words[0])
	r, err := l.Service.Run(context.Background(), lab.Command{Path: path, Args: words[1:]})
	if err != nil || r.Code != 0 {
		t.Fatalf("%s: %v, %s", words, err, r.Stderr)
	}
}

// `earshot check` names a setting of the snooping bridge. After its command was run, the check
// passes and clients are answered.
func TestCheckNamesTheBridgeThatSnoops(t *testing.T) {
	longTest(t)
	l, failed := snooped(t)
	for _, f := range failed {
		t.Logf("%s: %s\n  mend: %s (%s)", f.Node, f.What, f.Mend, f.Note)
		if !strings.HasPrefix(f.Mend, "ip link set dev BRIDGE ") || !strings.Contains(f.What, "multicast snooping") {
			t.Fatalf("the check does not name the setting: %+v", f)
		}
	}
	runAtBridge(t, l, strings.Fields(strings.ReplaceAll(failed[0].Mend, "BRIDGE", l.Service.Name))...)
	awaitCheckPasses(t, l.Nodes[0])
	allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
}

// The other suggested command also helps: it marks the nodes' ports as leading to a router.
func TestChecksOtherCommandMendsSnoopingToo(t *testing.T) {
	longTest(t)
	l, _ := snooped(t)
	for _, n := range l.Nodes {
		runAtBridge(t, l, "bridge", "link", "set", "dev", n.Port.SwitchPort(), "mcast_router", "2")
	}
	awaitCheckPasses(t, l.Nodes[0])
	allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
}

// With a stealth MAC, snooping does no harm, and the check reports none.
func TestCheckIsContentWithAStealthMAC(t *testing.T) {
	t.Parallel()
	stealthy := web(string(hashmode.SourceIP), "tcp/80")
	stealthy.MACMode = "stealth"
	l := newCluster(t, lab.Options{Nodes: 3, Snooping: true, Services: map[string]lab.Service{"web": stealthy}})
	for _, n := range l.Nodes {
		awaitCheckPasses(t, n)
	}
}

// Several checks at once share the agent with a move. `make race` runs this with an agent that was
// built with -race.
func TestChecksAtOnce(t *testing.T) {
	testenv.Race(t)
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 2, Lease: 3 * time.Second, Services: webAndEcho(string(hashmode.SourceIP))})
	n := l.Nodes[0]
	var commands errgroup.Group
	for range 4 {
		commands.Go(func() error {
			_, err := n.Command("check", "--config", n.ConfigFile())
			return err
		})
	}
	commands.Go(func() error {
		_, err := n.Command("move", "web", "0-9", "n2")
		return err
	})
	require.NoError(t, commands.Wait())
	lab.Eventually(t, moveLimit, "move by hand", func() error { return ownedBy(n, "web", 10, "n2") })
	answersAll(t, l)
}

// A node that gets no frames from the service's segment is found, and the others are not blamed.
// The check disturbs no client.
func TestCheckFindsTheNodeThatHearsNothing(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 3, Apart: true, Services: webAndEcho(string(hashmode.SourceIP))})
	before := awaitCheckPasses(t, l.Nodes[0])
	if !before.says("ok", "no multicast querier") {
		t.Errorf("a querier where there is none: %+v", before.Findings)
	}
	cutOff(t, l, l.Nodes[2])
	c, code := runCheck(t, l.Nodes[0])
	if code != 1 || !slices.ContainsFunc(c.failures(), func(f finding) bool { return f.Node == "n3" && strings.Contains(f.What, "no other node receives") }) {
		t.Fatalf("exit status %d: %+v", code, c.Findings)
	}
	for _, f := range c.failures() {
		if f.Node != "n3" {
			t.Errorf("%s is reported, although it works: %+v", f.Node, f)
		}
	}
}

// cutOff loses all frames between a node and the others in the service's segment. The node keeps
// its carrier.
func cutOff(t *testing.T, l *lab.Lab, node *lab.Node) {
	t.Helper()
	for _, n := range l.Nodes {
		if n == node {
			continue
		}
		require.NoError(t, l.Sever(n.Port, node.Port))
	}
}

// A client or router that has learned the MAC of one node is named. The suggested command corrects
// its ARP entry.
func TestCheckFindsAWrongARPEntry(t *testing.T) {
	longTest(t)
	l := newCluster(t, lab.Options{Nodes: 3, Services: webAndEcho(string(hashmode.SourceIP))})
	c := l.Clients[0]
	err := c.Do(func() error {
		link, err := netlink.LinkByName(c.Port.Device)
		if err != nil {
			return err
		}
		return netlink.NeighSet(&netlink.Neigh{
			LinkIndex: link.Attrs().Index, IP: serviceAddr.AsSlice(), HardwareAddr: l.Nodes[1].Port.MAC, State: netlink.NUD_PERMANENT,
		})
	})
	require.NoError(t, err)
	g := generate(t, l, load.Plan{
		Kind: load.UDP, Target: netip.AddrPortFrom(serviceAddr, echoPort), Sources: c.SourceList(100), Rate: 100,
	})
	defer func() { _, _ = g.Stop() }()
	lab.Eventually(t, snoopLimit, "the doctor finds the client", func() error {
		found, _ := runCheck(t, l.Nodes[0])
		for _, f := range found.failures() {
			if strings.Contains(f.What, c.Port.MAC.String()+" sends packets for 192.168.56.20 to the MAC "+l.Nodes[1].Port.MAC.String()) &&
				strings.HasPrefix(f.Mend, "ip neigh replace 192.168.56.20 lladdr 01:00:5e:28:38:14 ") {
				return nil
			}
		}
		return fmt.Errorf("%+v", found.Findings)
	})
}

// Some routers never learn a multicast MAC by ARP (RFC 1812). The check finds one, and is content with
// any other.
func TestCheckFindsARouterThatLearnsNoMulticastMAC(t *testing.T) {
	t.Parallel()
	nft := testenv.Tool(t, "nft")
	l := newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	r, err := l.AddRouter(1500)
	require.NoError(t, err)
	for _, n := range l.Nodes {
		require.NoError(t, n.Do(func() error { return netlink.RouteAdd(&netlink.Route{Gw: r.Port.Addr.AsSlice()}) }))
	}
	finds := func(severity, words string) {
		t.Helper()
		lab.Eventually(t, snoopLimit, words, func() error {
			if found, _ := runCheck(t, l.Nodes[0]); !found.says(severity, words) {
				return fmt.Errorf("%+v", found.Findings)
			}
			return nil
		})
	}
	finds("ok", "the gateway 192.168.56.121 ("+r.Port.MAC.String()+") sends to the cluster MAC")
	deaf := "add table arp t; add chain arp t in { type filter hook input priority 0; }; add rule arp t in arp saddr ip 192.168.56.20 drop"
	if _, err := r.Run(t.Context(), lab.Command{Path: nft, Args: []string{deaf}}); err != nil {
		t.Fatal(err)
	}
	err = r.Do(func() error {
		link, err := netlink.LinkByName(r.Port.Device)
		if err != nil {
			return err
		}
		return netlink.NeighDel(&netlink.Neigh{LinkIndex: link.Attrs().Index, IP: serviceAddr.AsSlice()})
	})
	require.NoError(t, err)
	finds("fail", "the default gateway 192.168.56.121 ignores ARP from the cluster MAC")
}
