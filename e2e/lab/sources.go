package lab

import (
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

func (p *Port) sourceChain() *nftables.Chain {
	return &nftables.Chain{
		Name: "sources", Table: &nftables.Table{Family: nftables.TableFamilyBridge, Name: "sources_" + p.switchPort},
		Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityFilter,
	}
}

// CheckSources has the switch drop IP packets of the host that come neither from an address of its own nor from
// the allowed one, as a provider's does.
func (p *Port) CheckSources(allowed netip.Addr) error {
	return p.segment.switches.Do(func() error {
		conn, err := nftables.New()
		if err != nil {
			return err
		}
		chain := p.sourceChain()
		conn.AddTable(chain.Table)
		conn.AddChain(chain)
		is := func(op expr.CmpOp, data ...byte) expr.Any { return &expr.Cmp{Op: op, Register: 1, Data: data} }
		at := func(base expr.PayloadBase, offset, length int) expr.Any {
			return &expr.Payload{DestRegister: 1, Base: base, Offset: uint32(offset), Len: uint32(length)}
		}
		for _, family := range []struct {
			etherType []byte
			offset    int
			own       [][]byte // or the first bytes of them
		}{
			{[]byte{8, 0}, 12, [][]byte{p.Addr.AsSlice(), make([]byte, 4)}},
			{[]byte{0x86, 0xdd}, 8, [][]byte{p.IPv6.AsSlice(), make([]byte, 16), {0xfe, 0x80}}},
		} {
			if allowed.BitLen() == 8*len(family.own[0]) {
				family.own = append(family.own, allowed.AsSlice())
			}
			rule := []expr.Any{
				&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: 1}, is(expr.CmpOpEq, linkName(p.switchPort)...),
				at(expr.PayloadBaseLLHeader, 12, 2), is(expr.CmpOpEq, family.etherType...),
			}
			for _, own := range family.own {
				rule = append(rule, at(expr.PayloadBaseNetworkHeader, family.offset, len(own)), is(expr.CmpOpNeq, own...))
			}
			conn.AddRule(&nftables.Rule{Table: chain.Table, Chain: chain, Exprs: append(rule, &expr.Counter{}, &expr.Verdict{Kind: expr.VerdictDrop})})
		}
		return conn.Flush()
	})
}

// ForeignSources is how many packets CheckSources has dropped.
func (p *Port) ForeignSources() (dropped uint64, err error) {
	err = p.segment.switches.Do(func() error {
		conn, err := nftables.New()
		if err != nil {
			return err
		}
		rules, err := conn.GetRules(p.sourceChain().Table, p.sourceChain())
		for _, r := range rules {
			for _, e := range r.Exprs {
				if counter, is := e.(*expr.Counter); is {
					dropped += counter.Packets
				}
			}
		}
		return err
	})
	return dropped, err
}
