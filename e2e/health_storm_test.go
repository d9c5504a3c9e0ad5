package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/hashmode"
)

// The storm: many services with a check each 50 ms, whose result changes as often.
const (
	stormServices = 16
	stormEvery    = 50 * time.Millisecond
	stormTime     = time.Minute
	stormMature   = 5 * time.Second
	// stormChanges is the least number of results a second that must change on each node.
	stormChanges = 100
)

func stormName(i int) string { return fmt.Sprintf("s%d", i) }

// anchored reports whether one node keeps passing the check of a service. Only then do the others get
// probation: the last good node must serve.
func anchored(i int) bool { return i%2 == 0 }

// newStorm builds a cluster with one quiet service and those of the storm.
func newStorm(t *testing.T) *lab.Lab {
	t.Helper()
	l := newLab(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip-sourceport", "tcp/80")}})
	for _, n := range l.Nodes {
		n.Config.Mature = stormMature.String()
		n.Config.Services = maps.Clone(n.Config.Services)
		for i := range stormServices {
			s := web("sourceip", fmt.Sprintf("tcp/%d", 9000+i))
			s.Buckets = 64
			s.Check = map[string]any{"file": n.Path(stormName(i)), "interval": stormEvery.String(), "fall": 1, "rise": 1}
			n.Config.Services[stormName(i)] = s
			require.NoError(t, os.WriteFile(n.Path(stormName(i)), nil, 0o644))
		}
	}
	require.NoError(t, l.StartAll())
	whole(t, l, formLimit)
	awaitFormed(t, l)
	return l
}

// changeFiles creates and removes the files until ctx ends, so that each check finds another state.
func changeFiles(ctx context.Context, l *lab.Lab, anchor *lab.Node) error {
	tick := time.NewTicker(stormEvery / stormServices)
	defer tick.Stop()
	for i := 0; ; i = (i + 1) % stormServices {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		for _, n := range l.Nodes {
			if n == anchor && anchored(i) {
				continue
			}
			file := n.Path(stormName(i))
			err := os.Remove(file)
			if errors.Is(err, os.ErrNotExist) {
				err = os.WriteFile(file, nil, 0o644)
			}
			if err != nil {
				return err
			}
		}
	}
}

// changesSeen counts in a node's log how often a service could or could not be served any more.
func changesSeen(n *lab.Node) int {
	log := n.Log()
	return strings.Count(log, "health check failed") + strings.Count(log, "health check passed")
}

// mostFalls is how often a node can lose its buckets of a service in a time. After each loss the
// probation is twice as long.
func mostFalls(mature, within time.Duration) int {
	falls, at, hold := 1, time.Duration(0), mature/2
	for {
		if falls++; falls > 2 {
			hold *= 2
			at += hold
		}
		if at > within {
			return falls - 1
		}
	}
}

// A hundred check results change every second on each node, for a minute. No bucket moves more
// often than the damping allows. When a node is killed meanwhile, the others take its clients over
// as fast as usual.
func TestFlappingChecksAreDamped(t *testing.T) {
	aloneTest(t)
	l := newStorm(t)
	operator, dead := followers(t, l)
	events := listen(t, operator)
	p := newConnections(l)
	p.Rate = 200
	news := generate(t, l, p)
	// In a new cluster, the leader waits ten leases before it declares a slow node dead.
	require.NoError(t, news.Await(int(10*testLease.Seconds())*p.Rate, time.Minute))
	calm := killAndWait(t, operator, dead, news)
	awaitEvents(t, events, "fail "+dead.Name) // so the listener works
	require.NoError(t, dead.Start())
	whole(t, l, formLimit)
	lab.Eventually(t, holdLimit, "it has its share", func() error {
		if own := ask(t, operator).service("web").owned(dead.Name); own < 341 {
			return fmt.Errorf("%d buckets", own)
		}
		return nil
	})

	wait(t, news) // and has received all earlier events
	first, seen := len(events()), map[string]int{}
	for _, n := range l.Nodes {
		seen[n.Name] = changesSeen(n)
	}
	ctx, cancel := context.WithTimeout(t.Context(), stormTime)
	defer cancel()
	began, raging := time.Now(), make(chan error, 1)
	go func() { raging <- changeFiles(ctx, l, operator) }()
	require.NoError(t, news.AwaitMore(int(stormTime.Seconds()/2)*p.Rate, stormTime))
	stormy := killAndWait(t, operator, dead, news)
	require.NoError(t, <-raging)
	lasted := time.Since(began)
	for _, n := range l.Nodes {
		if n == dead {
			continue
		}
		rate := float64(changesSeen(n)-seen[n.Name]) / lasted.Seconds()
		t.Logf("%s saw %.0f changes of health per second", n.Name, rate)
		if rate < stormChanges {
			t.Errorf("%s saw only %.0f changes per second: no storm", n.Name, rate)
		}
	}
	assertMovesDamped(t, events()[first:], lasted)
	t.Logf("a kill's last client that waited began %v after it (%.2f leases), in the storm %v (%.2f)",
		calm, calm.Seconds()/testLease.Seconds(), stormy, stormy.Seconds()/testLease.Seconds())
	if stormy > calm+2*testLease {
		t.Errorf("the storm delayed the failover: %v, without it %v", stormy, calm)
	}
	for _, r := range finish(t, "new connections", news) {
		assert.NotEqual(t, load.Refused, r.Failure, "refused: %s", r.Client)
	}
}

// followers returns two nodes that do not lead.
func followers(t *testing.T, l *lab.Lab) (a, b *lab.Node) {
	t.Helper()
	leader := ask(t, l.Nodes[0]).Cluster.Leader
	rest := slices.DeleteFunc(slices.Clone(l.Nodes), func(n *lab.Node) bool { return n.Name == leader })
	return rest[0], rest[1]
}

// killAndWait kills a node. It returns when the last of its clients' connections began that had to
// wait for a repeated SYN.
func killAndWait(t *testing.T, operator, dead *lab.Node, news *load.Run) time.Duration {
	t.Helper()
	owners, spec := ownersOf(t, operator, "web"), ask(t, operator).service("web")
	require.NoError(t, dead.Kill())
	at := time.Now()
	shareBecomes(t, operator, dead.Name, func(own int) bool { return own == 0 })
	moved := time.Now()
	// Connections that began before are answered after their next SYN.
	lab.Eventually(t, takeOverLimit, "connections that begin later are answered", func() error {
		if records := news.Records().Since(moved); len(records) < 500 {
			return fmt.Errorf("%d of them", len(records))
		}
		return nil
	})
	wait(t, news)
	last := time.Duration(0)
	for _, r := range news.Records().Since(at) {
		theirs := spec.ownerOf(owners, r.Client, webPort) == dead.Name
		if theirs && (r.Failure != "" || r.Latency >= 900*time.Millisecond) {
			last = max(last, r.Start.Sub(at))
		}
	}
	return last
}

// assertMovesDamped compares the number of moves of each bucket with what the damping allows. A bucket
// moves at most once each time when a node cannot serve, can serve again, or dies.
func assertMovesDamped(t *testing.T, events []eventLine, within time.Duration) {
	t.Helper()
	falls := map[string]int{}
	for i := range stormServices {
		falls[stormName(i)] = int(within/testLease)/2 + 1 // the leader commits one change of a node in a lease
		if anchored(i) {
			falls[stormName(i)] = mostFalls(stormMature, within)
		}
	}
	type what struct{ node, service string }
	fell, turns, moves := map[what]int{}, map[string]int{}, map[string]map[hashmode.Bucket]int{}
	for _, e := range events {
		switch e.Event {
		case "missed":
			t.Errorf("events are missing: %+v", e)
		case "fail":
			for i := range stormServices {
				turns[stormName(i)]++
			}
			turns["web"]++
		case "sick":
			fell[what{e.Node, e.Service}]++
			turns[e.Service]++
		case "well":
			turns[e.Service]++
		case "gain":
			set, err := hashmode.ParseSet(e.Buckets, 1024)
			require.NoError(t, err)
			if moves[e.Service] == nil {
				moves[e.Service] = map[hashmode.Bucket]int{}
			}
			for b := range set.All() {
				moves[e.Service][b]++
			}
		}
	}
	for w, n := range fell {
		if n > falls[w.service] {
			t.Errorf("%s lost its buckets of %s %d times in %v; %d times are possible", w.node, w.service, n, within, falls[w.service])
		}
	}
	for _, service := range slices.Sorted(maps.Keys(moves)) {
		worst := slices.Max(slices.Collect(maps.Values(moves[service])))
		most := 3*2*max(falls[service], 1) + 1 // three nodes lose and get their buckets, and one dies
		t.Logf("%s: no bucket moved more than %d times; %d changes and deaths allow %d, the config %d", service, worst, turns[service], turns[service], most)
		if worst > min(turns[service], most) {
			t.Errorf("%s: a bucket moved %d times", service, worst)
		}
	}
	if len(fell) < stormServices {
		t.Errorf("only %d of %d services failed on any node", len(fell), stormServices)
	}
}

func TestMostFallsFollowsTheHoldDown(t *testing.T) {
	t.Parallel()
	for within, want := range map[time.Duration]int{0: 2, 4 * time.Second: 2, 6 * time.Second: 3, 16 * time.Second: 4, time.Minute: 5, 76 * time.Second: 6} {
		assert.Equal(t, want, mostFalls(5*time.Second, within), "within %v", within)
	}
}
