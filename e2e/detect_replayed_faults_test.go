package e2e

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
)

// Most of the log is from a time in which the node's server was down, and its check is slower than the replay.
func TestARestartDoesNotRepeatAnOldFault(t *testing.T) {
	longTest(t)
	l := newLab(t, lab.Options{Nodes: 3, Mature: "0s", Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	first, n := l.Nodes[0], l.Nodes[2]
	service := web("sourceip", "tcp/80")
	service.Check = map[string]any{"exec": []string{"/bin/sh", "-c", "sleep 0.4; test ! -e " + n.Path("down")}, "interval": "2s", "fall": 1}
	n.Config.Services = map[string]lab.Service{"web": service}
	require.NoError(t, n.WriteConfig())
	require.NoError(t, l.StartAll())
	require.NoError(t, os.WriteFile(n.Path("down"), nil, 0o600))
	logs := func(words string, from int) {
		lab.Eventually(t, moveLimit, words, func() error {
			if !strings.Contains(n.Log()[from:], words) {
				return errors.New("not yet")
			}
			return nil
		})
	}
	logs("health check failed", 0)
	for i := range 150 {
		command(t, first, "move", "web", fmt.Sprint(i), first.Name)
	}
	require.NoError(t, os.Remove(n.Path("down")))
	logs("event=gain node="+n.Name, len(n.Log()))
	faults := func() int { return strings.Count(first.DebugLog()+l.Nodes[1].DebugLog(), `not_ready="map[web:`) }
	before := faults()
	for range 15 {
		require.NoError(t, n.Stop())
		stopped := len(n.Log())
		require.NoError(t, n.Start())
		logs("health check passed", stopped)
	}
	if again := faults() - before; again > 0 {
		t.Errorf("the leader has committed the fault %d more times", again)
	}
}
