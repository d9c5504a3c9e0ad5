package setup

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/api"
)

// Who forgot to start the server learns it from the command, and not from clients.
func TestANewNodeSaysWhatItCannotServe(t *testing.T) {
	var out strings.Builder
	Machine{Out: &out, Node: "n3"}.sayWhatIsMissing(api.Status{Services: []api.ServiceStatus{
		{Name: "web", Nodes: []api.ShareStatus{{Name: "n1", Unfit: "status is 404"}, {Name: "n3", Unfit: "connection refused"}}},
		{Name: "dns", Nodes: []api.ShareStatus{{Name: "n3"}}},
	}})
	assert.Equal(t, "warning    it cannot serve web: connection refused\n", out.String())
}

// Who typed `earshot init` on two machines and then joins one to the other must learn that they are two
// clusters.
func TestANodeOfAnotherClusterIsNoMember(t *testing.T) {
	s := api.Status{Nodes: []api.NodeStatus{{Name: "n1", Listen: "192.168.56.11:7440"}, {Name: "n2", Listen: "192.168.56.12:7440"}}}
	s.Cluster.Node = "n2"
	for host, member := range map[string]bool{"192.168.56.11:7440": true, "192.168.56.13:7440": false, "n1:7440": true} {
		if err := (Machine{Out: io.Discard}).joined(s, host); (err == nil) != member {
			t.Errorf("%s: %v", host, err)
		}
	}
}
