package nft

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/frames/rawsock"
)

// This file has the rules of a migration for a keepalived that is the master of some addresses, and a backup for others.

const (
	vrrpProtocol = 112
	// vrrpPriority is the offset of the priority in an advert. A master that stops sends 0.
	vrrpPriority = 2
	// The offsets of the source address in the IP header.
	sourceIPv4, sourceIPv6 = 12, 8
)

// IgnoreVRRPStops drops the advert by which a VRRP master resigns. Without that advert, this machine's keepalived waits
// for three missing ones before it takes an address. With it, it may wait only milliseconds.
func IgnoreVRRPStops() error {
	return addVRRPRules("input", nftables.ChainHookInput, []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{vrrpProtocol}},
		&expr.Payload{Base: expr.PayloadBaseTransportHeader, Offset: vrrpPriority, Len: 1, DestRegister: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{0}},
		&expr.Verdict{Kind: expr.VerdictDrop},
	})
}

// DropResets keeps this machine from resetting the connections of addresses that its keepalived has only for a moment.
func DropResets(addresses []netip.Addr) error {
	var rules [][]expr.Any
	for _, address := range addresses {
		family, offset := byte(unix.NFPROTO_IPV4), uint32(sourceIPv4)
		if address.Is6() {
			family, offset = unix.NFPROTO_IPV6, sourceIPv6
		}
		rules = append(rules, []expr.Any{
			&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{family}},
			&expr.Payload{Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: uint32(address.BitLen() / 8), DestRegister: 1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: address.AsSlice()},
			&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{unix.IPPROTO_TCP}},
			&expr.Payload{Base: expr.PayloadBaseTransportHeader, Offset: rawsock.TCPFlagsAt, Len: 1, DestRegister: 1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{rawsock.RST}}, // without ACK: the answer to an unknown connection
			&expr.Verdict{Kind: expr.VerdictDrop},
		})
	}
	return addVRRPRules("output", nftables.ChainHookOutput, rules...)
}

// RemoveVRRPRules undoes IgnoreVRRPStops and DropResets.
func RemoveVRRPRules() error {
	err := changeVRRPTable(func(c *nftables.Conn, table *nftables.Table) { c.DelTable(table) })
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	return err
}

func addVRRPRules(name string, hook *nftables.ChainHook, rules ...[]expr.Any) error {
	return changeVRRPTable(func(c *nftables.Conn, table *nftables.Table) {
		c.AddTable(table)
		chain := c.AddChain(&nftables.Chain{Table: table, Name: name, Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: nftables.ChainPriorityFilter})
		for _, rule := range rules {
			c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: rule})
		}
	})
}

func changeVRRPTable(change func(*nftables.Conn, *nftables.Table)) error {
	ns, err := conn.CurrentNamespace()
	if err != nil {
		return err
	}
	defer ns.Close()
	tables := ns.NFTables()
	defer tables.Close()
	table := &nftables.Table{Family: nftables.TableFamilyINet, Name: "earshot_vrrp"}
	err = tables.Transact(func(c *nftables.Conn) error {
		change(c, table)
		return nil
	})
	if err != nil {
		return fmt.Errorf("change the table %s: %w", table.Name, err)
	}
	return nil
}
