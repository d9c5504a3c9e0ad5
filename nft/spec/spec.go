package spec

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"earshot/hashmode"
)

// A Ruleset is what the kernel of this node is to do. Equal rulesets give equal rules.
type Ruleset struct {
	// Index is the log index of the map from which the ruleset was made. The kernel stores it
	// together with the buckets, and it never goes back (rule P11).
	Index uint64
	// Claim says that this is no map: the node serves all buckets, because its peers are silent. The kernel stores that
	// in place of the index, and a later process does not take it for a map.
	Claim bool
	// Guarded says that the node's own buckets are in TakingOver, because it is not sure that it reaches
	// clients (rule S17). The rules are the same without it.
	Guarded bool
	// QueuePackets lets the rules queue packets that this node cannot judge alone (rule P24). Without it, buckets in
	// TakingOver are treated as Draining, and protocols without a SYN change their node at once (rule P19).
	QueuePackets bool
	// KeepSYNs is how many SYNs a second the rules keep for a failover, in the queue KeepQueueNumber (rule K2).
	// With 0 they keep nothing. It needs QueuePackets.
	KeepSYNs int
	// Services are in any order. Their names are unique.
	Services []Service
}

// A Service is a virtual IP, or some of its ports, with this node's part of the buckets.
type Service struct {
	// Name is part of the names of the service's sets, such as web_states.
	Name string
	// Address is the virtual IP.
	Address netip.Addr
	// Interface leads to the clients.
	Interface string
	// MAC is the cluster MAC: a multicast MAC or a stealth MAC (see [Stealth]).
	MAC net.HardwareAddr
	// Hash says how a packet's bucket is computed. It is the same on all nodes.
	Hash hashmode.Spec
	// Ports are the ports of the service. None means all ports.
	Ports []Port
	// Relay is for a service that has, or had, mac_mode: unicast.
	Relay Relay
	// OwnMAC is this node's own MAC, if clients get that in place of the cluster MAC because the node serves alone (rule
	// N9). Frames to the cluster MAC are accepted all the same.
	OwnMAC NodeMAC

	// Own has the buckets in which this node accepts every packet.
	Own hashmode.Set
	// TakingOver has buckets that former owners have not released yet. Packets of new flows wait in
	// the queue.
	TakingOver hashmode.Set
	// TakenOver has buckets in which former owners may still have flows, although they have released them. New TCP
	// connections are accepted. Packets of other protocols wait in the queue, if their flow is unknown here, until the
	// former owners have been asked.
	TakenOver hashmode.Set
	// Draining has buckets that went to another node. This node serves only the flows that it knows.
	Draining hashmode.Set
	// Spared are the buckets of Own in which another node may have TCP connections, so that none is reset. Fenced are
	// the buckets of Draining in which this node has only TCP connections left (G1).
	Spared, Fenced hashmode.Set
	// Grace lets open TCP connections go on without a lease (rule G2).
	Grace bool
	// Successor has buckets that come to this node if their owner dies (rule K1). It opens none of them.
	Successor hashmode.Set

	// RepeatUDP lets the successor keep datagrams, too, although a dead node may have served them (rule K6).
	RepeatUDP bool
	// UDPTimeout is how long conntrack remembers an idle UDP flow; 0 for the kernel's setting. A kernel
	// without such timeouts ignores it.
	UDPTimeout time.Duration

	// Refuse makes this node refuse new flows that it would otherwise accept: clients get an error at once. Flows that
	// are known here go on.
	Refuse bool
	// MayRefuse keeps the rules for Refuse in place, so that only a set has to change. A kernel that cannot refuse
	// ignores it, and accepts the flows.
	MayRefuse bool
	// CountNew makes the kernel count new flows. A kernel that cannot count ignores it.
	CountNew bool

	// RedirectTo is the own address of another node. If it is valid, new flows of this node's programs and
	// containers go there by NAT.
	RedirectTo netip.Addr
	// MayRedirect keeps the NAT hooks in place, because redirected flows break without them. A kernel that
	// has no NAT ignores both.
	MayRedirect bool
	// ClosesOthers drops new flows to those ports of the address that no service names.
	ClosesOthers bool
	// Main makes the service decide about those ports, in place of the address's first service by name.
	Main bool

	// Single says that one node at a time has the address, so no packet is relayed or rewritten (rule O3). The
	// address has no other service. Absent: this node has only its rules (rule O1).
	Single, Absent bool
}

// Opening returns the buckets in which flows may begin on this node.
func (s Service) Opening() hashmode.Set { return hashmode.UnionOf(s.Own, s.TakenOver, s.TakingOver) }

// Concerned returns the buckets that concern this node. All others are foreign.
func (s Service) Concerned() hashmode.Set { return hashmode.UnionOf(s.Opening(), s.Draining) }

// Has reports whether the service has any port of a protocol.
func (s Service) Has(protocol Protocol) bool {
	return len(s.Ports) == 0 || slices.ContainsFunc(s.Ports, func(p Port) bool { return p.Protocol == protocol })
}

// NamedPorts returns the ports that the service names; none means all (see [hashmode.Decide]).
func (s Service) NamedPorts() []Port { return s.Ports }

// Spec returns the hash of the service.
func (s Service) Spec() hashmode.Spec { return s.Hash }

// Clone returns a copy whose services can be replaced without a change of rs.
func (rs Ruleset) Clone() Ruleset {
	rs.Services = slices.Clone(rs.Services)
	return rs
}

// Changed returns the services that have other buckets than in a ruleset before. ok is false if more
// has changed than buckets and the index.
func (rs Ruleset) Changed(before Ruleset) (changed []Service, ok bool) {
	if rs.QueuePackets != before.QueuePackets || rs.KeepSYNs != before.KeepSYNs || len(rs.Services) != len(before.Services) {
		return nil, false
	}
	for i, s := range rs.Services {
		b := before.Services[i]
		switch {
		case s.Name != b.Name, s.Address != b.Address, s.Interface != b.Interface, !bytes.Equal(s.MAC, b.MAC), s.Hash != b.Hash,
			!slices.Equal(s.Ports, b.Ports), s.MayRefuse != b.MayRefuse, s.CountNew != b.CountNew,
			s.RedirectTo != b.RedirectTo, s.MayRedirect != b.MayRedirect, s.ClosesOthers != b.ClosesOthers, s.Main != b.Main, !s.Relay.sameRules(b.Relay),
			s.OwnMAC != b.OwnMAC, s.Single != b.Single, s.Absent != b.Absent, s.RepeatUDP != b.RepeatUDP, s.UDPTimeout != b.UDPTimeout, s.Grace != b.Grace:
			return nil, false
		case s.Refuse != b.Refuse, !s.Relay.sameSets(b.Relay), !s.Successor.Equal(b.Successor), !s.Spared.Equal(b.Spared), !s.Fenced.Equal(b.Fenced),
			!s.Own.Equal(b.Own), !s.TakenOver.Equal(b.TakenOver), !s.TakingOver.Equal(b.TakingOver), !s.Draining.Equal(b.Draining):
			changed = append(changed, s)
		}
	}
	return changed, true
}

// Structure is a text that changes only if more than the index and the buckets change.
func (rs Ruleset) Structure() string {
	var out strings.Builder
	fmt.Fprintf(&out, "hold %v, keep %d\n", rs.QueuePackets, rs.KeepSYNs)
	for _, s := range rs.Services {
		fmt.Fprintf(&out, "%s %s %s %s %v %v %v %v\n", s.Name, s.Address, s.Interface, s.MAC, s.Hash, s.Ports, s.MayRefuse, s.CountNew)
		fmt.Fprintln(&out, s.RedirectTo, s.MayRedirect, s.ClosesOthers, s.RepeatUDP, s.UDPTimeout, s.Grace)
		if s.Main {
			fmt.Fprintln(&out, "main")
		}
		if s.Single {
			fmt.Fprintln(&out, "single", s.Absent)
		}
		if s.OwnMAC.valid() {
			fmt.Fprintln(&out, "own MAC")
		}
		if r := s.Relay; r.On() {
			fmt.Fprintln(&out, "relay", r.Self, r.Peers, r.Unicast)
		}
	}
	return out.String()
}
