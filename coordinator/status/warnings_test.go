package status

import (
	"fmt"
	"strings"
	"testing"

	"earshot/coordinator/api"
)

// The nodes of a case: V is a voter, n a node without a vote; ! marks one that has failed.
func TestVoteWarnings(t *testing.T) {
	for _, c := range []struct{ nodes, want string }{
		{"V", ""},
		{"V n", "n0 has the only vote"},
		{"n V n!", "n1 has the only vote: if that node fails, the others stop serving, too; start n2 again"},
		{"V n n", "n0 has the only vote: if that node fails, the others stop serving, too; another node gets a vote"},
		{"V V", ""}, // for a moment, until one of them loses its vote
		{"V V V", ""},
		{"V V V n", ""},
		{"V V V V V", ""},
		{"V V V V V n", ""},
		{"V V V!", "1 of 3 voters has failed (n2): one more failure stops the cluster; start n2 again"},
		{"V V V V!", "1 of 4 voters has failed (n3): one more failure stops the cluster"},
		{"V V V V V!", ""},
		{"V V V V! V!", "2 of 5 voters have failed (n3, n4): one more failure stops the cluster"},
		{"V V! V!", "2 of 3 voters have failed (n1, n2): nothing can be changed"},
	} {
		var nodes []api.NodeStatus
		for i, word := range strings.Fields(c.nodes) {
			n := api.NodeStatus{Name: fmt.Sprint("n", i), State: api.StateIn, Voter: word[0] == 'V'}
			if strings.HasSuffix(word, "!") {
				n.State = api.StateFailed
			}
			nodes = append(nodes, n)
		}
		if got := VoteWarning(api.Status{Nodes: nodes}); !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q, want %q", c.nodes, got, c.want)
		}
	}
}
