package rules

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"earshot/hashmode"
	"earshot/nft/spec"
)

// An end is one of the two ends of a packet. It says where the packet has the end's address and
// port.
type end struct {
	addr, addr6, port                   string
	addrOffset, addr6Offset, portOffset uint32
}

func source() end { return end{"ip saddr", "ip6 saddr", "th sport", 12, 8, 0} }

func dest() end { return end{"ip daddr", "ip6 daddr", "th dport", 16, 24, 2} }

func (e end) other() end {
	if e == source() {
		return dest()
	}
	return source()
}

func (e end) address(v6 bool) (name string, offset, length uint32) {
	if v6 {
		return e.addr6, e.addr6Offset, 16
	}
	return e.addr, e.addrOffset, 4
}

// is compares the address.
func (e end) is(a netip.Addr) clause {
	name, offset, length := e.address(a.Is6())
	return clause{name + " " + a.String(), []expr.Any{load(expr.PayloadBaseNetworkHeader, offset, length), equal(a.AsSlice()...)}}
}

// A field of a packet, which it loads into reg.
type field struct {
	text    string
	implied bool // nft leaves it out where a port follows
	load    expr.Any
}

// l4protocol is the protocol that has the ports.
func l4protocol() field {
	return field{"meta l4proto", true, &expr.Meta{Key: expr.MetaKeyL4PROTO, Register: reg}}
}

// headerProtocol is the protocol in the packet's first header. To load it takes less time. It differs from l4protocol
// if an IPv6 packet has extension headers, as a fragment has.
func headerProtocol(v6 bool) field {
	if v6 {
		return field{"ip6 nexthdr", false, load(expr.PayloadBaseNetworkHeader, 6, 1)}
	}
	return field{"ip protocol", false, load(expr.PayloadBaseNetworkHeader, 9, 1)}
}

// byAddress sends packets to the chains of their virtual IPs. It compares a few addresses one
// by one. With more, one look-up in a map for each version of IP does it, whatever their number.
func (t *table) byAddress(name string, vipEnd end, all []spec.Address, chainOf func(netip.Addr) string) []rule {
	var rules []rule
	if fewServices(all) {
		for _, a := range all {
			rules = append(rules, when(isIP(t.family, a.Addr.Is6()), vipEnd.is(a.Addr), goTo(chainOf(a.Addr))))
		}
		return rules
	}
	for _, v6 := range []bool{false, true} {
		m := set{name: mapOfFamily(name, v6), key: addressType(v6), chains: true}
		for _, a := range all {
			if a.Addr.Is6() == v6 {
				m.fixed = append(m.fixed, element{key: string(a.Addr.AsSlice()), chain: chainOf(a.Addr)})
			}
		}
		m.size = len(m.fixed)
		if m.size == 0 {
			continue
		}
		t.sets = append(t.sets, m)
		field, offset, length := vipEnd.address(v6)
		rules = append(rules, when(isIP(t.family, v6), clause{field + " vmap @" + m.name, []expr.Any{
			load(expr.PayloadBaseNetworkHeader, offset, length),
			&expr.Lookup{SourceRegister: reg, IsDestRegSet: true, SetName: m.name},
		}}))
	}
	return rules
}

// clientSet is a set in which rules note a client's address and port for some time.
func clientSet(name string, v6 bool, size int) set {
	return set{name: name, key: concatenated(addressType(v6), nftables.TypeInetService), timeout: true, dynamic: true, size: size}
}

// aloneSets have the clients that are opening a connection and that this node alone hears. The replies to them must
// leave whatever the bucket is. They are forgotten when the kernel no longer repeats its SYN-ACK.
func aloneSets() []set {
	var sets []set
	for _, v6 := range []bool{false, true} {
		sets = append(sets, clientSet(ofFamily(setAlone, v6), v6, maxAlone))
	}
	return sets
}

const (
	maxAlone  = 1<<16 - 1
	aloneTime = 70 * time.Second
)

func noteAlone(v6 bool) clause {
	return noted(ofFamily(setAlone, v6), clientOf(source(), v6), aloneTime)
}

func isAlone(v6 bool) clause {
	client := clientOf(dest(), v6)
	return clause{client.text + " @" + ofFamily(setAlone, v6), append(client.exprs, &expr.Lookup{SourceRegister: word(0), SetName: ofFamily(setAlone, v6)})}
}

// clientOf loads the address and port of a packet's client.
func clientOf(client end, v6 bool) clause {
	name, offset, length := client.address(v6)
	return clause{name + " . " + client.port, []expr.Any{
		&expr.Payload{DestRegister: word(0), Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: length},
		&expr.Payload{DestRegister: word(length / 4), Base: expr.PayloadBaseTransportHeader, Offset: client.portOffset, Len: 2},
	}}
}

func addressType(v6 bool) nftables.SetDatatype {
	if v6 {
		return nftables.TypeIP6Addr
	}
	return nftables.TypeIPAddr
}

// bucketHash leaves the packet's bucket in reg. hashmode.Spec.Bucket computes the same. The fields
// are in consecutive words, as in a concatenation of nft, and each port fills a word.
func bucketHash(spec hashmode.Spec, client end, v6 bool) clause {
	next := uint32(0) // word
	var fields []string
	var exprs []expr.Any
	field := func(name string, base expr.PayloadBase, offset, length uint32) {
		fields = append(fields, name)
		exprs = append(exprs, &expr.Payload{DestRegister: word(next), Base: base, Offset: offset, Len: length})
		next += (length + 3) / 4
	}
	name, offset, length := client.address(v6)
	field(name, expr.PayloadBaseNetworkHeader, offset, length)
	if mask := spec.Mask(int(length)); mask != nil {
		addr, _ := netip.AddrFromSlice(mask)
		fields[0] += " & " + addr.String()
		exprs = append(exprs, masked(mask...))
	}
	if spec.Mode.SourcePort() {
		field(client.port, expr.PayloadBaseTransportHeader, client.portOffset, 2)
	}
	if spec.Mode.DestPort() {
		field(client.other().port, expr.PayloadBaseTransportHeader, client.other().portOffset, 2)
	}
	exprs = append(exprs, &expr.Hash{
		SourceRegister: word(0), DestRegister: reg, Length: next * 4,
		Modulus: uint32(spec.Buckets), Seed: spec.Seed, Type: expr.HashTypeJenkins,
	})
	return clause{fmt.Sprintf("jhash %s mod %d seed 0x%x", strings.Join(fields, " . "), spec.Buckets, spec.Seed), exprs}
}
