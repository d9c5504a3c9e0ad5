package switchover

import (
	"testing"

	"earshot/coordinator/coordtest"
	"earshot/raftstore/cluster"
)

func TestStagesOfAPostO1O2(t *testing.T) {
	st := cluster.NewState()
	st.Services["db"] = cluster.Service{Definition: cluster.Definition{Name: "db"}, Map: coordtest.MapOf(cluster.Slot{Owner: "a", MovedAt: 5})}
	st.Nodes["a"] = cluster.Node{Name: "a", Changed: 5}
	open, shut := place{stage: serving, holds: true}, place{stage: closed, holds: true}
	for name, c := range map[string]struct {
		was              place
		wanted, unleased bool
		kernelsMap       uint64
		want             place
	}{
		"it goes on": {was: open, wanted: true, kernelsMap: 5, want: open},
		"without a lease it loses only the address":  {was: open, wanted: true, unleased: true, kernelsMap: 5, want: place{stage: serving}},
		"it keeps the address for the resets":        {was: open, kernelsMap: 5, want: shut},
		"it has been dead, and is the owner again":   {was: open, wanted: true, kernelsMap: 4, want: shut},
		"its claim has become its map":               {was: place{stage: serving, claimed: true}, wanted: true, kernelsMap: 4, want: open},
		"it does not open before the resets":         {was: shut, wanted: true, kernelsMap: 5, want: shut},
		"a lease brings no address to a closed post": {was: place{stage: closed}, kernelsMap: 5, want: place{stage: closed}},
		"the address goes after the resets":          {was: place{stage: reset, holds: true}, wanted: true, kernelsMap: 5, want: place{stage: released}},
		"it opens when nothing is left":              {was: place{stage: idle}, wanted: true, kernelsMap: 4, want: open},
	} {
		c.want.wanted = c.wanted
		c.want.allowed = true
		now := turn{state: st, node: "a", opened: Installed{Index: c.kernelsMap}, leased: !c.unleased}
		if got := now.next(c.was, "db", c.wanted, false); got != c.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
