package rules

import (
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/nfttest"
)

// An idle agent compares the tables from time to time. It reads the rules only after a transaction.
func TestRulesAreReadAgainAfterATransaction(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	tables := open(w)
	leased(t, tables, ownAll())
	first := func() (*string, int) {
		t.Helper()
		_, err := tables.Read()
		require.NoError(t, err)
		rules := tables.found.tables[inet].chains[chainService("web")].rules
		require.NotEmpty(t, rules, "no rules")
		return &rules[0], len(rules)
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

// The library asks for no acknowledgement, and one message has room for less than 64 KiB of elements.
func TestALongTransactionIsWholeOrRefused(t *testing.T) {
	t.Parallel()
	c := open(nfttest.NewTestbed(t)).conn
	table := &nftables.Table{Name: "long", Family: inet}
	many := &nftables.Set{Table: table, Name: "many", KeyType: nftables.TypeIPAddr}
	var elements []nftables.SetElement
	for i := range uint32(20_000) {
		elements = append(elements, nftables.SetElement{Key: host32(i)})
	}
	transact := func(steps ...func(*nftables.Conn) error) error {
		return c.TransactWith(nil, func(c *nftables.Conn) ([]netlink.Message, error) {
			for _, step := range steps {
				require.NoError(t, step(c))
			}
			return nil, nil
		})
	}
	create := func(c *nftables.Conn) error { c.AddTable(table); return c.AddSet(many, elements) }
	wrong := func(c *nftables.Conn) error { c.DelTable(&nftables.Table{Name: "missing", Family: inet}); return nil }
	deleteNothing := func(c *nftables.Conn) error { return c.SetDeleteElements(many, nil) }

	err := transact(wrong, create, wrong)
	require.ErrorIs(t, err, unix.ENOENT)
	require.False(t, conn.RefusedOnlyLast(err))
	require.True(t, conn.RefusedOnlyLast(transact(create, wrong)))
	require.NoError(t, transact(create, deleteNothing))
	require.NoError(t, c.Read(func(c *nftables.Conn) error {
		got, err := c.GetSetElements(many)
		require.Len(t, got, len(elements))
		return err
	}))
}

// rulesOf reads the rules of a chain as the library has them.
func rulesOf(t *testing.T, tables *Tables, f nftables.TableFamily, ch kernelChain) (rules []*nftables.Rule) {
	t.Helper()
	require.NoError(t, tables.conn.Read(func(c *nftables.Conn) (err error) {
		rules, err = c.GetRules(tableOf(f), ch.chain)
		return err
	}))
	return rules
}
