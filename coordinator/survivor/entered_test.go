package survivor

import (
	"testing"

	"earshot/coordinator/coordtest"
	"earshot/internal/cause"
	"earshot/raftstore/cluster"
)

// No leader can take a fault out of the log during a claim, although it may have ended with the peer.
func TestAClaimantOwnsAllDespiteALoggedFault(t *testing.T) {
	st := newLonely(t).history.State
	web, self := st.Services["web"], st.Nodes["a"]
	web.Map = coordtest.MapOf(cluster.Slot{Owner: "b"})
	self.NotReady = map[string]string{"web": cause.RouteText}
	st.Services["web"], st.Nodes["a"] = web, self
	if owner := entered(st, "a").Services["web"].Map.At(0).Owner; owner != "a" {
		t.Errorf("the owner is %q", owner)
	}
	if len(st.Nodes["a"].NotReady) == 0 {
		t.Error("the log's state was changed")
	}
}
