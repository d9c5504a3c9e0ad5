package rules

// With mac_mode: unicast, a client's frame arrives at one node's own MAC. That node does what the switch does with a
// cluster MAC, or less: it sends the frame to the only node that its bucket concerns, and otherwise to all. The
// receivers check bucket and lease as for any frame. So a wrong relay map loses frames, but never makes two nodes serve
// one client.

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"

	"earshot/hashmode"
	"earshot/nft/spec"
)

// A relay is what the addresses of one interface have in common.
type relay struct {
	spec.Relay
	spec.RelayLink
	ifname    string
	addresses []spec.Address // that have relay rules
}

// relayOn returns the relay of an interface with its addresses.
func relayOn(ifname string, all []spec.Address, env environment) relay {
	r := relay{RelayLink: env.links[ifname], ifname: ifname}
	var together spec.Address
	for _, a := range all {
		if a.Relay().On() {
			r.addresses = append(r.addresses, a)
			together.Services = append(together.Services, a.Services...)
		}
	}
	r.Relay = together.Relay()
	return r
}

// outDevice is the interface by which frames leave. A frame that came by a port of a bridge may have to leave by
// another.
func (r relay) outDevice() outDevice {
	if len(r.Ports) > 0 {
		return namedDevice(r.ifname, r.Index)
	}
	return ingressDevice()
}

// fromClient matches frames that no node has relayed (rule U2).
func fromClient(ifname string) []clause {
	return []clause{isEthernet(), etherSource(), notInSet(setNodes(ifname))}
}

// relayRules are the first rules for frames to an address. Frames to the cluster MAC are never relayed: all
// nodes have them (rule U1).
func relayRules(a spec.Address, env environment) []rule {
	if !a.Relay().On() || a.Single() || env.cannotRelay {
		return nil
	}
	return []rule{
		when(slices.Concat([]clause{toHost()}, fromClient(a.Interface), []clause{jump(chainRelay(a.Addr))})...),
		relayTestRule(a.Interface, a.Addr.Is6()),
	}
}

// relayTestRule is for a node's test handshake. It belongs to no bucket, so all nodes get a copy.
func relayTestRule(ifname string, v6 bool, at ...clause) rule {
	return when(slices.Concat([]clause{isIP(netdev, v6), hasTTL(v6, spec.RelayHandshakeTTL), isEthernet()}, at,
		[]clause{etherSource(), inSet(setNodes(ifname)), goTo(chainCopyTest(ifname))})...)
}

func chainCopyTest(ifname string) string { return "test_" + chainCopy(ifname) }

// addRelay adds the sets and chains for the relay and the entry node.
func (t *table) addRelay(r relay, env environment) {
	if !r.On() {
		return
	}
	nodes := set{name: setNodes(r.ifname), key: nftables.TypeEtherAddr, size: len(r.Peers) + 1, comment: "their frames are not relayed again"}
	for _, mac := range append([]spec.NodeMAC{r.Self}, r.Peers...) {
		nodes.fixed = append(nodes.fixed, element{key: string(mac[:])})
	}
	t.sets = append(t.sets, nodes)
	for _, a := range r.addresses {
		for _, s := range relayed(a) {
			t.sets = append(t.sets, relayMap(s), quickSet(setLocal(s.Name), s, "concern this node alone"), entrySet(s))
		}
		if a.Relay().Unicast {
			entry := t.withEntryGrace(a, entryChain(a))
			t.chains = append(t.chains, entry)
		}
	}
	r.addresses = slices.DeleteFunc(r.addresses, spec.Address.Single)
	if env.cannotRelay || len(r.addresses) == 0 {
		return
	}
	for _, a := range r.addresses {
		t.chains = append(t.chains, r.relayChain(a), r.ownerChain(a))
	}
	t.chains = append(t.chains, r.limitChain(chainCopyFragment(r.ifname), maxFragments), r.limitChain(chainCopyError(r.ifname), maxErrors),
		r.copyChain(chainCopy(r.ifname), spec.CopiedTTL), r.copyChain(chainCopyTest(r.ifname), spec.HandshakeTTL))
	if r.Unicast {
		t.chains = append(t.chains, r.returnChain())
	}
	t.addPorts(r)
}

// relayed returns the services of an address that have relay sets.
func relayed(a spec.Address) []spec.Service {
	return slices.DeleteFunc(slices.Clone(a.Services), func(s spec.Service) bool { return !s.Relay.On() })
}

// addPorts relays frames where they enter a bridge. With br_netfilter, which Docker loads, they meet the inet table
// before they reach the bridge's own interface, and that table drops the frames of other nodes' buckets. The bridge's
// own interface keeps its relay rules, for a port that was just added.
func (t *table) addPorts(r relay) {
	if len(r.Ports) == 0 {
		return
	}
	bridged := chainBridged(r.ifname)
	t.chains = append(t.chains, chain{name: bridged, rules: t.byAddress(bridged, dest(), r.addresses, chainRelay)})
	for _, port := range r.Ports {
		t.hook(chainInterface(port), hook{"ingress", *nftables.ChainHookIngress, -500, port},
			[]rule{
				when(isEthernet(), etherDest(r.Self[:]), etherSource(), notInSet(setNodes(r.ifname)), goTo(bridged)),
				relayTestRule(r.ifname, false, etherDest(r.Self[:])), relayTestRule(r.ifname, true, etherDest(r.Self[:])),
			})
	}
}

// relayChain lets only a node with an ordinary lease go by its map. Any other node may have an old map, and copies to
// all nodes (rule U3). Nearly all frames match the first rule.
func (r relay) relayChain(a spec.Address) chain {
	v6 := a.Addr.Is6()
	byMap := goTo(chainOwner(a.Addr))
	ip := isIP(netdev, v6)
	rules := []rule{
		when(ip, noCopy(v6), whole(v6), protocolIn(setLease), byMap),
		when(ip, isCopy(v6), back()).because("a copy whose source MAC was changed"),
		when(ip, fragment(v6), goTo(chainCopyFragment(r.ifname))),
		when(append(ordinaryIn(slotA), byMap)...),
		when(append(ordinaryIn(slotB), byMap)...),
	}
	return chain{name: chainRelay(a.Addr), rules: slices.Concat(rules, r.bucketless(v6), []rule{when(goTo(chainCopy(r.ifname))).because("the map may be old")})}
}

// bucketless has the rules for packets whose source says nothing about the node that they are for.
func (r relay) bucketless(v6 bool) []rule {
	rules := []rule{when(icmpError(v6), goTo(chainCopyError(r.ifname))), when(isTestFrame(), back())}
	if v6 {
		rules = append(rules, when(neighbour(), back()))
	}
	return rules
}

// ownerChain sends a frame to the one node that its bucket concerns, or keeps it if that is this node. A bucket
// that moves between the two look-ups is found by neither, and its frame goes to all, which is always right.
func (r relay) ownerChain(a spec.Address) chain {
	v6 := a.Addr.Is6()
	toAll := goTo(chainCopy(r.ifname))
	protocol := l4protocol()
	if !v6 {
		protocol = headerProtocol(false)
	}
	var rules []rule
	decide := func(s spec.Service, hash hashmode.Spec, match ...clause) {
		match = slices.Clip(append([]clause{isIP(netdev, v6)}, match...))
		if s.Relay.On() {
			rules = append(rules,
				when(append(match, isEthernet(), toOwner(s, hash), setEtherSource(r.Self), counter(), r.outDevice().forward())...).because(whyRelayed),
				when(append(match, bucketHash(hash, source(), v6), inSet(setLocal(s.Name)), accept())...))
		}
		rules = append(rules, when(append(match, toAll)...))
	}
	for _, s := range a.Services {
		for _, port := range dest().hasWith(protocol, s) {
			decide(s, s.Hash, port)
		}
	}
	rules = append(rules, r.bucketless(v6)...)
	decide(a.Services[0], a.Services[0].Hash.SourceOnly())
	return chain{name: chainOwner(a.Addr), rules: rules}
}

// Anybody can send fragments and ICMP errors, and each becomes a frame for every node. So a node limits how many it
// copies in a second. Each kind has its own limit, so that fragments cannot stop path MTU discovery.
const (
	maxFragments = 20_000
	maxErrors    = 1000
)

// limitChain leaves what is over the limit to this node alone.
func (r relay) limitChain(name string, perSecond uint32) chain {
	return chain{name: name, rules: []rule{
		when(more(uint64(perSecond), perSecond/10), counter(), back()).because(whyNotCopied),
		when(goTo(chainCopy(r.ifname))),
	}}
}

// Comments of the rules that count.
const (
	whyRelayed    = "relayed"
	whyCopied     = "copied to all nodes"
	whyNotCopied  = "not copied: too many"
	whyNoConflict = "an agent looks for strangers"
)

// copyChain sends a copy to every peer. The frame itself goes on, and this node decides about it as its peers do.
// Copies are also marked by their TTL, because they would multiply on a node that does not know the source MAC (rule
// U2).
func (r relay) copyChain(name string, mark byte) chain {
	rules := []rule{
		when(isIP(netdev, false), setTTL(false, mark)),
		when(isIP(netdev, true), setTTL(true, mark)),
		when(isEthernet(), setEtherSource(r.Self), counter()).because(whyCopied),
	}
	for _, peer := range r.Peers {
		rules = append(rules, when(isEthernet(), setEtherDest(peer), r.outDevice().duplicate()))
	}
	rules = append(rules, when(isEthernet(), setEtherDest(r.Self)))
	if len(r.Ports) > 0 {
		// The client's MAC is lost. A bridge logs each frame that comes from its own MAC, and would learn a peer's MAC
		// on the wrong port.
		nobody := spec.NodeMAC{0x02, 0, 0, 0, 0x74, 0x40}
		rules = append(rules, when(isEthernet(), setEtherSource(nobody)))
	}
	return chain{name: name, rules: rules}
}

// entryChain drops ARP requests and solicitations for an address unless this node is its entry (U5). Other nodes get a
// reply from every kernel with a lease (U8). A probe for conflicts gets no reply: an agent that starts does not know
// the MACs of the nodes, and would take the entry for a conflicting host.
func entryChain(a spec.Address) chain {
	rules := []rule{dropped(whyNoConflict, isConflictProbe(a.Addr.Is6()))}
	for _, s := range relayed(a) {
		rules = append(rules, when(append(isEntry(s), back())...))
	}
	return chain{name: chainEntry(a.Addr), rules: append(rules, dropped("another node is the entry", fromClient(a.Interface)...))}
}

// leaseProbeRules send a peer's lease probe back while this node has a lease, even without its agent (S20). ARP could
// show the same, but a switch may reply to ARP from its cache. The TTL marks the returned frame, so that the peer does
// not send it back again.
func leaseProbeRules(a spec.Address, env environment) []rule {
	r := relayOn(a.Interface, []spec.Address{a}, env)
	v6 := a.Addr.Is6()
	if !r.Unicast || len(r.Peers) == 0 || a.Single() || env.cannotRelay {
		return nil
	}
	asks := []clause{isIP(netdev, v6), isLeaseProbe(), noCopy(v6), isEthernet(), etherSource(), inSet(setNodes(a.Interface))}
	return []rule{
		when(append(slices.Clip(asks), jump(chainLease))...),
		when(append(asks, setTTL(v6, spec.CopiedTTL), goTo(chainReturn(a.Interface)))...).because("this node has a lease"),
	}
}

// returnChain sends a frame back to the peer that it came from.
func (r relay) returnChain() chain {
	var rules []rule
	for _, peer := range r.Peers {
		rules = append(rules, when(isEthernet(), fromMAC(peer), setEtherDest(peer), setEtherSource(r.Self), r.outDevice().forward()))
	}
	return chain{name: chainReturn(r.ifname), rules: append(rules, when(drop()).because("from this node itself"))}
}

// solicitationRules send the neighbour solicitations for unicast addresses to their entryChain. A node that gives its own
// MAC ignores probes for conflicts, as an entry does.
func solicitationRules(all ...spec.Address) (rules []rule) {
	for _, a := range all {
		if a.Addr.Is6() && a.Relay().Unicast {
			rules = append(rules, when(solicits(a.Addr), jump(chainEntry(a.Addr))))
		} else if a.Addr.Is6() && a.GivesOwnMAC() {
			rules = append(rules, dropped(whyNoConflict, solicits(a.Addr), isConflictProbe(true)))
		}
	}
	return rules
}

// ownNeighbourRules keep a node that is not the entry from telling clients its MAC for an IPv6 address (rule U7). The
// kernel asks for a client's MAC from the address of the pending reply, and the client learns the MAC in that
// solicitation. The kernel also advertises all its addresses after a bond's failover or a migration.
func ownNeighbourRules(a spec.Address, env environment) []rule {
	ip := isIP(inet, true)
	ask := dropped("no address to ask from", ip, solicits(netip.Addr{}))
	if own := env.links[a.Interface].Own6; own.IsValid() {
		ask = when(ip, solicits(netip.Addr{}), setSource6(own), accept()).because("ask as this node")
	}
	rules := []rule{ask}
	for _, s := range relayed(a) {
		rules = append(rules, when(slices.Concat([]clause{isAdvertisement()}, isEntry(s), []clause{accept()})...))
	}
	return append(rules, dropped("another node is the entry", ip, dest().is(netip.IPv6LinkLocalAllNodes()), isAdvertisement()))
}

func relayMap(s spec.Service) set {
	m := bucketSet(mapRelay(s.Name), s, "the one peer that a bucket concerns")
	m.macs = true
	return m
}

func entrySet(s spec.Service) set {
	return ofType(typeofBucket(), set{name: setEntry(s.Name), size: 1, comment: "filled on the entry node"})
}

// fillRelay enters the relay's buckets of a service. Each peer gets a set, so that one can become empty.
func (c contents) fillRelay(s spec.Service) {
	r := s.Relay
	if !r.On() {
		return
	}
	for _, peer := range r.Peers {
		if peer != r.Self {
			c.buckets[setID{family: netdev, name: mapRelay(s.Name), mac: peer}] = r.Sole[peer]
		}
	}
	c.buckets[setID{family: netdev, name: setLocal(s.Name), bitmap: inBitmap(s)}] = r.Sole[r.Self]
	var entry hashmode.Set
	if r.Entry {
		entry.Add(0)
	}
	c.buckets[setID{family: netdev, name: setEntry(s.Name)}] = entry
	if s.Address.Is6() {
		c.buckets[setID{family: inet, name: setEntry(s.Name)}] = entry
	}
}
