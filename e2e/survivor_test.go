package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// survivors builds two nodes of which each answers for both if the other one is silent.
func survivors(t *testing.T, o lab.Options) *lab.Lab {
	t.Helper()
	s := web("sourceip-sourceport", "tcp/80")
	s.QuorumLoss = "survive"
	if o.Strict {
		s.MACMode = "unicast"
	}
	o.Nodes, o.Services = 2, map[string]lab.Service{"web": s}
	l := newCluster(t, o)
	singleVote(t, l)
	armed(t, l)
	return l
}

// armed waits until each node would answer for both.
func armed(t *testing.T, l *lab.Lab) {
	t.Helper()
	require.NoError(t, lab.Armed(t.Context(), l.Nodes[:2]))
}

// losesPower ends a machine: its agent, and what its kernel would still answer.
func losesPower(t *testing.T, l *lab.Lab, n *lab.Node) {
	t.Helper()
	require.NoError(t, errors.Join(l.SetLink(n, false), n.Kill(), n.FlushRuleset()))
}

// hasPower starts a machine again.
func hasPower(t *testing.T, l *lab.Lab, n *lab.Node) {
	t.Helper()
	require.NoError(t, errors.Join(n.Flush(), l.SetLink(n, true), n.Start()))
}

// survives waits until a node answers for both.
func survives(t *testing.T, n *lab.Node) {
	t.Helper()
	becomes(t, takeOverLimit, n, n.Name+" answers for both", func(s status) error {
		if s.Cluster.Survivor != n.Name {
			return fmt.Errorf("%+v", s.Cluster)
		}
		return nil
	})
}

// The machine of the node with the only vote loses its power. The other one answers for both, refuses
// changes, and keeps all its connections when the first one is back.
func TestOneOfTwoNodesSurvivesTheVoter(t *testing.T) {
	t.Parallel()
	l := survivors(t, lab.Options{})
	for range l.Nodes {
		w := watch(t, l)
		voter, survivor := leaderOf(t, l)
		p := newConnections(l)
		p.Timeout = takeOverLimit
		news := generate(t, l, p)
		wait(t, news)
		losesPower(t, l, voter)
		survives(t, survivor)
		since := time.Now()
		wait(t, news)
		open := generate(t, l, openConnections(l))
		testenv.Contains(t, refusedCommand(t, survivor, "out"), voter.Name+" is unreachable: nothing can be changed")
		hasPower(t, l, voter)
		whole(t, l, formLimit)
		wait(t, news)
		noFailure(t, "connections to the survivor", finish(t, "connections to the survivor", open))
		records := finish(t, "new connections", news)
		noFailure(t, "new connections since then", records.Since(since))
		if strings.Contains(survivor.DebugLog(), "the claim expired") {
			t.Log("the machine was so busy that the claim ran out")
		}
		for _, r := range records {
			if r.Latency > 2500*time.Millisecond {
				t.Logf("%s began %v after the claim was seen and took %v, answered by %s", r.Client, r.Start.Sub(since), r.Latency, r.Node)
			}
		}
		v, err := w.Answers(load.TCP)
		if err != nil || v.Asked == 0 || len(v.Twice) > 0 {
			t.Errorf("answered twice: %q, %v", v.Twice, err)
		}
		singleVote(t, l)
	}
}

// A third node came and went. The two that are left hear each other all the same.
func TestTwoNodesSurviveAfterAThirdHasLeft(t *testing.T) {
	longTest(t) // whether the third one speaks is chance; package survivor has a short test
	l := survivors(t, lab.Options{})
	voter, _ := leaderOf(t, l)
	third, err := l.AddNode()
	if err == nil {
		err = third.Start()
	}
	require.NoError(t, err)
	whole(t, l, formLimit)
	losesPower(t, l, third)
	becomes(t, moveLimit, voter, "death of "+third.Name, func(s status) error {
		if got := s.node(third.Name).State; got != "failed" {
			return errors.New(got)
		}
		return nil
	})
	command(t, voter, "forget", third.Name)
	singleVote(t, l)
	armed(t, l)
	voter, survivor := leaderOf(t, l)
	losesPower(t, l, voter)
	survives(t, survivor)
}

// Both machines lose their power, and only the one without a vote comes back.
func TestTheNodeWithoutAVoteServesAloneAfterAPowerCut(t *testing.T) {
	t.Parallel()
	l := survivors(t, lab.Options{})
	voter, survivor := leaderOf(t, l)
	for _, n := range l.Nodes {
		losesPower(t, l, n)
	}
	hasPower(t, l, survivor)
	began := time.Now()
	survives(t, survivor)
	t.Logf("serves %v after its start", time.Since(began))
	allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
	hasPower(t, l, voter)
	t.Logf("whole again after %v", whole(t, l, formLimit))
}

// The segment falls into halves, each with a client. Each client is answered, and by its own node.
func TestEachHalfOfASegmentIsAnswered(t *testing.T) {
	t.Parallel()
	l := survivors(t, lab.Options{Clients: 2})
	voter, survivor := leaderOf(t, l)
	near := map[*lab.Node]*lab.Client{voter: l.Clients[0], survivor: l.Clients[1]}
	for _, cut := range [][2]*lab.Port{
		{voter.Port, survivor.Port}, {voter.Port, l.Clients[1].Port}, {survivor.Port, l.Clients[0].Port}, {l.Clients[0].Port, l.Clients[1].Port},
	} {
		require.NoError(t, l.Sever(cut[0], cut[1]))
	}
	survives(t, survivor)
	becomes(t, moveLimit, voter, voter.Name+" alone", alone(voter))
	for n, c := range near {
		p := newConnections(l)
		p.Sources, p.Count = c.SourceList(200), 200
		run, err := load.Start(c.Namespace, p)
		require.NoError(t, err)
		require.NoError(t, run.AwaitMore(200, takeOverLimit))
		records := finish(t, "the half of "+n.Name, run)
		noFailure(t, "the half of "+n.Name, records)
		if got := records.Summary().Nodes[n.Name]; got != len(records) {
			t.Errorf("%s answered %d of %d requests of its half", n.Name, got, len(records))
		}
	}
	require.NoError(t, l.Heal())
	t.Logf("whole again after %v", whole(t, l, formLimit))
	w := watch(t, l)
	allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
	answeredOnce(t, w, load.TCP)
}

// The voter restarts while the other node is dead: its kernel goes on, and no request fails.
func TestTheVoterRestartsAlone(t *testing.T) {
	t.Parallel()
	l := survivors(t, lab.Options{})
	voter, other := leaderOf(t, l)
	losesPower(t, l, other)
	becomes(t, moveLimit, voter, voter.Name+" alone", alone(voter))
	news := generate(t, l, newConnections(l))
	wait(t, news)
	require.NoError(t, errors.Join(voter.Stop(), voter.Start()))
	wait(t, news)
	noFailure(t, "new connections", finish(t, "new connections", news))
	hasPower(t, l, other)
	t.Logf("whole again after %v", whole(t, l, formLimit))
}
