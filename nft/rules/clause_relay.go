package rules

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/conn"
	"earshot/nft/spec"
)

// Clauses that relay frames.

// Offsets in the Ethernet header.
const (
	etherDestAt   = 0
	etherSourceAt = 6
)

// store writes reg into the packet.
func store(base expr.PayloadBase, offset, length uint32) *expr.Payload {
	return &expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: reg, Base: base, Offset: offset, Len: length}
}

func setEtherDest(mac spec.NodeMAC) clause { return setEther("daddr", etherDestAt, mac) }

func setEtherSource(mac spec.NodeMAC) clause { return setEther("saddr", etherSourceAt, mac) }

func setEther(field string, offset uint32, mac spec.NodeMAC) clause {
	return clause{fmt.Sprintf("ether %s set %s", field, mac), []expr.Any{
		&expr.Immediate{Register: reg, Data: mac[:]}, store(expr.PayloadBaseLLHeader, offset, 6),
	}}
}

// etherSource is followed by inSet or notInSet.
func etherSource() clause {
	return clause{"ether saddr", []expr.Any{load(expr.PayloadBaseLLHeader, etherSourceAt, 6)}}
}

func fromMAC(mac spec.NodeMAC) clause {
	c := etherSource()
	return clause{c.text + " " + mac.String(), append(c.exprs, equal(mac[:]...))}
}

// toOwner addresses the frame to the peer that a service's map names. If the map names no peer, the rule does not
// match.
func toOwner(s spec.Service, hash hashmode.Spec) clause {
	bucket := bucketHash(hash, source(), s.Address.Is6())
	owners := mapRelay(s.Name)
	return clause{"ether daddr set " + bucket.text + " map @" + owners, append(slices.Clip(bucket.exprs),
		&expr.Lookup{SourceRegister: reg, DestRegister: reg, IsDestRegSet: true, SetName: owners},
		store(expr.PayloadBaseLLHeader, etherDestAt, 6))}
}

// An outDevice is the interface by which relayed frames leave. Its clause loads the interface's index into reg.
type outDevice clause

// ingressDevice is the interface by which the frame came.
func ingressDevice() outDevice {
	return outDevice{"iif", []expr.Any{&expr.Meta{Key: expr.MetaKeyIIF, Register: reg}}}
}

func namedDevice(ifname string, index int) outDevice {
	return outDevice{fmt.Sprintf("%q", ifname), []expr.Any{&expr.Immediate{Register: reg, Data: host32(uint32(index))}}}
}

// forward sends the frame itself, which costs a fifth less than a copy and a drop.
func (w outDevice) forward() clause {
	return clause{"fwd to " + w.text, append(slices.Clip(w.exprs), conn.Forward(reg))}
}

func (w outDevice) duplicate() clause {
	return clause{"dup to " + w.text, append(slices.Clip(w.exprs), &expr.Dup{RegDev: reg, IsRegDevSet: true})}
}

func isCopy(v6 bool) clause { return hasTTL(v6, spec.CopiedTTL) }

func noCopy(v6 bool) clause { return otherTTL(v6, spec.CopiedTTL) }

func hasTTL(v6 bool, ttl byte) clause { return compareTTL(v6, fmt.Sprint(ttl), equal(ttl)) }

func otherTTL(v6 bool, ttl byte) clause { return compareTTL(v6, fmt.Sprint("!= ", ttl), unequal(ttl)) }

func compareTTL(v6 bool, text string, compare expr.Any) clause {
	name, offset := "ip ttl", uint32(8)
	if v6 {
		name, offset = "ip6 hoplimit", 7
	}
	return clause{name + " " + text, []expr.Any{load(expr.PayloadBaseNetworkHeader, offset, 1), compare}}
}

// setTTL marks a frame. For the checksum of IPv4, the kernel must write the protocol beside it, too.
func setTTL(v6 bool, ttl byte) clause {
	if v6 {
		return clause{fmt.Sprint("ip6 hoplimit set ", ttl), []expr.Any{
			&expr.Immediate{Register: reg, Data: []byte{ttl}}, store(expr.PayloadBaseNetworkHeader, 7, 1),
		}}
	}
	both := store(expr.PayloadBaseNetworkHeader, 8, 2)
	both.CsumType, both.CsumOffset = expr.CsumTypeInet, 10
	return clause{fmt.Sprint("ip ttl set ", ttl), []expr.Any{
		load(expr.PayloadBaseNetworkHeader, 8, 2),
		&expr.Bitwise{SourceRegister: reg, DestRegister: reg, Len: 2, Mask: []byte{0, 0xff}, Xor: []byte{ttl, 0}}, both,
	}}
}

// whole is the opposite of fragment.
func whole(v6 bool) clause {
	if v6 {
		return clause{"exthdr frag missing", []expr.Any{fragmentHeader(), equal(0)}}
	}
	return whole4()
}

// zeroOf leaves the key 0 in reg, for a set that is only a flag. A rule cannot look up a constant.
func zeroOf(text string, key expr.MetaKey, bytes int) clause {
	return meta(text+" & 0", key, masked(make([]byte, bytes)...))
}

// isEntry asks whether this node is the entry of a service.
func isEntry(s spec.Service) []clause {
	return []clause{zeroOf("meta length", expr.MetaKeyLEN, 4), inSet(setEntry(s.Name))}
}

// ordinaryIn matches while a slot holds an ordinary lease, and not a restart lease.
func ordinaryIn(s slot) []clause {
	return []clause{protocolIn(s.selected()), zeroOf("meta protocol", expr.MetaKeyPROTOCOL, 2), inSet(s.lease())}
}

// solicits matches a neighbour solicitation. about is its target, if that matters.
func solicits(about netip.Addr) clause {
	c := icmpType(true, "nd-neighbor-solicit", equal(solicitation))
	return withTarget(c, about)
}

func withTarget(c clause, target netip.Addr) clause {
	if target.IsValid() {
		c.text += fmt.Sprintf(" @th,64,128 0x%x", target.AsSlice())
		c.exprs = append(c.exprs, load(expr.PayloadBaseTransportHeader, 8, 16), equal(target.AsSlice()...))
	}
	return c
}

// isConflictProbe matches an agent's probe for an address conflict, by the agent's mark.
func isConflictProbe(v6 bool) clause {
	offset := uint32(spec.AgentMarkARP)
	mark := []byte(spec.AgentMark)
	if v6 {
		offset = spec.AgentMarkIPv6
	}
	return clause{fmt.Sprintf("@nh,%d,%d 0x%x", 8*offset, 8*len(mark), mark), []expr.Any{
		load(expr.PayloadBaseNetworkHeader, offset, uint32(len(mark))), equal(mark...),
	}}
}

// isLeaseProbe matches the frame by which a peer tests whether this node has a lease (S20). The kind comes before the
// protocol, as the port does in isTestFrame.
func isLeaseProbe() clause {
	kind := clause{fmt.Sprintf("@th,%d,8 0x%x", 8*spec.TestKindAt, spec.LeaseQuestion), []expr.Any{
		load(expr.PayloadBaseTransportHeader, spec.TestKindAt, 1), equal(spec.LeaseQuestion),
	}}
	frame := isTestFrame()
	return clause{kind.text + " " + frame.text, append(kind.exprs, frame.exprs...)}
}

func inBy(ifname string) clause {
	return meta(fmt.Sprintf("iifname %q", ifname), expr.MetaKeyIIFNAME, equal(interfaceKey(ifname)...))
}

func isARPRequest() clause {
	return clause{"arp operation request", []expr.Any{load(expr.PayloadBaseNetworkHeader, 6, 2), equal(0, 1)}}
}

// setSource6 replaces the source address, and corrects the checksum of the payload.
func setSource6(a netip.Addr) clause {
	write := store(expr.PayloadBaseNetworkHeader, 8, 16)
	write.CsumType, write.CsumFlags = conn.TransportChecksumOnly, unix.NFT_PAYLOAD_L4CSUM_PSEUDOHDR
	return clause{"ip6 saddr set " + a.String(), []expr.Any{&expr.Immediate{Register: reg, Data: a.AsSlice()}, write}}
}
