package nft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/spec"
)

// families are those of our tables.
func families() []nftables.TableFamily {
	return []nftables.TableFamily{nftables.TableFamilyNetdev, nftables.TableFamilyINet, nftables.TableFamilyARP}
}

func ourTable(f nftables.TableFamily) *nftables.Table {
	return &nftables.Table{Name: "earshot", Family: f}
}

// inet is the table that decides about packets.
func inet() *nftables.Table { return ourTable(nftables.TableFamilyINet) }

// change makes changes as another program does.
func (f *planeFixture) change(edit func(c *nftables.Conn)) {
	f.T.Helper()
	f.Node.Do(func() {
		c, err := nftables.New()
		require.NoError(f.T, err)
		edit(c)
		require.NoError(f.T, c.Flush())
	})
}

// handles lists our rules by their handles. A rule that was written again has another one.
func (f *planeFixture) handles() string {
	return f.eachRule(func(r *nftables.Rule) string { return fmt.Sprint(r.Handle) })
}

// rules lists our rules by what they do.
func (f *planeFixture) rules() string {
	return f.eachRule(func(r *nftables.Rule) string {
		var text []byte
		for _, e := range r.Exprs {
			switch v := e.(type) { // without what the kernel fills in
			case *expr.Counter:
				e = &expr.Counter{}
			case *expr.Lookup:
				named := *v
				named.SetID = 0
				e = &named
			}
			b, err := expr.Marshal(byte(r.Table.Family), e)
			require.NoError(f.T, err)
			text = append(text, b...)
		}
		return fmt.Sprintf("%x", text)
	})
}

func (f *planeFixture) eachRule(tell func(*nftables.Rule) string) string {
	f.T.Helper()
	var lines []string
	f.change(func(c *nftables.Conn) {
		for _, family := range families() {
			chains, err := c.ListChainsOfTableFamily(family)
			require.NoError(f.T, err)
			for _, ch := range chains {
				if ch.Table.Name != "earshot" {
					continue
				}
				rules, err := c.GetRules(ch.Table, ch)
				require.NoError(f.T, err)
				for i, r := range rules {
					lines = append(lines, fmt.Sprint(family, " ", ch.Name, " ", i, " ", tell(r)))
				}
			}
		}
	})
	slices.Sort(lines) // chains come in the order of their making
	return strings.Join(lines, "\n")
}

// sets lists the elements of the sets that change with the map.
func (f *planeFixture) sets() string {
	f.T.Helper()
	var lines []string
	f.change(func(c *nftables.Conn) {
		for _, family := range families() {
			sets, err := c.GetSets(ourTable(family))
			if err != nil {
				continue // no table
			}
			for _, s := range sets {
				if s.HasTimeout || s.Anonymous || strings.HasPrefix(s.Name, "slot_") {
					continue
				}
				elements, err := c.GetSetElements(s)
				require.NoError(f.T, err)
				for _, e := range elements {
					lines = append(lines, fmt.Sprintf("%d %s %x %s", family, s.Name, e.Key, e.Comment))
				}
			}
		}
	})
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// bucketsIn returns the buckets in a set of the inet table, whose service has few.
func (f *planeFixture) bucketsIn(set string) (buckets hashmode.Set) {
	f.T.Helper()
	f.change(func(c *nftables.Conn) {
		elements, err := c.GetSetElements(&nftables.Set{Table: inet(), Name: set})
		require.NoError(f.T, err)
		for _, e := range elements {
			buckets.Add(hashmode.Bucket(binary.NativeEndian.Uint16(e.Key)))
		}
	})
	return buckets
}

// assertKernelHas checks that the kernel has a ruleset: an agent that starts and
// applies it finds nothing to change.
func (f *planeFixture) assertKernelHas(rs spec.Ruleset) {
	f.T.Helper()
	rules, sets := f.handles(), f.sets()
	err := f.plane().Apply(rs)
	var partial *spec.PartialError
	if err != nil && !errors.As(err, &partial) {
		f.T.Error(err)
	}
	if nowRules, nowSets := f.handles(), f.sets(); nowRules != rules || nowSets != sets {
		f.T.Errorf("the kernel did not have the ruleset:\n%s\n%s\nare now\n%s\n%s", rules, sets, nowRules, nowSets)
	}
}
