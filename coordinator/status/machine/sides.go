package machine

import (
	"fmt"
	"hash/crc32"
	"net/netip"
	"slices"
	"strings"

	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A side is this node's part of a split brain.
type side struct {
	state    *cluster.State
	serverID string
	decides  bool
}

// conflictsWith reports whether another machine's greeting shows that it serves an address of this side, and should not.
func (s side) conflictsWith(g spec.Greeting) bool {
	n := s.state.Nodes[g.Node]
	stranger, copied, dead := n.ServerID != g.ServerID, g.ServerID == s.serverID, n.Failed && s.decides
	return (stranger || copied || dead) && s.has(g.Address)
}

func (s side) has(address netip.Addr) bool {
	for _, v := range s.state.Services {
		if v.Address.Addr() == address {
			return true
		}
	}
	return false
}

// running names the nodes whose agents serve.
func (s side) running() []string {
	return slices.DeleteFunc(s.state.NodeNames(), func(name string) bool {
		n := s.state.Nodes[name]
		givenUp := n.ServerID == ""
		return givenUp || n.Failed || n.Witness || n.Restarting()
	})
}

// rank is greater for the side that should go on: the recovered one, else the larger one, else the one with more changes.
// To stop a node is a change, so the size must count first, or the advice would turn while somebody follows it.
// Agents of all releases compare these texts.
func (s side) rank() string {
	running := s.running()
	var ids []byte
	for _, name := range running {
		ids = append(ids, s.state.Nodes[name].ServerID...)
	}
	return fmt.Sprintf("%08x%04x%016x%08x", s.state.Index/cluster.RecoveryGap, len(running), s.state.Epoch, crc32.ChecksumIEEE(ids))
}

// toStop names the machines that should give way. Both sides name the same machines.
func (s side) toStop(conflicting []spec.Greeting) string {
	var names []string
	best := ""
	for _, g := range conflicting {
		if g.ServerID == s.serverID { // only the operator knows the original
			return "the machine that is a copy of " + g.Node
		}
		names = append(names, g.Node)
		best = max(best, g.Rank)
	}
	if best > s.rank() {
		return strings.Join(s.without(names), ", ") + " of this side"
	}
	return strings.Join(slices.Compact(names), ", ") + " of the other side"
}

// without is running without the conflicting nodes. A side that has just started has not declared them dead yet.
func (s side) without(conflicting []string) []string {
	return slices.DeleteFunc(s.running(), func(name string) bool {
		return slices.Contains(conflicting, name) && s.state.Nodes[name].ServerID != s.serverID
	})
}

func (s side) warning(address netip.Addr, conflicting []spec.Greeting) warning.Warning {
	var names []string
	for _, g := range conflicting {
		names = append(names, fmt.Sprintf("%s (MAC %s on %s)", g.Node, g.MAC, g.Interface))
	}
	return warning.OtherCluster.Of(address.String(),
		"another cluster serves %s, too: %s; to end this split brain, compare `earshot service list` on both sides, and run `systemctl disable --now earshot && earshot flush` on %s",
		address, strings.Join(names, ", "), s.toStop(conflicting))
}
