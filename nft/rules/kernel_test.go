package rules

import (
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/stretchr/testify/require"

	"earshot/nft/nfttest"
)

// An idle agent compares the tables from time to time. It reads the rules only after a transaction.
func TestRulesAreReadAgainAfterATransaction(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	tables := open(w)
	leased(t, tables, ownAll())
	first := func() (*nftables.Rule, int) {
		t.Helper()
		_, err := tables.Read()
		require.NoError(t, err)
		rules := tables.found.tables[inet].chains[chainService("web")].rules
		require.NotEmpty(t, rules, "no rules")
		return rules[0], len(rules)
	}
	before, count := first()
	if again, _ := first(); again != before {
		t.Error("the rules were read again, and nobody had changed any")
	}
	c := tables.ns.NFTables()
	defer c.Close()
	require.NoError(t, c.Transact(func(c *nftables.Conn) error {
		c.AddRule(&nftables.Rule{Table: tableOf(inet), Chain: tables.found.tables[inet].chains[chainService("web")].chain, Exprs: []expr.Any{&expr.Counter{}}})
		return nil
	}))
	if _, now := first(); now != count+1 {
		t.Errorf("%d rules, want %d and one of another program", now, count)
	}
}
