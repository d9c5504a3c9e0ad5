package e2e

import (
	"testing"
	"time"

	"earshot/e2e/internal/duel"
)

func TestADeafNodesConnectionsAreResetG3(t *testing.T) {
	either, follower := ofEither(duel.Deafen()), inTurn(duel.Deafen().OfFollower())
	runDuels(t, victimsAreReset, []duelCase{
		{"2 nodes", duel.Options{Nodes: 2}, nil, either},
		{"3 nodes", duel.Options{Nodes: 3}, nil, either},
		{"quiet", duel.Options{Nodes: 3, Quiet: true}, nil, follower},
		{"IPv6", duel.Options{Nodes: 2, IPv6: true}, nil, follower},
	})
}

func TestConnectionsBehindAPolicyOfDropAreResetG3(t *testing.T) {
	once := inTurn(duel.KeepDroppingInput())
	runDuels(t, victimsAreReset, []duelCase{
		{"2 nodes", duel.Options{Nodes: 2}, nil, ofEither(duel.KeepDroppingInput())},
		{"quiet", duel.Options{Nodes: 3, Quiet: true}, nil, once},
		{"IPv6", duel.Options{Nodes: 3, IPv6: true}, nil, once},
	})
}

// No successor knows the idle ones.
func TestADeafUnicastNodesBusyConnectionsAreResetG3(t *testing.T) {
	runDuels(t, func(t *testing.T, r duel.Result) {
		if r.Busy.Count < r.Busy.Of {
			t.Errorf("reset: %v", r.Busy)
		}
	}, []duelCase{{"3 nodes", duel.Options{Nodes: 3, MACMode: "unicast"}, nil, ofEither(duel.Deafen())}})
}

func TestConnectionsThatWorkOutlastTheGraceG3(t *testing.T) {
	firewall := inTurn(duel.KeepOnlyConnections(10 * time.Second).OfFollower())
	runDuels(t, noneBroken, []duelCase{
		{"2 nodes", duel.Options{Nodes: 2}, nil, ofEither(duel.KeepOnlyConnections(10 * time.Second))},
		{"quiet", duel.Options{Nodes: 2, Quiet: true}, nil, firewall},
		{"IPv6", duel.Options{Nodes: 3, IPv6: true, Quiet: true}, nil, firewall},
		{"unicast", duel.Options{Nodes: 3, MACMode: "unicast"}, nil, firewall},
		{"containers", duel.Options{Nodes: 3, Containers: true}, nil, firewall},
	})
}
