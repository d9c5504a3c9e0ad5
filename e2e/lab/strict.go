package lab

import (
	"errors"
	"fmt"
	"net"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// SetStrict makes the switch behave like that of a hypervisor, or like an ordinary one again. A strict
// switch knows one MAC for each port, and drops frames from any other. It floods neither unknown unicast
// nor multicast, except broadcasts and neighbour discovery. So no cluster MAC works there.
func (s *Segment) SetStrict(strict bool) error {
	s.strict = strict
	err := s.switches.Do(func() error {
		for _, p := range s.ports {
			if err := p.pin(strict); err != nil {
				return fmt.Errorf("port %s: %w", p.switchPort, err)
			}
		}
		return s.filter()
	})
	if err != nil {
		return fmt.Errorf("set up switch %s: %w", s.Name, err)
	}
	return nil
}

// SetMAC gives a host's interface another MAC, and tells a strict switch.
func (p *Port) SetMAC(host *Namespace, mac net.HardwareAddr) error {
	p.MAC = mac
	return errors.Join(p.segment.SetStrict(p.segment.strict), host.Do(func() error {
		link, err := netlink.LinkByName(p.Device)
		if err != nil {
			return err
		}
		return netlink.LinkSetHardwareAddr(link, mac)
	}))
}

// pin runs in the switches' namespace.
func (p *Port) pin(strict bool) error {
	link, err := netlink.LinkByName(p.switchPort)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil // its host is gone
	}
	if err != nil {
		return err
	}
	if err := netlink.LinkSetFlood(link, !strict); err != nil || !strict {
		return err
	}
	return netlink.NeighSet(&netlink.Neigh{
		LinkIndex: link.Attrs().Index, Family: unix.AF_BRIDGE, Flags: netlink.NTF_MASTER, State: netlink.NUD_NOARP, HardwareAddr: p.MAC,
	})
}

// filter replaces the table of the segment. It runs in the switches' namespace.
func (s *Segment) filter() error {
	conn, err := nftables.New(nftables.AsLasting())
	if err != nil {
		return err
	}
	defer func() { _ = conn.CloseLasting() }()
	table := &nftables.Table{Family: nftables.TableFamilyBridge, Name: "strict_" + s.Name}
	conn.AddTable(table) // so that it exists and can be deleted
	conn.DelTable(table)
	if !s.strict {
		return conn.Flush()
	}
	conn.AddTable(table)
	chain := conn.AddChain(&nftables.Chain{
		Name: "ports", Table: table, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityFilter,
	})
	add := func(verdict expr.VerdictKind, exprs ...expr.Any) {
		conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: append(exprs, &expr.Counter{}, &expr.Verdict{Kind: verdict})})
	}
	at := func(offset, length uint32) expr.Any {
		return &expr.Payload{DestRegister: 1, Base: expr.PayloadBaseLLHeader, Offset: offset, Len: length}
	}
	is := func(op expr.CmpOp, data ...byte) expr.Any { return &expr.Cmp{Op: op, Register: 1, Data: data} }
	port := &expr.Meta{Key: expr.MetaKeyIIFNAME, Register: 1}
	for _, p := range s.ports {
		add(expr.VerdictDrop, port, is(expr.CmpOpEq, linkName(p.switchPort)...), at(6, 6), is(expr.CmpOpNeq, p.MAC...))
	}
	add(expr.VerdictAccept, at(0, 6), is(expr.CmpOpEq, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff))
	add(expr.VerdictAccept, at(0, 6), is(expr.CmpOpEq, 0x33, 0x33, 0, 0, 0, 1)) // all nodes
	add(expr.VerdictAccept, at(0, 3), is(expr.CmpOpEq, 0x33, 0x33, 0xff))       // solicited node
	for _, p := range s.ports {
		add(expr.VerdictDrop, at(0, 1), &expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{1}, Xor: []byte{0}},
			is(expr.CmpOpEq, 1), port, is(expr.CmpOpEq, linkName(p.switchPort)...))
	}
	return conn.Flush()
}
