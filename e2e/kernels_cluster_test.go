//go:build kernels

package e2e

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// I1, I3: a node goes out and comes back. No flow fails, changes its node or is answered twice, and
// packets wait in the queue of nf_tables itself, not in that of iptables.
func TestMovesGoThroughTheNativeQueue(t *testing.T) {
	l := guestLab(t, 3, map[string]lab.Service{"web": guestService(serviceAddr)})
	startAndShare(t, l)
	w := watch(t, l)
	runs := map[load.Kind]*load.Run{}
	for _, kind := range []load.Kind{load.KeepAlive, load.Flow} {
		p := lightLoad(l, kind, serviceAddr)
		p.Count, p.Rate, p.Interval = 30, 500, 300*time.Millisecond
		runs[kind] = generate(t, l, p)
		require.NoError(t, runs[kind].Await(2*p.Count, moveLimit))
	}
	for _, kind := range []load.Kind{load.HTTP, load.UDP} {
		runs[kind] = generate(t, l, lightLoad(l, kind, serviceAddr))
	}
	before := queuedPackets(t, l)
	command(t, l.Nodes[0], "out", "n2")
	awaitEqualShares(t, l.Nodes[0], l.Nodes[2])
	awaitFlows(t, runs[load.UDP])
	command(t, l.Nodes[0], "in", "n2")
	awaitEqualShares(t, l.Nodes...)
	awaitFlows(t, runs[load.UDP])
	for kind, run := range runs {
		records := finish(t, string(kind), run)
		noFailure(t, string(kind), records)
		if moved := records.Moved(); len(moved) > 0 && (kind == load.KeepAlive || kind == load.Flow) {
			t.Errorf("%s: flows changed their node: %q", kind, moved)
		}
	}
	answeredOnce(t, w, load.TCP)
	answeredOnce(t, w, load.Datagram)
	queued := queuedPackets(t, l) - before
	t.Logf("%d packets went through the queue", queued)
	if queued == 0 || !moduleLoaded("nft_queue") || moduleLoaded("xt_NFQUEUE") {
		t.Errorf("%d packets were queued; nft_queue is loaded: %v, xt_NFQUEUE: %v", queued, moduleLoaded("nft_queue"), moduleLoaded("xt_NFQUEUE"))
	}
}

// queuedPackets is how many packets the kernels of all nodes have given to their agents.
func queuedPackets(t *testing.T, l *lab.Lab) (sum int) {
	t.Helper()
	const lastID = 7 // the column with the number of the newest packet
	for _, n := range l.Nodes {
		err := n.Do(func() error {
			text, err := os.ReadFile("/proc/thread-self/net/netfilter/nfnetlink_queue")
			columns := strings.Fields(string(text))
			if err != nil || len(columns) <= lastID {
				return errors.Join(err, fmt.Errorf("%s reads no queue", n.Name))
			}
			packets, err := strconv.Atoi(columns[lastID])
			sum += packets
			return err
		})
		require.NoError(t, err)
	}
	return sum
}

// I1, I2: the leader's agent hangs. Its kernel alone ends the lease, the others take over, and no
// datagram is answered twice.
func TestLeaseExpiresAndOthersTakeOver(t *testing.T) {
	l := guestLab(t, 3, map[string]lab.Service{"web": guestService(serviceAddr)})
	startAndShare(t, l)
	leader := l.Node(ask(t, l.Nodes[0]).Cluster.Leader)
	others := slices.DeleteFunc(slices.Clone(l.Nodes), func(n *lab.Node) bool { return n == leader })
	p := lightLoad(l, load.UDP, serviceAddr)
	p.Rate, p.Timeout = 100, guestLease()
	run := generate(t, l, p)
	lab.Eventually(t, moveLimit, "the leader answers", func() error {
		if s := run.Records().Summary(); s.Nodes[leader.Name] == 0 {
			return errors.New(s.String())
		}
		return nil
	})
	require.NoError(t, leader.Pause())
	// This is the promise itself, and no guess about speed. The kernel counts in ticks of 4 ms.
	leaseEnd := time.Now().Add(guestLease() + 8*time.Millisecond)
	awaitEqualShares(t, others...)
	assertServedBy(t, l, serviceAddr, others...)
	awaitFlows(t, run)
	records := finish(t, "datagrams", run)
	if s := records.Summary(); s.Doubles > 0 {
		t.Errorf("datagrams were answered twice: %v", s)
	}
	if late := records.Since(leaseEnd).Summary(); late.Requests == 0 || late.Nodes[leader.Name] > 0 {
		t.Errorf("after the lease of %s: %v", leader.Name, late)
	}
}

// Of two nodes, the one with the vote loses power. The other one serves all clients, and shares them
// again when the first is back.
func TestOneOfTwoNodesLosesPower(t *testing.T) {
	s := guestService(serviceAddr)
	s.QuorumLoss = "survive"
	l := guestLab(t, 2, map[string]lab.Service{"web": s})
	startAndShare(t, l)
	armed(t, l)
	voter, survivor := leaderOf(t, l)
	losesPower(t, l, voter)
	survives(t, survivor)
	assertServedBy(t, l, serviceAddr, survivor)
	hasPower(t, l, voter)
	awaitEqualShares(t, l.Nodes...)
	assertServedBy(t, l, serviceAddr, l.Nodes...)
}

// On a kernel that was booted with ipv6.disable=1, the check passes, an agent restarts, and rules
// come back after `nft flush ruleset`. An address without its rules would answer every client.
func TestKernelWithoutIPv6(t *testing.T) {
	_, err := os.Stat("/proc/sys/net/ipv6")
	require.Error(t, err, "this kernel has IPv6")
	l := guestLab(t, 2, map[string]lab.Service{"web": guestService(serviceAddr)})
	startAndShare(t, l)
	_, n := leaderOf(t, l)
	if c, code := runCheck(t, n); code != 0 {
		t.Errorf("check: exit status %d: %+v", code, c.complaints())
	}

	runIn(t, n.Namespace, "nft flush ruleset")
	lab.Eventually(t, moveLimit, "the rules are back", func() error {
		tables, err := n.Tables()
		if err == nil && !slices.Contains(tables, "inet earshot") {
			err = fmt.Errorf("tables: %q", tables)
		}
		return err
	})
	awaitEqualShares(t, l.Nodes...)
	assertServedBy(t, l, serviceAddr, l.Nodes...)

	require.NoError(t, errors.Join(n.Kill(), n.Start()))
	awaitEqualShares(t, l.Nodes...)
	assertServedBy(t, l, serviceAddr, l.Nodes...)
}
