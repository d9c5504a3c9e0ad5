package status

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/coordtest"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// By sourcenet, all clients of a network have one bucket and one node, which
// the answer and the status tell from the replicated definition alone.
func TestWhichByNetwork(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	d := coordtest.Definition("web", 1024)
	d.Hash, d.Prefix = hashmode.SourceNet, 20
	h.Must(cluster.Command{Define: &cluster.Define{Seed: 7, Definition: d}})
	h.Replan()
	ask := func(client string) api.Which {
		t.Helper()
		w, err := Which(h.State, "web", client, "")
		require.NoError(t, err, client)
		require.Equal(t, "a", w.Node, client)
		return w
	}
	first := ask("198.51.100.7")
	for _, same := range []string{"198.51.96.1:80", "198.51.111.255"} {
		assert.Equal(t, first.Bucket, ask(same).Bucket, "%s has the bucket of its network", same)
	}
	assert.NotEqual(t, first.Bucket, ask("198.51.112.1").Bucket, "the bucket of another network")
	if s := (facts{state: h.State}).status().Services[0]; s.Hash != "sourcenet" || s.Prefix != 20 {
		t.Errorf("status: by %s /%d", s.Hash, s.Prefix)
	}
}

// A port that no client can reach has no node. A range has all its ports.
func TestWhichRefusesAPortThatIsNotServed(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	d := coordtest.Definition("web", 4)
	d.Ports = []string{"tcp/443", "tcp/8000-8999"}
	h.Must(cluster.Command{Define: &cluster.Define{Seed: 7, Definition: d}})
	h.Replan()
	for port, served := range map[string]bool{"tcp/443": true, "tcp/8443": true, "tcp/80": false, "udp/443": false} {
		if w, err := Which(h.State, "web", "198.51.100.7", port); (err == nil) != served {
			t.Errorf("%s: %+v, %v", port, w, err)
		}
	}
}
