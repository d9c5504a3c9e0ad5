//go:build machines

package machines

import (
	"strings"
	"testing"

	"earshot/internal/devtools/testenv"
)

// Three machines get the deb, and their administrator types what the README says.
func TestTheReadme(t *testing.T) {
	testenv.Smoke(t)
	t.Parallel()
	l := Start(t, Options{Nodes: 3, Suite: Debian13})
	l.Form(Joined)
	n1 := l.Nodes[0]
	l.RunAll("systemctl is-enabled earshot && systemctl is-active earshot")
	n1.Await("earshot status | grep '^healthy: 3 nodes'")
	l.AwaitServed()
	n1.Run("earshot check")
	n1.Run("earshot which 192.0.2.7 | grep '^n[123] serves'")
	if page := n1.Run("curl -fsS http://127.0.0.1:7441/"); !strings.Contains(page, "n3") {
		t.Errorf("the status page lacks n3:\n%s", page)
	}

	clients := l.Load(Traffic{Downloads: true})
	n1.Run("earshot out n2 --wait")
	l.AwaitShares(n1, l.Nodes[2])
	n1.Run("earshot in n2")
	l.AwaitShares()
	n1.Run("earshot key rotate --yes")
	if seen := clients.Stop(); len(seen.Failed)+len(seen.Cut) > 0 {
		t.Errorf("maintenance breaks connections: %v", seen)
	}

	l.Nodes[2].CutPower()
	l.AwaitServed(l.Nodes[:2]...)
	n1.Await("earshot events --since 12h | grep 'n3 is down'")
	l.Nodes[2].Boot()
	l.AwaitServed()

	l.Nodes[2].Run("earshot leave --yes")
	l.AwaitServed(l.Nodes[:2]...)
}
