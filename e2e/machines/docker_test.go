//go:build machines

package machines

import "testing"

func TestDockerHostReboots(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2, Docker: true})
	l.Each(func(m *Machine) {
		m.Run("docker run -d --name app --restart always -p 80:80 server")
		m.Await("curl -fsS " + m.Addr)
	})
	l.Form(Joined)
	clients := l.Load(Traffic{Downloads: true})
	l.Nodes[1].Reboot()
	l.AwaitShares()
	seen := clients.Stop()
	if len(seen.Failed)+len(seen.Cut) > 0 {
		t.Error(seen)
	}
}
