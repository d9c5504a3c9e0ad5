package promise

import (
	"testing"

	"earshot/raftstore/cluster"
)

func TestVotersThatAnswerInTurnsMakeAMajorityQ1(t *testing.T) {
	var requests []request
	for i, changed := range []uint64{4, 5, 5, 5} {
		requests = append(requests, request{
			number: uint64(i + 1), self: cluster.Node{Changed: changed}, voters: []cluster.Server{{ID: "a"}, {ID: "b"}, {ID: "c"}}, promised: map[string]bool{},
		})
	}
	notePromises(requests, "a", message{promised: []uint64{2}})
	notePromises(requests, "b", message{promised: []uint64{3}})
	for i, want := range []int{2, 0, 1, 2} {
		if got := requests[i].missing(); got != want {
			t.Errorf("request %d lacks %d promises, want %d", i+1, got, want)
		}
	}
}
