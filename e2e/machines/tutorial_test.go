//go:build machines

package machines

import (
	"regexp"
	"testing"
	"time"
)

// The third machine is the client.
func TestTheTutorial(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 3, Suite: Debian13, Bare: true})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	r := pageRunner{t: t, machines: map[string]*Machine{"n1": n1, "n2": n2, "client": l.Nodes[2]}}
	for _, m := range l.Nodes[:2] {
		m.Run("mv " + m.Put(Deb()) + " " + home + "/earshot.deb")
	}
	r.manualSteps = map[string]func(){
		"your client gets n2": func() { // the seed of the hash is random
			l.AwaitShares(n1, n2)
			if bucket := regexp.MustCompile(`bucket (\d+)`).FindStringSubmatch(n1.Run("earshot which " + l.Nodes[2].Addr)); bucket != nil {
				n1.Run("earshot move web " + bucket[1] + " n2")
				l.Nodes[2].Await("curl -s http://" + VIP + "/ | grep n2")
				n1.Run("earshot move --unpin web " + bucket[1])
			}
		},
		"n1 loses power": func() { l.AwaitShares(n1, n2); n1.CutPower() },
		"n1 boots":       n1.Boot,
	}
	began := time.Now()
	r.follow("tutorial.md")
	t.Logf("the tutorial took %v", time.Since(began).Round(time.Second))
}
