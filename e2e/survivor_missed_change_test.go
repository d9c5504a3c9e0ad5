package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// A node that is away goes by its old state. The commands and the status must not promise more.
func TestAbsentNodeThatMayTakeOverIsNamed(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 2})
	require.NoError(t, l.StartAll())
	statusSays(t, l.Nodes[0], "n1 in", "n2 in")
	command(t, l.Nodes[0], "service", "add", serviceAddr.String(), "80", "--name", "web", "--check", "none", "quorum_loss=survive", "--yes")
	whole(t, l, formLimit)
	singleVote(t, l)
	n1, n2 := leaderOf(t, l)
	set := func(quorumLoss string) string {
		return command(t, n1, "service", "set", "web", "quorum_loss="+quorumLoss, "--yes")
	}
	failN2 := func() {
		losesPower(t, l, n2)
		statusSays(t, n1, n2.Name+" is down")
	}
	returnN2 := func() {
		hasPower(t, l, n2)
		whole(t, l, formLimit)
	}
	const warning, mayTakeOver = "[fence_missed]", "may still take over"

	failN2()
	testenv.Contains(t, set("fence"), n2.Name+" misses this change, and "+mayTakeOver)
	statusSays(t, n1, warning, n2.Name+" "+mayTakeOver+" web")
	require.NoError(t, n1.Stop())
	require.NoError(t, n1.Start())
	statusSays(t, n1, warning)
	returnN2()
	testenv.NotContains(t, command(t, n1, "status"), warning)

	// This time the node has learnt of the change.
	failN2()
	testenv.NotContains(t, command(t, n1, "status"), warning)
	returnN2()

	set("survive")
	testenv.NotContains(t, set("fence"), mayTakeOver)
	set("survive")
	singleVote(t, l)
	n1, n2 = leaderOf(t, l)
	failN2()
	testenv.Contains(t, command(t, n1, "forget", n2.Name), n2.Name+" "+mayTakeOver)
}

// Without a quorum, the absent node is most likely to take over. The second service makes a starting agent catch up from
// its peer.
func TestMissedFenceIsWarnedOfAfterRestartsAndWithoutAQuorum(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 3})
	require.NoError(t, l.StartAll())
	n1, n2, n3 := l.Nodes[0], l.Nodes[1], l.Nodes[2]
	statusSays(t, n1, "n1 in", "n2 in", "n3 in")
	command(t, n1, "service", "add", serviceAddr.String(), "80", "--name", "web", "--check", "none", "--yes")
	command(t, n1, "service", "add", secondAddr.String(), "80", "--name", "other", "--check", "none", "--yes")
	whole(t, l, formLimit)
	losesPower(t, l, n3)
	statusSays(t, n1, "n3 is down")
	command(t, n1, "service", "set", "web", "quorum_loss=fence", "--yes")

	const warning = "[fence_missed]"
	for _, n := range []*lab.Node{n2, n1, n2} {
		require.NoError(t, n.Stop())
		require.NoError(t, n.Start())
		statusSays(t, n, warning, "n1 in", "n2 in")
	}
	losesPower(t, l, n2)
	statusSays(t, n1, warning, "n2 and n3 are unreachable")
}
