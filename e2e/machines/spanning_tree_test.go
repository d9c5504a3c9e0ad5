//go:build machines

package machines

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The switch runs spanning tree, so the port of a machine that boots forwards only after 6 s. By then its agent
// has taken the other node for dead.
func TestARebootBehindSpanningTree(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	l.Form(Joined)
	require.NoError(l.t, l.Wire.Service.Set("forward_delay", "300")) // hundredths of a second, for each of two states
	require.NoError(l.t, l.Wire.Service.Set("stp_state", "1"))
	for name, end := range map[string]func(*Machine){"a reboot": (*Machine).PowerOff, "the voter loses power": (*Machine).CutPower} {
		l.Step(name, func(t *testing.T) {
			l.restore()
			m, others := l.Leader()
			others[0].Await("journalctl --unit=earshot | grep 'on the clients. network' | tail -1 | grep 'takes over if it fails'")
			m.Run(debugLog)
			end(m)
			l.AwaitServed(others...)
			clients := l.Load(Traffic{Open: true})
			m.Boot()
			l.AwaitShares()
			if seen := clients.Stop(); len(seen.Failed)+len(seen.Broken) > 0 {
				t.Error(seen)
			}
			m.Run("journalctl --boot --unit=earshot | grep 'this node has reached no client'")
		})
	}
}

// debugLog has the next agent log the steps of the protocol.
const debugLog = `mkdir -p /etc/systemd/system/earshot.service.d &&
	{ echo '[Service]'; echo ExecStart=; systemctl cat earshot | grep -m 1 '^ExecStart=' | sed 's/$/ --log-level debug/'; } >/run/debug.conf &&
	cp /run/debug.conf /etc/systemd/system/earshot.service.d/debug.conf && sync`
