package e2e

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// takeOverLimit is how long clients of a dead node may wait on a busy machine. The others wait
// until its lease is over, then buckets move, and then TCP repeats a SYN after 1 s, or after
// another 2 s.
const takeOverLimit = 10 * time.Second

// I2: a node's agent is killed. Its kernel stops answering by itself, and the others take its
// buckets over. Every new connection is answered once, late at worst, and not by the dead node
// after its lease.
func TestOthersTakeOverFromADeadNode(t *testing.T) {
	testenv.Smoke(t)
	t.Parallel()
	l := threeNodes(t)
	w := watch(t, l)
	dead, operator := l.Nodes[0], l.Nodes[1]
	p := newConnections(l)
	p.Timeout = takeOverLimit
	news := generate(t, l, p)
	wait(t, news)
	require.NoError(t, dead.Kill())
	killed := time.Now()
	shareBecomes(t, operator, dead.Name, func(own int) bool { return own == 0 })
	moved := time.Now()
	wait(t, news)
	records := finish(t, "new connections", news)
	for _, r := range records.Since(moved) {
		if r.Failure != "" || r.Node == dead.Name {
			t.Errorf("after the move: %s answered by %q %s", r.Client, r.Node, r.Failure)
		}
	}
	// Refused and reset connections must have been open on the dead node.
	for _, r := range records.Since(killed) {
		if r.Failure == load.Refused {
			t.Errorf("refused: %s %v after the kill", r.Client, r.Start.Sub(killed))
		}
	}
	// Connections that were open on the dead node may get a reset from the new owner, so that their
	// clients notice. No question may be answered twice (I1).
	v, err := w.Answers(load.TCP)
	if err != nil || v.Asked == 0 || len(v.Twice) > 0 {
		t.Errorf("answered twice: %q, %v", v.Twice, err)
	}
	if got := ask(t, operator).node(dead.Name); got.Alive || got.State != "failed" {
		t.Errorf("the dead node: %+v", got)
	}
	require.NoError(t, dead.Start())
	t.Logf("whole again after %v", whole(t, l, formLimit))
}
