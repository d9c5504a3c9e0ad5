package e2e

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/e2e/internal/duel"
)

func TestADeafNodesConnectionsAreResetG3(t *testing.T) {
	either, follower := ofEither(duel.Deafen()), inTurn(duel.Deafen().OfFollower())
	runDuels(t, victimsAreReset, []duelCase{
		{name: "2 nodes", site: duel.Options{Nodes: 2}, full: either},
		{name: "3 nodes", site: duel.Options{Nodes: 3}, full: either},
		{name: "quiet", site: duel.Options{Nodes: 3, Quiet: true}, full: follower},
		{name: "IPv6", site: duel.Options{Nodes: 2, IPv6: true}, full: follower},
	})
}

func TestConnectionsBehindAPolicyOfDropAreResetG3(t *testing.T) {
	once := inTurn(duel.KeepDroppingInput())
	runDuels(t, victimsAreReset, []duelCase{
		{name: "2 nodes", site: duel.Options{Nodes: 2}, full: ofEither(duel.KeepDroppingInput())},
		{name: "quiet", site: duel.Options{Nodes: 3, Quiet: true}, full: once},
		{name: "IPv6", site: duel.Options{Nodes: 3, IPv6: true}, full: once},
	})
}

// No successor knows the idle ones.
func TestADeafUnicastNodesBusyConnectionsAreResetG3(t *testing.T) {
	runDuels(t, func(t *testing.T, r duel.Result) {
		assert.GreaterOrEqual(t, r.Busy.Count, r.Busy.Of, "reset: %v", r.Busy)
	}, []duelCase{{name: "3 nodes", site: duel.Options{Nodes: 3, MACMode: "unicast"}, full: ofEither(duel.Deafen())}})
}

func TestConnectionsThatWorkOutlastTheGraceG3(t *testing.T) {
	firewall := inTurn(duel.KeepOnlyConnections(10 * time.Second).OfFollower())
	runDuels(t, noneBroken, []duelCase{
		{name: "2 nodes", site: duel.Options{Nodes: 2}, full: ofEither(duel.KeepOnlyConnections(10 * time.Second))},
		{name: "quiet", site: duel.Options{Nodes: 2, Quiet: true}, full: firewall},
		{name: "IPv6", site: duel.Options{Nodes: 3, IPv6: true, Quiet: true}, full: firewall},
		{name: "unicast", site: duel.Options{Nodes: 3, MACMode: "unicast"}, full: firewall},
		{name: "containers", site: duel.Options{Nodes: 3, Containers: true}, full: firewall},
	})
}
