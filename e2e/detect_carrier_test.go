package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// A node that cannot reach the clients, but the other nodes, owns nothing until it reaches the
// clients again (I2).
func TestANodeWithoutCarrierGivesUpItsShare(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 3, Apart: true, Services: webAndEcho("sourceip")})
	unplugged := l.Node("n2")
	require.NoError(t, unplugged.Port.Unplug())
	moved := lab.Eventually(t, moveLimit, "n2 owns nothing", func() error {
		s, err := statusOf(l.Node("n1"))
		if err != nil {
			return err
		}
		if n := s.node("n2"); !n.Alive || n.State != "in" {
			return fmt.Errorf("n2, which follows the cluster: %+v", n)
		}
		for _, v := range s.Services {
			if n := v.owned("n2"); n > 0 {
				return fmt.Errorf("n2 owns %d buckets of %s", n, v.Name)
			}
		}
		return nil
	})
	t.Logf("share moved after %v", moved)
	if out := command(t, l.Node("n1"), "status"); !strings.Contains(out, "no carrier") {
		t.Errorf("the status does not say why:\n%s", out)
	}
	allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
	require.NoError(t, unplugged.Port.Replug())
	t.Logf("whole again after %v", whole(t, l, formLimit))
}
