package handoff

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/internal/devtools/testenv"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// applyClaim applies the node's state as a claim, and returns a service's rules in the kernel.
func applyClaim(t *testing.T, n *Node, service string) spec.Service {
	t.Helper()
	n.applier.claimed = n.shared.Store.State()
	assert.NoError(t, n.applier.apply())
	for _, s := range n.shared.Kernel.(*coordtest.ModelKernel).Rules.Services {
		if s.Name == service {
			return s
		}
	}
	t.Fatalf("the kernel lacks %s", service)
	return spec.Service{}
}

func TestAClaimOpensOnlyServicesThatSurviveS8(t *testing.T) {
	n, h, _ := mixedSite(t)
	h.Join("b", 1)
	h.Pin("0-3", "b")
	assert.Equal(t, "0-3", applyClaim(t, n, "web").Own.String(), "with survive, the claim opens the peer's buckets")
	assert.Equal(t, "", applyClaim(t, n, "db").Concerned().String(), "with fence, the claim opens no bucket")
	assert.Equal(t, 1, len(n.shared.vipInterfaces.known()), "the interfaces that the claim has looked up")
	h.Change("web", func(d *cluster.Definition) { d.Nodes = []string{"b"} })
	assert.Equal(t, "", applyClaim(t, n, "web").Own.String(), "a service that only the peer may serve")
}

func TestAClaimOpensNoBarredDatabaseO8(t *testing.T) {
	for barred, want := range map[string]string{"b": "0", "a": ""} {
		synctest.Test(t, func(t *testing.T) {
			n, st := oneActive(t, cluster.Slot{Owner: "b", MovedAt: 5})
			db := st.Services["db"]
			survives(&db.Definition)
			db.RoleBy, db.Barred = cluster.RoleByDatabase, []string{barred}
			st.Services["db"] = db
			go func() { _ = n.applier.roles.Run(t.Context()) }()
			applyClaim(t, n, "db")
			synctest.Wait() // the connections are reset
			assert.Equal(t, want, applyClaim(t, n, "db").Own.String(), barred+" is barred")
		})
	}
}

func TestAClaimantSendsNoLocalClientToItsPeer(t *testing.T) {
	n, h, _ := mixedSite(t)
	h.Must(cluster.Command{Join: &cluster.Join{Name: "b", ServerID: "id-b", Listen: "192.0.2.2:7440", Weight: 1}})
	h.Change("web", func(d *cluster.Definition) { d.LocalClients = cluster.LocalClientsRedirect })
	self := h.State.Nodes["a"]
	self.NotReady, self.FallbackReady = map[string]string{"web": "refused"}, map[string]bool{"web": false}
	h.State.Nodes["a"] = self
	assert.Equal(t, "b", h.State.RedirectTarget("a", "web"), "by the map")
	assert.False(t, applyClaim(t, n, "web").RedirectTo.IsValid(), "in a claim")
}

func TestAClaimKeepsGracesG6(t *testing.T) {
	n, h, _ := mixedSite(t)
	h.Join("b", 1)
	assert.Equal(t, "", applyClaim(t, n, "web").Spared.String(), "without a grace, the claim spares no connection")
	for _, name := range h.State.ServiceNames() {
		h.Change(name, func(d *cluster.Definition) { d.Grace = time.Second })
	}
	assert.Equal(t, "0-3", applyClaim(t, n, "db").Fenced.String(), "with fence, the node keeps its own connections in the grace")
	assert.Equal(t, "0-3", applyClaim(t, n, "web").Spared.String(), "in the grace, the claim spares the peer's connections")
	n.applier.graces.ended = map[string][]string{"web": {"b"}}
	assert.Equal(t, "", applyClaim(t, n, "web").Spared.String(), "after the grace, the claim spares no connection")

	for name, c := range map[string]struct{ guard, noQueue, accepts bool }{
		"without a guard": {accepts: true},
		"on guard":        {guard: true},
		"without a queue": {guard: true, noQueue: true, accepts: true},
	} {
		n, h, _ := mixedSite(t)
		h.Must(cluster.Command{Join: &cluster.Join{Name: "b", ServerID: "b", NoQueue: c.noQueue}})
		n.Guard(c.guard, true, false)
		applyClaim(t, n, "web")
		assert.Equal(t, c.accepts, n.applier.graces.beyondMap(), name+": connections beyond the map")
	}
}

func TestAClaimantIsTheEntryU8(t *testing.T) {
	n, h, kernel := mixedSite(t)
	h.Join("b", 1)
	kernel.MAC = spec.NodeMAC{2}
	assert.False(t, applyClaim(t, n, "web").Relay.Entry, "with multicast")
	for name, v := range h.State.Services {
		v.Relay = cluster.Relay{Unicast: true, Since: 1}
		h.State.Services[name] = v
	}
	n.applier.resync()
	assert.True(t, applyClaim(t, n, "web").Relay.Entry, "with unicast")
	assert.False(t, applyClaim(t, n, "db").Relay.Entry, "with fence")
}

func TestAClaimDoesNotCountAsAnAppliedMapS11(t *testing.T) {
	n, h, kernel := mixedSite(t)
	n.progress.applied.Store(h.State.Index)
	applyClaim(t, n, "web")
	testenv.Equal(t, 0, n.Applied(), "the map of an earlier process")
	n.applier.claimed = nil
	assert.NoError(t, n.applier.apply())
	applyClaim(t, n, "web")
	assert.Equal(t, h.State.Index, n.Applied(), "the map of this process")

	kernel.ApplyError = errors.ErrUnsupported
	assert.NoError(t, n.applier.apply(), "the same claim writes nothing")
	n.applier.resync()
	assert.ErrorIs(t, n.applier.apply(), errors.ErrUnsupported, "a repair fails")
}

func TestALastNodeSparesOnlyTheBucketsOfLivingPeersG6(t *testing.T) {
	n, h, _ := mixedSite(t)
	h.Join("b", 1)
	h.Join("c", 1)
	h.Pin("0-1", "b")
	h.Pin("2-3", "c")
	assert.Equal(t, "", applyClaim(t, n, "web").Own.String(), "a service with survive")
	h.Change("web", func(d *cluster.Definition) { d.QuorumLoss, d.Grace = cluster.QuorumLossLastNode, time.Second })
	n.applier.graces.setClaim(h.State)
	assert.Equal(t, "0-3", applyClaim(t, n, "web").Spared.String(), "spared at first")
	n.applier.graces.ended["web"] = []string{"b"}
	assert.Equal(t, "2-3", applyClaim(t, n, "web").Spared.String(), "spared after one grace")
}
