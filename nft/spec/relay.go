package spec

import (
	"bytes"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"

	"earshot/hashmode"
)

// A NodeMAC is the MAC of a node's own interface. The zero value means none.
type NodeMAC [6]byte

// ParseNodeMAC reads the text that String returns.
func ParseNodeMAC(text string) (NodeMAC, error) {
	hw, err := net.ParseMAC(text)
	if err != nil || len(hw) != len(NodeMAC{}) || !NodeMAC(hw).valid() {
		return NodeMAC{}, fmt.Errorf("%q is not the MAC of an Ethernet interface", text)
	}
	return NodeMAC(hw), nil
}

func (m NodeMAC) String() string { return net.HardwareAddr(m[:]).String() }

// Compare orders MACs by their bytes.
func (m NodeMAC) Compare(n NodeMAC) int { return bytes.Compare(m[:], n[:]) }

func (m NodeMAC) valid() bool { return m != NodeMAC{} && m[0]&1 == 0 }

// A Relay says how a frame to this node's own MAC reaches the nodes that it concerns. With the zero
// value, the service has no relay rules.
type Relay struct {
	// Self is the MAC of the service's interface on this node.
	Self NodeMAC
	// Peers are the MACs of all other nodes, in any fixed order. They include dead nodes, because a
	// change of them rewrites rules.
	Peers []NodeMAC
	// Unicast gives clients the entry node's MAC in place of the cluster MAC. Without it, frames of clients that still
	// use this node's MAC are relayed all the same (rule U9).
	Unicast bool
	// Entry makes this node reply to ARP and neighbour solicitations for the address (rule U5).
	Entry bool
	// Sole has the buckets that concern one node alone, by its MAC: Self or one of Peers. Frames of
	// all other buckets are copied to every node (rule U1).
	Sole map[NodeMAC]hashmode.Set
}

// On reports whether the service has relay rules.
func (r Relay) On() bool { return r.Self != NodeMAC{} }

// IsNode reports whether a MAC belongs to this node or to a peer.
func (r Relay) IsNode(mac net.HardwareAddr) bool {
	return r.On() && len(mac) == len(r.Self) && (NodeMAC(mac) == r.Self || slices.Contains(r.Peers, NodeMAC(mac)))
}

func (r Relay) sameRules(q Relay) bool {
	return r.Self == q.Self && r.Unicast == q.Unicast && slices.Equal(r.Peers, q.Peers)
}

func (r Relay) sameSets(q Relay) bool {
	return r.Entry == q.Entry && maps.EqualFunc(r.Sole, q.Sole, hashmode.Set.Equal)
}

func (r Relay) check(buckets int) error {
	if !r.On() {
		if r.Unicast {
			return fmt.Errorf("%w: unicast without this node's MAC", errInvalid)
		}
		return nil
	}
	for _, mac := range append(slices.Clip(r.Peers), r.Self) {
		if !mac.valid() {
			return fmt.Errorf("%w: %s is no MAC of a node", errInvalid, mac)
		}
	}
	var all hashmode.Set
	count := 0
	for mac, sole := range r.Sole {
		if !r.IsNode(mac[:]) {
			return fmt.Errorf("%w: buckets are relayed to %s, which is no node", errInvalid, mac)
		}
		all = hashmode.UnionOf(all, sole)
		count = count + sole.Len()
	}
	if all.Len() != count {
		return fmt.Errorf("%w: a bucket is relayed to two nodes", errInvalid)
	}
	for _, last := range all.Ranges() {
		if int(last) >= buckets {
			return fmt.Errorf("%w: relayed bucket %d of %d", errInvalid, last, buckets)
		}
	}
	return nil
}

// Relay returns what the services of an address say about it together, without Sole. It is unicast, or
// this node is its entry, if one of them says so. Peers are sorted, and Self is not among them.
func (a Address) Relay() Relay {
	var all Relay
	for _, s := range a.Services {
		if r := s.Relay; r.On() {
			all.Self = r.Self
			all.Peers = append(all.Peers, r.Peers...)
			all.Unicast, all.Entry = all.Unicast || r.Unicast, all.Entry || r.Entry
		}
	}
	slices.SortFunc(all.Peers, NodeMAC.Compare)
	all.Peers = slices.DeleteFunc(slices.Compact(all.Peers), func(m NodeMAC) bool { return m == all.Self })
	return all
}

// A RelayLink is what relay rules need to know of their interface.
type RelayLink struct {
	// Ports are the ports of a bridge, and Index is the bridge's index. Other interfaces have neither.
	Ports []string
	Index int
	// Own6 is an IPv6 address of the node itself, or the zero Addr.
	Own6 netip.Addr
}

// An agent marks its probes for address conflicts and its announcements. So nodes know each other's frames
// before they know each other's MACs. Other hosts ignore the mark.
const (
	AgentMark = "\x74\x40"
	// AgentMarkARP is its offset from the start of an ARP packet: in the padding behind it.
	AgentMarkARP = 28
	// AgentMarkIPv6 is its offset in the IPv6 header: in the flow label.
	AgentMarkIPv6 = 2
)

// A RelayUser sends frames for a virtual IP to this node's own MAC.
type RelayUser struct {
	To  netip.Addr
	MAC NodeMAC
	// Own is the sender's address in this node's neighbour table, if it has one.
	Own netip.Addr
}

func (s RelayUser) String() string {
	if s.Own.IsValid() {
		return fmt.Sprintf("%s (%s)", s.Own, s.MAC)
	}
	return s.MAC.String()
}
