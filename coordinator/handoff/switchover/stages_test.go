package switchover

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/raftstore/cluster"
)

func TestStagesOfARoleO1O2(t *testing.T) {
	st := cluster.NewState()
	st.Services["db"] = cluster.Service{Name: "db", Map: coordtest.MapOf(cluster.Slot{Owner: "a", MovedAt: 5})}
	st.Nodes["a"] = cluster.Node{Name: "a", Changed: 5}
	open, shut := kernelState{stage: serving, hasVIP: true}, kernelState{stage: closed, hasVIP: true}
	for name, c := range map[string]struct {
		was              kernelState
		wanted, unleased bool
		kernelsMap       uint64
		want             kernelState
	}{
		"it goes on": {was: open, wanted: true, kernelsMap: 5, want: open},
		"without a lease it loses only the address":  {was: open, wanted: true, unleased: true, kernelsMap: 5, want: kernelState{stage: serving}},
		"it keeps the address for the resets":        {was: open, kernelsMap: 5, want: shut},
		"it has been dead, and is the owner again":   {was: open, wanted: true, kernelsMap: 4, want: shut},
		"its claim has become its map":               {was: kernelState{stage: serving, claimed: true}, wanted: true, kernelsMap: 4, want: open},
		"it does not open before the resets":         {was: shut, wanted: true, kernelsMap: 5, want: shut},
		"a lease brings no address to a closed role": {was: kernelState{stage: closed}, kernelsMap: 5, want: kernelState{stage: closed}},
		"the address goes after the resets":          {was: kernelState{stage: reset, hasVIP: true}, wanted: true, kernelsMap: 5, want: kernelState{stage: released}},
		"it opens when nothing is left":              {was: kernelState{stage: idle}, wanted: true, kernelsMap: 4, want: open},
	} {
		c.want.wanted = c.wanted
		c.want.allowed = true
		now := applyInput{state: st, node: "a", installed: Installed{Index: c.kernelsMap}, leased: !c.unleased}
		assert.Equal(t, c.want, now.next(c.was, request{service: "db", wanted: c.wanted}), name)
	}
}
