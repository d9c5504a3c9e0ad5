package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// threeNodes is the cluster of these tests.
func threeNodes(t *testing.T) *lab.Lab {
	t.Helper()
	return newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip-sourceport", "tcp/80")}})
}

// answersAll demands that each of a thousand clients is answered once.
func answersAll(t *testing.T, l *lab.Lab) {
	t.Helper()
	w := watch(t, l)
	allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
	everyNode(t, l, answeredOnce(t, w, load.TCP))
}

// ownedBy demands that a node owns the first buckets of a service.
func ownedBy(asked *lab.Node, service string, buckets int, owner string) error {
	s, err := statusOf(asked)
	if err != nil {
		return err
	}
	owners, err := s.service(service).owners()
	for b := 0; err == nil && b < buckets; b++ {
		if owners[b] != owner {
			err = fmt.Errorf("bucket %d is with %s", b, owners[b])
		}
	}
	return err
}

// I5: all agents are killed at once and started again. The map is the same, and so are the buckets
// that were moved by hand.
func TestKillingEverythingLosesNothing(t *testing.T) {
	t.Parallel()
	l := threeNodes(t)
	command(t, l.Nodes[0], "move", "web", "0-9", "n3")
	lab.Eventually(t, moveLimit, "move by hand", func() error { return ownedBy(l.Nodes[0], "web", 10, "n3") })
	before := ownersOf(t, l.Nodes[0], "web")
	seed := ask(t, l.Nodes[0]).service("web").Seed
	require.NoError(t, l.KillAll())
	require.NoError(t, l.StartAll())
	t.Logf("whole again after %v", whole(t, l, formLimit))
	after := ownersOf(t, l.Nodes[1], "web")
	if !slices.Equal(before, after) {
		t.Errorf("the map changed:\n%v\n%v", before, after)
	}
	if now := ask(t, l.Nodes[1]).service("web").Seed; now != seed {
		t.Errorf("the seed changed from %d to %d", seed, now)
	}
	answersAll(t, l)
}

// A crash ends the agent as systemd expects: not with status 2, which means a wrong
// configuration. Its log has the stack. Started again, it soon serves as before.
func TestACrashedAgentServesAgain(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 1, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	n := l.Nodes[0]
	begun := time.Now()
	require.NoError(t, n.Agent().Signal(unix.SIGQUIT)) // Go's runtime crashes
	ctx, cancel := context.WithTimeout(t.Context(), moveLimit)
	defer cancel()
	status, err := n.Agent().Wait(ctx)
	require.NoError(t, err)
	require.Equal(t, 128+int(unix.SIGABRT), status)
	t.Logf("ended after %v", time.Since(begun))
	if log := n.Log(); !strings.Contains(log, "SIGQUIT") || !strings.Contains(log, "coordinator.(*Coordinator).Run") {
		t.Errorf("the log has no stack:\n%s", log)
	}
	require.NoError(t, n.Start())
	t.Logf("whole again after %v", whole(t, l, formLimit))
	answersAll(t, l)
}

// failovers counts how often the agents have logged a failed node.
func failovers(l *lab.Lab) (count int) {
	for _, n := range l.Nodes {
		count += strings.Count(n.Log(), "event=fail ")
	}
	return count
}

// The kernel answers clients until the lease ends, and a new agent has another one before. So nobody notices a
// crash: not with three nodes, and not with two, of which one has the only vote. The new agent must start
// within the lease, so this test runs alone.
func TestNobodyNoticesACrash(t *testing.T) {
	nobodyNoticesACrash(t, testLease, false)
}

// An agent starts within the default lease only if the machine has CPU time for it. If it comes just after the
// end of the lease, the SYNs of that moment are lost.
func TestNobodyNoticesACrashAtTheDefaultLease(t *testing.T) {
	aloneTest(t)
	nobodyNoticesACrash(t, 300*time.Millisecond, true)
}

// packetsWithoutLease is how many packets have met a node's kernel without a lease.
func packetsWithoutLease(t *testing.T, n *lab.Node) (sum int) {
	t.Helper()
	counters, err := n.Counters()
	require.NoError(t, err)
	for line := range strings.Lines(counters) {
		var family, chain string
		var packets int
		_, err := fmt.Sscanf(line, "%s %s %d no lease", &family, &chain, &packets)
		if err == nil {
			sum += packets
		}
	}
	return sum
}

func nobodyNoticesACrash(t *testing.T, lease time.Duration, leaseMayEnd bool) {
	const again = 900 * time.Millisecond // a client's kernel tries again after a second
	for _, nodes := range []int{2, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			l := newCluster(t, lab.Options{Nodes: nodes, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}, Lease: lease, Mature: "0s"})
			if nodes == 2 {
				singleVote(t, l)
			}
			lab.RepeatIfStalled(t, lease, func() error {
				leader := l.Node(ask(t, l.Nodes[0]).Cluster.Leader)
				before := failovers(l)
				news := generate(t, l, newConnections(l))
				wait(t, news)
				unleased := packetsWithoutLease(t, leader)
				require.NoError(t, errors.Join(leader.Kill(), leader.Start()))
				leader.Agent().Prioritize()
				whole(t, l, formLimit)
				wait(t, news)
				records := finish(t, "new connections", news)
				if failovers(l) > before {
					return errors.New("the crash caused a failover")
				}
				noFailure(t, "new connections", records)
				lost := 0
				if leaseMayEnd {
					lost = max(packetsWithoutLease(t, leader)-unleased, 0)
				}
				if slow := records.Slower(again); len(slow) > lost {
					return fmt.Errorf("%d clients had to try again, and the end of the lease explains %d", len(slow), lost)
				}
				return nil
			})
		})
	}
}

// An agent that crashes at each start says so, and tries less often.
func TestCrashesAtEachStartSlowDown(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 1, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	n := l.Nodes[0]
	aside := n.Path("aside")
	require.NoError(t, os.Rename(n.Path("key"), aside)) // so that no start gets far
	require.NoError(t, os.MkdirAll(n.Path("data"), 0o700))
	const slower = "crash loop: delaying the start"
	for range 3 {
		if strings.Contains(n.Log(), slower) {
			t.Fatalf("a start is late after fewer than two crashes:\n%s", n.Log())
		}
		waits := strings.Count(n.Log(), "cannot start yet")
		require.NoError(t, n.Start())
		lab.Eventually(t, moveLimit, "start under way", func() error {
			if strings.Count(n.Log(), "cannot start yet") == waits {
				return errors.New(n.Log())
			}
			return nil
		})
		require.NoError(t, n.Kill())
	}
	if !strings.Contains(n.Log(), slower) {
		t.Errorf("the third start is not late:\n%s", n.Log())
	}
	require.NoError(t, os.Rename(aside, n.Path("key")))
	require.NoError(t, n.Start())
	if err := n.AwaitReady(formLimit); err != nil {
		t.Fatalf("%v:\n%s", err, n.Log())
	}
	_, err := os.Stat(n.Path("data") + "/starts")
	assert.ErrorIs(t, err, os.ErrNotExist, "the crashes are not forgotten")
}

// An agent that systemd started waits for a missing key file, and starts when the file is there.
func TestAgentWaitsForItsKeyFile(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 1, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	n := l.Nodes[0]
	require.NoError(t, os.Rename(n.Path("key"), n.Path("aside")))
	require.NoError(t, n.Start())
	// The agent waits for its key.
	statusSays(t, n, "no agent at the socket", "it cannot start yet: ", "no such file or directory", "hint: ")
	if !strings.Contains(n.Log(), "cannot start yet") {
		t.Errorf("the log does not say so:\n%s", n.Log())
	}
	require.NoError(t, os.Rename(n.Path("aside"), n.Path("key")))
	if err := n.AwaitReady(formLimit); err != nil {
		t.Fatalf("%v:\n%s", err, n.Log())
	}
}

// P9: a node with a new disk joins again under its name, as a new server.
func TestAWipedNodeJoinsAgain(t *testing.T) {
	t.Parallel()
	l := threeNodes(t)
	n := l.Nodes[2]
	require.NoError(t, n.Kill())
	require.NoError(t, n.Wipe())
	require.NoError(t, n.Start())
	t.Logf("whole again after %v", whole(t, l, formLimit))
	if got := ask(t, l.Nodes[0]).node(n.Name); got.Listen != n.Address() {
		t.Errorf("%s listens at %s, not at %s", n.Name, got.Listen, n.Address())
	}
	answersAll(t, l)
}

// The agents are stopped and started again one by one under load. No request fails, because the
// kernel answers meanwhile.
func TestRollingRestartFailsNoRequest(t *testing.T) {
	t.Parallel()
	l := threeNodes(t)
	w := watch(t, l)
	news, open := generate(t, l, newConnections(l)), generate(t, l, openConnections(l))
	for _, n := range l.Nodes {
		wait(t, news)
		require.NoError(t, n.Stop())
		require.NoError(t, n.Start())
		require.NoError(t, n.AwaitReady(formLimit))
		t.Logf("%s restarted, whole after %v", n.Name, whole(t, l, formLimit))
	}
	wait(t, news)
	noFailure(t, "new connections", finish(t, "new connections", news))
	noFailure(t, "open connections", finish(t, "open connections", open))
	if v := answeredOnce(t, w, load.TCP); v.Unanswered > 0 {
		t.Errorf("%d SYNs never answered", v.Unanswered)
	}
}

// Unattended upgrades restart the agents of all nodes in the same second. No request fails.
func TestUpgradingAllAtOnceFailsNoRequest(t *testing.T) {
	t.Parallel()
	l := threeNodes(t)
	w := watch(t, l)
	news, open := generate(t, l, newConnections(l)), generate(t, l, openConnections(l))
	wait(t, news)
	var upgrades errgroup.Group
	for _, n := range l.Nodes {
		upgrades.Go(func() error {
			if err := n.Stop(); err != nil {
				return err
			}
			return n.Start()
		})
	}
	require.NoError(t, upgrades.Wait())
	t.Logf("whole after %v", whole(t, l, formLimit))
	wait(t, news)
	noFailure(t, "new connections", finish(t, "new connections", news))
	noFailure(t, "open connections", finish(t, "open connections", open))
	if v := answeredOnce(t, w, load.TCP); v.Unanswered > 0 {
		t.Errorf("%d SYNs never answered", v.Unanswered)
	}
}

// withSystemctl gives a node's agent a place for a systemctl of its own.
func withSystemctl(t *testing.T, n *lab.Node) {
	t.Helper()
	n.Env = []string{"PATH=" + n.Path("bin") + ":" + os.Getenv("PATH")}
	require.NoError(t, os.Mkdir(n.Path("bin"), 0o755))
}

// machineStops has systemd answer a node's agent as while the machine shuts down.
func machineStops(t *testing.T, n *lab.Node) {
	t.Helper()
	systemctl := "#!/bin/sh\ntest \"$*\" = is-system-running && echo stopping\nexit 1\n"
	require.NoError(t, os.WriteFile(n.Path("bin/systemctl"), []byte(systemctl), 0o755))
}

// A machine shuts down without `earshot out`. No client is lost: after its agent has ended, the
// others own its buckets.
func TestAMachineThatShutsDownGivesItsShareAway(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip-sourceport", "tcp/80")}})
	n := l.Nodes[2]
	withSystemctl(t, n)
	require.NoError(t, l.StartAll())
	whole(t, l, formLimit)
	machineStops(t, n)
	w := watch(t, l)
	news := generate(t, l, newConnections(l))
	wait(t, news)
	require.NoError(t, n.Stop())
	for _, share := range ask(t, l.Nodes[0]).service("web").Nodes {
		if share.Name == n.Name && share.Own+share.Drain != "" {
			t.Errorf("%s is gone and has buckets: %+v", n.Name, share)
		}
	}
	require.NoError(t, n.Port.Unplug())
	wait(t, news)
	noFailure(t, "new connections", finish(t, "new connections", news))
	if v := answeredOnce(t, w, load.TCP); v.Unanswered > 0 {
		t.Errorf("%d SYNs never answered", v.Unanswered)
	}
}

// If another program deletes the rules of a node whose agent is stopped, the node does not answer
// (I4).
func TestRulesFlushedWithoutAnAgent(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"echo": web("sourceip-sourceport", "udp/7000")}})
	n := l.Nodes[2]
	command(t, l.Nodes[0], "out", n.Name, "--wait")
	require.NoError(t, errors.Join(n.Stop(), n.FlushRuleset()))
	w := watch(t, l)
	allAnswered(t, l, oneRequestEach(l, load.UDP, echoPort))
	if v := answeredOnce(t, w, load.Datagram); v.Nodes[n.Name] > 0 {
		t.Errorf("%s is out, and answered %d of %d", n.Name, v.Nodes[n.Name], v.Asked)
	}
}
