package handoff

import (
	"context"
	"maps"
	"time"

	"earshot/coordinator/protocol"
)

// The log lacks the end of a grace that is waived, or counted in a claim. So the node remembers it for its peer (G4).

// A peerIn names a peer's grace in one service.
type peerIn struct{ peer, service string }

// noteResets notes the graces that the kernel does not keep at the moment. The caller holds the lock.
func (g *graces) noteResets() {
	st := g.Store.State()
	maps.DeleteFunc(g.lastReset, func(of peerIn, _ time.Time) bool {
		_, isMember := st.Nodes[of.peer]
		_, isDefined := st.Services[of.service]
		return !isMember || !isDefined
	})
	for _, all := range []map[string][]string{g.ended, g.waived} {
		for service, peers := range all {
			for _, peer := range peers {
				g.lastReset[peerIn{peer, service}] = time.Now()
			}
		}
	}
}

// Resets handles protocol.PathResets.
func (n *Node) Resets(_ context.Context, peer string) (protocol.ResetsAnswer, error) {
	g := n.graces
	g.mu.Lock()
	defer g.mu.Unlock()
	answer := protocol.ResetsAnswer{Agent: time.Since(g.began), Last: map[string]time.Duration{}}
	for of, at := range g.lastReset {
		if of.peer == peer {
			answer.Last[of.service] = time.Since(at)
		}
	}
	return answer, nil
}
