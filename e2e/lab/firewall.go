package lab

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Firewall installs rules like those of firewalld. They let in known flows, ICMP and the given TCP
// ports, and drop all else.
func (n *Namespace) Firewall(ports ...uint16) error {
	return n.rules(func(conn *nftables.Conn) {
		table := conn.AddTable(&nftables.Table{Family: nftables.TableFamilyINet, Name: "firewalld"})
		policy := nftables.ChainPolicyDrop
		input := conn.AddChain(&nftables.Chain{
			Name: "filter_INPUT", Table: table, Type: nftables.ChainTypeFilter, Policy: &policy,
			Hooknum: nftables.ChainHookInput, Priority: new(*nftables.ChainPriorityFilter + 10),
		})
		accept := func(exprs ...expr.Any) {
			conn.AddRule(&nftables.Rule{Table: table, Chain: input, Exprs: append(exprs, &expr.Counter{}, &expr.Verdict{Kind: expr.VerdictAccept})})
		}
		known := binaryutil.NativeEndian.PutUint32(expr.CtStateBitESTABLISHED | expr.CtStateBitRELATED)
		accept(&expr.Ct{Key: expr.CtKeySTATE, Register: 1},
			&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: known, Xor: make([]byte, 4)},
			&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: make([]byte, 4)})
		accept(&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: 1}, &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: linkName("lo")})
		for _, protocol := range []byte{unix.IPPROTO_ICMP, unix.IPPROTO_ICMPV6} {
			accept(protocolIs(protocol)...)
		}
		for _, port := range ports {
			accept(append(protocolIs(unix.IPPROTO_TCP), portIs(port)...)...)
		}
	})
}

// Containers installs rules like those of Docker. They forward only for containers, whose addresses
// are translated, and pass one port of the host to a container.
func (n *Namespace) Containers(port uint16) error {
	network := netip.MustParsePrefix("172.17.0.0/16")
	container := netip.MustParseAddr("172.17.0.2")
	return n.rules(func(conn *nftables.Conn) {
		filter := conn.AddTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: "filter"})
		policy := nftables.ChainPolicyDrop
		conn.AddChain(&nftables.Chain{
			Name: "FORWARD", Table: filter, Type: nftables.ChainTypeFilter, Policy: &policy,
			Hooknum: nftables.ChainHookForward, Priority: nftables.ChainPriorityFilter,
		})
		nat := conn.AddTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: "nat"})
		pre := conn.AddChain(&nftables.Chain{
			Name: "PREROUTING", Table: nat, Type: nftables.ChainTypeNAT,
			Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityNATDest,
		})
		post := conn.AddChain(&nftables.Chain{
			Name: "POSTROUTING", Table: nat, Type: nftables.ChainTypeNAT,
			Hooknum: nftables.ChainHookPostrouting, Priority: nftables.ChainPriorityNATSource,
		})
		conn.AddRule(&nftables.Rule{Table: nat, Chain: pre, Exprs: append(append(protocolIs(unix.IPPROTO_TCP), portIs(port)...),
			&expr.Immediate{Register: 1, Data: container.AsSlice()},
			&expr.Immediate{Register: 2, Data: binary.BigEndian.AppendUint16(nil, 80)},
			&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1, RegProtoMin: 2})})
		conn.AddRule(&nftables.Rule{Table: nat, Chain: post, Exprs: []expr.Any{
			&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: 12, Len: 4},
			&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: []byte{255, 255, 0, 0}, Xor: make([]byte, 4)},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: network.Addr().AsSlice()},
			&expr.Masq{},
		}})
	})
}

// LargeFirewall installs a set of so many networks, as a list of countries has them. Whoever did it
// before gets a new set. No other program can change a rule until the kernel has the set.
func (n *Namespace) LargeFirewall(networks int) error {
	var elements []nftables.SetElement
	for i := range uint32(networks) {
		first := 11<<24 + 512*i
		elements = append(elements, nftables.SetElement{Key: binary.BigEndian.AppendUint32(nil, first)},
			nftables.SetElement{Key: binary.BigEndian.AppendUint32(nil, first+256), IntervalEnd: true})
	}
	var failed error
	err := n.rules(func(conn *nftables.Conn) {
		table := &nftables.Table{Family: nftables.TableFamilyINet, Name: "countries"}
		conn.AddTable(table) // so that there is one to delete
		conn.DelTable(table)
		conn.AddTable(table)
		set := &nftables.Set{Table: table, ID: 1, Name: "blocked", KeyType: nftables.TypeIPAddr, Interval: true}
		failed = conn.AddSet(set, nil)
		for some := range slices.Chunk(elements, 2000) { // what fits into a message
			failed = errors.Join(failed, conn.SetAddElements(set, some))
		}
	})
	return errors.Join(failed, err)
}

// BlockingFirewall is Firewall behind an input rule that drops the networks of LargeFirewall.
func (n *Namespace) BlockingFirewall(networks int, ports ...uint16) error {
	err := errors.Join(n.LargeFirewall(networks), n.Firewall(ports...))
	if err != nil {
		return err
	}
	return n.rules(func(conn *nftables.Conn) {
		table := &nftables.Table{Family: nftables.TableFamilyINet, Name: "countries"}
		input := conn.AddChain(&nftables.Chain{
			Name: "input", Table: table, Type: nftables.ChainTypeFilter,
			Hooknum: nftables.ChainHookInput, Priority: nftables.ChainPriorityFilter,
		})
		conn.AddRule(&nftables.Rule{Table: table, Chain: input, Exprs: []expr.Any{
			&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{unix.NFPROTO_IPV4}},
			&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: 12, Len: 4},
			&expr.Lookup{SourceRegister: 1, SetName: "blocked"},
			&expr.Verdict{Kind: expr.VerdictDrop},
		}})
	})
}

// rules writes rules in one transaction.
func (n *Namespace) rules(write func(*nftables.Conn)) error {
	err := n.Do(func() error {
		conn, err := nftables.New(nftables.WithSockOptions(func(c *netlink.Conn) error { return c.SetWriteBuffer(16 << 20) }))
		if err != nil {
			return err
		}
		write(conn)
		return conn.Flush()
	})
	if err != nil {
		return fmt.Errorf("write rules in %s: %w", n.Name, err)
	}
	return nil
}

func protocolIs(protocol byte) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{protocol}},
	}
}

func portIs(port uint16) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binary.BigEndian.AppendUint16(nil, port)},
	}
}
