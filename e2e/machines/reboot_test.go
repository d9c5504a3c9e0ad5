//go:build machines

package machines

import (
	"flag"
	"testing"
)

var rounds = flag.Int("rounds", 6, "how often each of three nodes reboots; the other clusters have at most two rounds")

// Each node reboots in turn, without `earshot out`.
func TestRollingReboots(t *testing.T) {
	onAllClusters(t, func(l *Lab, kind Kind) {
		l.Form(kind)
		count := *rounds
		if len(l.Nodes) < 3 || kind != Joined {
			count = min(count, 2)
		}
		clients := l.Load(Traffic{Downloads: true})
		l.planned(l.t, func() {
			for range count {
				for _, m := range l.Nodes {
					m.Reboot()
					l.AwaitShares()
				}
			}
		})
		// Of two nodes, the manual also promises that no client waits.
		if seen := clients.Stop(); len(seen.Failed)+len(seen.Cut) > 0 || len(l.Nodes) == 2 && !seen.Unnoticed() {
			l.t.Errorf("%d rounds: %v", count, seen)
		}
	})
}
