package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
)

func TestAWrongNameInFollowsIsNamed(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 1, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	n := l.Nodes[0]
	n.Config.Services["typo"] = lab.Service{Address: secondAddr.String() + "/24", Interface: "eth1", Follows: "wbe"}
	n.Config.Services["wrong"] = lab.Service{Address: secondAddr.Next().String() + "/24", Interface: "eth1", Follows: "web"}
	require.NoError(t, n.WriteConfig())
	c, _ := runCheck(t, n)
	for _, words := range []string{"follows wbe, which is no service", "follows web, which lacks `active: one`"} {
		if !c.says("warn", words) {
			t.Errorf("check does not say %q: %+v", words, c.Findings)
		}
	}
	command(t, n, "reload")
	awaitStatus(t, n, "the status has the name", warns("follows wbe"))
}
