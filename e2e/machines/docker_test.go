//go:build machines

package machines

import "testing"

func pairPageRunner(l *Lab) *pageRunner {
	return &pageRunner{t: l.t, machines: map[string]*Machine{"n1": l.Nodes[0], "n2": l.Nodes[1]}, each: l.Nodes}
}

func TestDockerHostReboots(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2, Docker: true})
	pairPageRunner(l).follow("containers.md#A server in Docker")
	l.AwaitShares()
	clients := l.Load(Traffic{Downloads: true})
	l.Nodes[1].Reboot()
	l.AwaitShares()
	seen := clients.Stop()
	if len(seen.Failed)+len(seen.Cut) > 0 {
		t.Error(seen)
	}
}
