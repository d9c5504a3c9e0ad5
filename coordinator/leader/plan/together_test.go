package plan

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// Two services of one address, through all that happens to a cluster.
func TestServicesKeepAClientTogetherP37(t *testing.T) {
	st := cluster.NewState()
	apply := func(c cluster.Command) {
		t.Helper()
		var err error
		st, err = st.Apply(st.Index+1, 1, c)
		require.NoError(t, err)
	}
	// rest returns the owners of both services when nothing moves any more.
	rest := func() (ike, natt []string) {
		t.Helper()
		for range 20 {
			if moves := Plan(st, nil, MoveBudget{Even: true, max: 16}); len(moves) > 0 {
				apply(cluster.Command{Assign: &cluster.Assign{Epoch: st.Epoch, Moves: moves}})
			}
		}
		for b, slot := range st.Services["ike"].Map.All() {
			if ike = append(ike, slot.Owner); st.Services["natt"].Map.Len() > 0 {
				natt = append(natt, st.Services["natt"].Map.At(b).Owner)
			}
		}
		return ike, natt
	}
	add := func(name, port string, seed uint32) {
		d := cluster.Definition{Name: name, Address: netip.MustParsePrefix("192.0.2.1/24"), Hash: hashmode.SourceIP, Buckets: 100, Ports: []string{port}, MAC: "01:00:5e:00:02:01"}
		change := KeepAddresses(st, cluster.ChangeServices{Changes: []cluster.ServiceChange{{Service: name, Definition: &d, Seed: seed}}})
		apply(cluster.Command{ChangeServices: &change})
	}
	fails := func(services map[string]string) {
		apply(cluster.Command{SetReadiness: &cluster.SetReadiness{Node: "b", NotReady: services}})
	}
	for _, name := range []string{"a", "b", "c"} {
		apply(cluster.Command{Join: &cluster.Join{Name: name, ServerID: name, Weight: 1}})
	}
	add("ike", "udp/500", 1)
	rest()
	apply(cluster.Command{Pin: &cluster.Pin{Service: "ike", Buckets: "3-9", Node: "c"}})
	apply(cluster.Command{Pin: &cluster.Pin{Service: "ike", Buckets: "3-9"}})
	before, _ := rest()
	add("natt", "udp/4500", 2)
	if ike, natt := rest(); !slices.Equal(ike, before) || !slices.Equal(natt, before) || !Together(st.Services["ike"], st.Services["natt"]) {
		t.Fatalf("a new service: the owners were %v, and are %v and %v", before, ike, natt)
	}
	fails(map[string]string{"ike": "no answer"})
	if ike, natt := rest(); !slices.Equal(natt, before) || slices.Contains(ike, "b") {
		t.Fatalf("one check fails: the owners are %v and %v", ike, natt)
	}
	fails(nil)
	if ike, natt := rest(); !slices.Equal(ike, before) || !slices.Equal(natt, before) {
		t.Fatalf("it passes again: the owners were %v, and are %v and %v", before, ike, natt)
	}
	apply(cluster.Command{NodeDead: &cluster.NodeDead{Node: "a", Term: 1, Epoch: st.Epoch, Moves: AfterDeath(st, "a")}})
	if ike, natt := rest(); !slices.Equal(ike, natt) || slices.Contains(ike, "a") {
		t.Fatalf("a node dies: the owners are %v and %v", ike, natt)
	}
}
