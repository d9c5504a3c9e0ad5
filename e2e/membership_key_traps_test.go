package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
	"earshot/raftstore/transport"
)

// The admin follows the hints after the voter of two nodes has died: recover, forget, rotate. Then the machine is repaired.
func TestALostVoterReturnsAfterARotation(t *testing.T) {
	t.Parallel()
	l := survivors(t, lab.Options{})
	voter, other := leaderOf(t, l)
	losesPower(t, l, voter)
	survives(t, other)
	servedSoon(t, l, load.HTTP, webPort) // until a client has come, no hint names a recovery
	testenv.Contains(t, refusedCommand(t, other, "invite"), "earshot recover")
	require.NoError(t, other.Stop())
	command(t, other, "recover", "--config", other.ConfigFile(), "--yes")
	require.NoError(t, other.Start())
	becomes(t, formLimit, other, "everything with the survivor", alone(other))
	testenv.Contains(t, command(t, other, "forget", voter.Name), "earshot key rotate")
	rotateKey(t, other)

	news, open := generate(t, l, newConnections(l)), generate(t, l, openConnections(l))
	require.NoError(t, voter.Flush())
	require.NoError(t, l.SetLink(voter, true))
	endsSaying(t, voter, "replaced this node's key by a rotation", "earshot leave")
	require.NoError(t, news.AwaitMore(200, moveLimit))
	noFailure(t, "new connections", finish(t, "new connections", news))
	noFailure(t, "open connections", finish(t, "open connections", open))
	testenv.Contains(t, command(t, voter, "leave", "--config", voter.ConfigFile(), "--yes"), "is not a member any more")
}

func TestAKeyFileThatWouldLockOutIsAWarning(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 1, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	n := l.Nodes[0]
	require.NoError(t, n.WriteKey(transport.GenerateKey().Text()))
	command(t, n, "reload")
	awaitStatus(t, n, "the warning", warns("a restart would lock this node out"))
	r, err := n.Run("check", "--config", n.ConfigFile())
	require.NoError(t, err)
	testenv.Contains(t, r.Stdout, "a restart would lock this node out")
	command(t, n, "key", "save", "--config", n.ConfigFile())
	awaitStatus(t, n, "its end", noWarning)
}

// An admin replaces the key with a file that all may read, and follows the warnings.
func TestTheWarningsLeadToAKeyThatWasReplacedByHand(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 1, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	n, key := l.Nodes[0], transport.GenerateKey().Text()
	restart := func() {
		require.NoError(t, n.Stop())
		require.NoError(t, n.StartAgent("--config", n.ConfigFile(), "--last-good"))
	}
	restart()
	lab.Eventually(t, formLimit, "the last good key is saved", func() error {
		_, err := os.Stat(filepath.Join(n.Config.DataDir, "last-good.json"))
		return err
	})
	require.NoError(t, n.WriteKey(key))
	require.NoError(t, os.Chmod(n.Config.KeyFile, 0o644))
	restart()
	statusSays(t, n, "still counts, also after a restart", "chmod 600")
	r, err := n.Run("status")
	if err != nil || strings.Contains(r.Stdout, "save`") {
		t.Errorf("the advice would overwrite the new key: %s%v", r.Stdout, err)
	}
	require.NoError(t, os.Chmod(n.Config.KeyFile, 0o600))
	command(t, n, "reload")
	statusSays(t, n, "still counts", "restart their agents")
	restart()
	statusSays(t, n, "healthy")
	testenv.Contains(t, command(t, n, "key", "show"), key)
}
