package raftstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/raftstore/cluster"
)

// benchNodes starts nodes with the default lease.
func benchNodes(b *testing.B, size int) []*node {
	nodes := testCluster(b, size)
	for _, n := range nodes {
		n.options.Lease = 300 * time.Millisecond
		n.start()
	}
	return nodes
}

// BenchmarkCommit measures a proposal on the leader of three stores on disk, and the time until all
// of them have it.
func BenchmarkCommit(b *testing.B) {
	nodes := benchNodes(b, 3)
	leader := settle(b, nodes)
	var commits, lags []time.Duration
	for b.Loop() {
		begin := time.Now()
		index, err := leader.Propose(b.Context(), cluster.Command{SetOut: &cluster.SetOut{Node: leader.options.Name}})
		require.NoError(b, err)
		commits = append(commits, time.Since(begin))
		for _, n := range nodes {
			for n.State().Index < index {
				time.Sleep(100 * time.Microsecond)
			}
		}
		lags = append(lags, time.Since(begin))
	}
	report(b, commits, "commit")
	report(b, lags, "everywhere")
}

// BenchmarkElection measures from the loss of the leader to the first command of the next one.
func BenchmarkElection(b *testing.B) {
	for _, size := range []int{3, 5} {
		b.Run(fmt.Sprintf("of %d", size), func(b *testing.B) { benchElection(b, benchNodes(b, size)) })
	}
}

func benchElection(b *testing.B, nodes []*node) {
	var times []time.Duration
	for b.Loop() {
		old := settle(b, nodes)
		time.Sleep(nodes[0].options.Lease) // whoever has just started hears of the leader
		begin := time.Now()
		old.stop()
		for !commits(b.Context(), nodes, old) {
			time.Sleep(time.Millisecond)
		}
		times = append(times, time.Since(begin))
		old.start()
	}
	report(b, times, "election")
}

func commits(ctx context.Context, nodes []*node, without *node) bool {
	for _, n := range nodes {
		if n != without && n.Leadership().Self {
			_, err := n.Propose(ctx, cluster.Command{NoOp: &cluster.NoOp{}})
			return err == nil || !errors.Is(err, cluster.ErrNotLeader) && !errors.Is(err, cluster.ErrOutcomeUnknown)
		}
	}
	return false
}

// BenchmarkIdle measures the processor time of three stores in one process when nothing happens.
func BenchmarkIdle(b *testing.B) {
	nodes := benchNodes(b, 3)
	settle(b, nodes)
	begin, used := time.Now(), cpu(b)
	for b.Loop() {
		time.Sleep(time.Second)
	}
	b.ReportMetric(100*float64(cpu(b)-used)/float64(time.Since(begin)), "%cpu/3nodes")
}

func cpu(b *testing.B) time.Duration {
	var u syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func report(b *testing.B, d []time.Duration, what string) {
	slices.Sort(d)
	ms := func(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
	b.ReportMetric(ms(d[len(d)/2]), "ms_"+what+"_median")
	b.ReportMetric(ms(d[len(d)*99/100]), "ms_"+what+"_p99")
	b.ReportMetric(ms(d[len(d)-1]), "ms_"+what+"_max")
}
