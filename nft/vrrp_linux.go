package nft

import (
	"errors"
	"fmt"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
)

const (
	vrrpProtocol = 112
	// vrrpPriority is the offset of the priority in an advert. A master that stops sends 0.
	vrrpPriority = 2
)

// IgnoreVRRPStops drops the advert by which a VRRP master resigns, or stops doing so. Without that advert, this machine's
// keepalived waits for three missing ones before it takes an address. With it, it may wait only milliseconds.
func IgnoreVRRPStops(ignore bool) error {
	ns, err := conn.CurrentNamespace()
	if err != nil {
		return err
	}
	defer ns.Close()
	tables := ns.NFTables()
	defer tables.Close()
	table := &nftables.Table{Family: nftables.TableFamilyINet, Name: "earshot_vrrp"}
	err = tables.Transact(func(c *nftables.Conn) error {
		if !ignore {
			c.DelTable(table)
			return nil
		}
		c.AddTable(table)
		input := c.AddChain(&nftables.Chain{
			Table: table, Name: "input", Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookInput, Priority: nftables.ChainPriorityFilter,
		})
		c.AddRule(&nftables.Rule{Table: table, Chain: input, Exprs: []expr.Any{
			&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{vrrpProtocol}},
			&expr.Payload{Base: expr.PayloadBaseTransportHeader, Offset: vrrpPriority, Len: 1, DestRegister: 1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{0}},
			&expr.Verdict{Kind: expr.VerdictDrop},
		}})
		return nil
	})
	if err != nil && (ignore || !errors.Is(err, unix.ENOENT)) {
		return fmt.Errorf("change the table %s: %w", table.Name, err)
	}
	return nil
}
