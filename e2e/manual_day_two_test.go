package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// Every routine job is one command on one node. No file is edited, and no request fails.
func TestRoutineJobsUnderLoad(t *testing.T) {
	longTest(t)
	takePlaces(t, heavyLab)
	l := newLab(t, lab.Options{Nodes: 3})
	serveAPI(t, l.Nodes...)
	n1, n2, n3 := newMachine(t, l.Nodes[0]), newMachine(t, l.Nodes[1]), newMachine(t, l.Nodes[2])
	job := func(m *machine, line string) string {
		t.Helper()
		said := m.sh(line)
		took := lab.Eventually(t, moveLimit, "healthy after "+line, func() error {
			if text, _ := n1.try("earshot status"); !strings.HasPrefix(text, "healthy") {
				return errors.New(text)
			}
			return nil
		})
		t.Logf("healthy %v after: %s", took.Round(time.Millisecond), line)
		return said
	}
	join := func(invitation string) string { return "earshot " + strings.Join(nextCommand(t, invitation), " ") }

	invitation := job(n1, "earshot init "+serviceAddr.String()+" 80")
	awaitShares(t, "the first node serves", n1)
	plan := newConnections(l)
	plan.Rate = 200
	first := generate(t, l, plan)
	job(n3, join(job(n2, join(invitation))))
	files := n1.file("/etc/earshot/earshot.yaml") + n2.file("/etc/earshot/earshot.yaml")

	testenv.Contains(t, job(n2, fmt.Sprintf("earshot service add %s %d --name api --yes", secondAddr, apiPort)), "check      tcp/8443")
	awaitStatus(t, n1.Node, "all nodes serve the new service", owners("api", "n1", "n2", "n3"))
	plan.Target = netip.AddrPortFrom(secondAddr, apiPort)
	second := generate(t, l, plan)
	more := func() {
		require.NoError(t, first.AwaitMore(200, moveLimit))
		require.NoError(t, second.AwaitMore(200, moveLimit))
	}
	more()
	job(n3, "earshot service set api hash=sourceip-sourceport --yes")
	more()
	oldKey, config := n3.file("/etc/earshot/key"), n3.file("/etc/earshot/earshot.yaml")
	job(n1, "earshot key rotate --yes")
	more()
	job(n3, "earshot leave --yes")
	more()
	noFailure(t, "the second service", finish(t, "the second service", second))
	job(n2, "earshot service remove api --yes")

	n3.sh("rm -rf /etc/earshot/* /var/lib/earshot/*")
	n3.add("/etc/earshot/key", oldKey)
	n3.add("/etc/earshot/earshot.yaml", config)
	if text, code := n3.try("chmod 600 /etc/earshot/key; earshot agent"); code == 0 || !strings.Contains(text, "another cluster key") {
		t.Errorf("the node that left returns with the old key: exit status %d\n%s", code, text)
	}
	noFailure(t, "the first service", finish(t, "the first service", first))
	assert.Equal(t, n1.file("/etc/earshot/earshot.yaml")+n2.file("/etc/earshot/earshot.yaml"), files, "a config file has changed")
}
