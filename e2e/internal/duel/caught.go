package duel

import (
	"net/netip"
	"slices"
	"time"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// A node may lose its power between a handshake and its first reply. The client cannot tell that from a survivor that
// accepts a connection and stays silent. Only the wire shows which node has accepted it.

// A silence is a new connection whose handshake was complete, and whose first request got no answer.
type silence struct {
	client netip.AddrPort
	began  time.Time
}

// noteCaught sets Result.Caught.
func (r *round) noteCaught(wire *load.Capture) error {
	_, err := wire.Answers(load.TCP) // Answerer needs it
	r.result.Caught = r.countCaught(r.clients.silent, func(client netip.AddrPort) string {
		node, _ := wire.Answerer(load.TCP, client, netip.AddrPortFrom(r.Address, port))
		return node
	})
	return err
}

// countCaught counts the connections that a node had accepted just before it lost its power.
func (r *round) countCaught(silent []silence, accepterOf func(client netip.AddrPort) string) (count int) {
	for _, s := range silent {
		justBefore := s.began.Before(r.off) && r.died.Sub(s.began) < Prompt
		accepter := accepterOf(s.client)
		if justBefore && slices.ContainsFunc(r.dead, func(n *lab.Node) bool { return n.Name == accepter }) {
			count++
		}
	}
	return count
}
