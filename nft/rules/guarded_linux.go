package rules

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
)

// Unguarded returns the given addresses for which the kernel has no rules, from this agent or an earlier one. With such
// an address, the node would serve every client.
func (t *Tables) Unguarded(addresses []netip.Addr) ([]netip.Addr, error) {
	var chains []*nftables.Chain
	err := t.conn.Read(func(c *nftables.Conn) (err error) {
		chains, err = activeChains(c)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read nf_tables: %w", err)
	}
	return slices.DeleteFunc(slices.Clone(addresses), func(a netip.Addr) bool {
		return slices.ContainsFunc(chains, func(ch *nftables.Chain) bool { return ch.Name == chainAddress(a) })
	}), nil
}

// activeChains lists the chains of the inet table, or none if packets do not meet its rules.
func activeChains(c *nftables.Conn) ([]*nftables.Chain, error) {
	tables, err := listOurs(c)
	if err != nil || !slices.ContainsFunc(tables, func(t *nftables.Table) bool { return t.Family == inet && t.Flags == 0 }) {
		return nil, err
	}
	entry, err := c.GetRules(tableOf(inet), &nftables.Chain{Name: chainPrerouting})
	if err != nil || len(entry) == 0 {
		return nil, err
	}
	chains, err := c.ListChainsOfTableFamily(inet)
	return slices.DeleteFunc(chains, func(ch *nftables.Chain) bool { return ch.Table.Name != TableName }), err
}
