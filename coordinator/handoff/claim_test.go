package handoff

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// claimed has the node claim by its state, and returns what its kernel has of a service then.
func claimed(t *testing.T, n *Node, service string) spec.Service {
	t.Helper()
	n.applier.claimed = n.shared.Store.State()
	expect(t, "error", n.applier.apply(), nil)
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
	expect(t, "the peer's buckets with survive", claimed(t, n, "web").Own.String(), "0-3")
	expect(t, "its own with fence", claimed(t, n, "db").Heard().String(), "")
	expect(t, "interfaces found", len(n.shared.vipInterfaces.known()), 1)
	h.Change("web", func(d *cluster.Definition) { d.Nodes = []string{"b"} })
	expect(t, "a service of the peer alone", claimed(t, n, "web").Own.String(), "")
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
			claimed(t, n, "db")
			synctest.Wait() // the connections are reset
			expect(t, barred+" is barred", claimed(t, n, "db").Own.String(), want)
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
	expect(t, "by the map", h.State.RedirectTarget("a", "web"), "b")
	expect(t, "in a claim", claimed(t, n, "web").RedirectTo.IsValid(), false)
}

func TestAClaimKeepsGracesG6(t *testing.T) {
	n, h, _ := mixedSite(t)
	h.Join("b", 1)
	expect(t, "spared without a grace", claimed(t, n, "web").Spared.String(), "")
	for _, name := range h.State.ServiceNames() {
		h.Change(name, func(d *cluster.Definition) { d.Grace = time.Second })
	}
	expect(t, "its own connections with fence", claimed(t, n, "db").Fenced.String(), "0-3")
	expect(t, "spared in the grace", claimed(t, n, "web").Spared.String(), "0-3")
	n.applier.graces.ended = map[string][]string{"web": {"b"}}
	expect(t, "spared after it", claimed(t, n, "web").Spared.String(), "")

	for name, c := range map[string]struct{ guard, noQueue, accepts bool }{
		"without a guard": {accepts: true},
		"on guard":        {guard: true},
		"without a queue": {guard: true, noQueue: true, accepts: true},
	} {
		n, h, _ := mixedSite(t)
		h.Must(cluster.Command{Join: &cluster.Join{Name: "b", ServerID: "b", NoQueue: c.noQueue}})
		n.Guard(c.guard, true, false)
		claimed(t, n, "web")
		expect(t, name+": connections beyond the map", n.applier.graces.beyondMap(), c.accepts)
	}
}

func TestAClaimantIsTheEntryU8(t *testing.T) {
	n, h, kernel := mixedSite(t)
	h.Join("b", 1)
	kernel.MAC = spec.NodeMAC{2}
	expect(t, "with multicast", claimed(t, n, "web").Relay.Entry, false)
	for name, v := range h.State.Services {
		v.Relay = cluster.Relay{Unicast: true, Since: 1}
		h.State.Services[name] = v
	}
	n.applier.resync()
	expect(t, "with unicast", claimed(t, n, "web").Relay.Entry, true)
	expect(t, "with fence", claimed(t, n, "db").Relay.Entry, false)
}

func TestAClaimIsNoMapS11(t *testing.T) {
	n, h, kernel := mixedSite(t)
	n.progress.applied.Store(h.State.Index)
	claimed(t, n, "web")
	expect(t, "the map of an earlier process", n.Applied(), 0)
	n.applier.claimed = nil
	expect(t, "error", n.applier.apply(), nil)
	claimed(t, n, "web")
	expect(t, "the map of this process", n.Applied(), h.State.Index)

	kernel.ApplyError = errors.ErrUnsupported
	expect(t, "the same claim writes nothing", n.applier.apply(), nil)
	n.applier.resync()
	expect(t, "a repair fails", errors.Is(n.applier.apply(), errors.ErrUnsupported), true)
}

func TestALastNodeSparesOnlyTheBucketsOfLivingPeersG6(t *testing.T) {
	n, h, _ := mixedSite(t)
	h.Join("b", 1)
	h.Join("c", 1)
	h.Pin("0-1", "b")
	h.Pin("2-3", "c")
	expect(t, "a service with survive", claimed(t, n, "web").Own.String(), "")
	h.Change("web", func(d *cluster.Definition) { d.QuorumLoss, d.Grace = cluster.QuorumLossLastNode, time.Second })
	n.applier.graces.setClaim(h.State)
	expect(t, "spared at first", claimed(t, n, "web").Spared.String(), "0-3")
	n.applier.graces.ended["web"] = []string{"b"}
	expect(t, "spared after one grace", claimed(t, n, "web").Spared.String(), "2-3")
}
