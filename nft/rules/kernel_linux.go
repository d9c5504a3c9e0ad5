package rules

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/conn"
)

// kernel is what the kernel has in our tables.
type kernel struct {
	tables     map[nftables.TableFamily]kernelTable
	contents   contents
	generation uint32 // of all rules; 0 if it changed meanwhile
	// verified describes the rules that a comparison has found in these tables; empty for none.
	verified string
}

type kernelTable struct {
	dormant  bool
	timeouts timeouts // of ended
	udp      []int    // see table
	sets     map[string]*nftables.Set
	fixed    map[string][]element // elements of sets that stay as long as the services do
	corrupt  map[string]bool      // sets of buckets with elements that are no buckets
	chains   map[string]kernelChain
	reusable map[string]bool // chains that stay with their rules in the next transaction
	renewed  map[string]bool // sets that the next transaction makes anew, although they are right
}

type kernelChain struct {
	chain *nftables.Chain
	rules []string // see encodedRule
}

// readKernel reads our tables, without the leases. If no transaction was committed since before was read, it reuses all
// of before that only a transaction can change.
func (t *Tables) readKernel(before kernel) (kernel, error) {
	k := kernel{
		tables:   map[nftables.TableFamily]kernelTable{},
		contents: contents{map[setID]hashmode.Set{}, map[string]notes{}},
	}
	err := t.conn.Read(func(c *nftables.Conn) error {
		k.generation = t.lists.Generation()
		unchanged := k.generation != 0 && k.generation == before.generation
		if unchanged {
			k.contents = before.contents.clone()
		}
		tables, err := listOurs(c)
		if err != nil {
			return err
		}
		for _, ours := range tables {
			kt := before.tables[ours.Family]
			if !unchanged || kt.sets == nil {
				same := kt.chains
				kt, err = k.readTable(c, ours)
				if err != nil {
					return err
				}
				if unchanged {
					kt.chains = same
				}
			}
			kt.chains, err = readChains(c, ours, kt.chains)
			if err != nil {
				return err
			}
			k.tables[ours.Family] = kt
		}
		if !unchanged {
			if err := t.readBuckets(k); err != nil {
				return err
			}
		}
		if t.lists.Generation() != k.generation {
			k.generation = 0
		}
		if unchanged && k.hasChainsOf(before) {
			k.verified = before.verified
		}
		return nil
	})
	return k, err
}

// hasChainsOf reports whether two readings have the same tables and chains, by name. A chain can go without a
// transaction: see readChains.
func (k kernel) hasChainsOf(other kernel) bool {
	return maps.EqualFunc(k.tables, other.tables, func(a, b kernelTable) bool {
		return maps.EqualFunc(a.chains, b.chains, func(_, _ kernelChain) bool { return true })
	})
}

// listOurs lists our tables.
func listOurs(c *nftables.Conn) ([]*nftables.Table, error) {
	all, err := c.ListTables()
	if err != nil {
		return nil, fmt.Errorf("list tables: %w", err)
	}
	return slices.DeleteFunc(all, func(t *nftables.Table) bool {
		return t.Name != TableName || !slices.Contains(families(), t.Family)
	}), nil
}

// presentFamilies lists the families in which our table exists.
func presentFamilies(c *nftables.Conn) ([]nftables.TableFamily, error) {
	tables, err := listOurs(c)
	var ours []nftables.TableFamily
	for _, t := range tables {
		ours = append(ours, t.Family)
	}
	return ours, err
}

// readTable reads a table without its chains, and what its sets note.
func (k *kernel) readTable(c *nftables.Conn, t *nftables.Table) (kernelTable, error) {
	kt := kernelTable{dormant: t.Flags != 0, timeouts: readTimeouts(c, t), udp: readUDPTimeouts(c, t), sets: map[string]*nftables.Set{}, fixed: map[string][]element{}, corrupt: map[string]bool{}}
	sets, err := c.GetSets(t)
	if err != nil {
		return kt, fmt.Errorf("read sets: %w", err)
	}
	for _, s := range sets {
		kt.sets[s.Name] = s
		if err := k.readSet(c, kt, t, s); err != nil {
			return kt, fmt.Errorf("read set %s: %w", s.Name, err)
		}
	}
	return kt, nil
}

// readChains reads the chains of a table. It does not read the rules of the known chains again. The kernel removes a
// chain without a transaction when its interface goes away.
func readChains(c *nftables.Conn, t *nftables.Table, known map[string]kernelChain) (map[string]kernelChain, error) {
	all, err := c.ListChainsOfTableFamily(t.Family)
	if err != nil {
		return nil, fmt.Errorf("read chains: %w", err)
	}
	chains := map[string]kernelChain{}
	for _, ch := range all {
		if ch.Table.Name != TableName {
			continue
		}
		was, same := known[ch.Name]
		if !same {
			rules, err := c.GetRules(t, ch)
			if err != nil {
				return nil, fmt.Errorf("read chain %s: %w", ch.Name, err)
			}
			for _, r := range rules {
				was.rules = append(was.rules, encodedRule(t.Family, r.Exprs, conn.CommentIn(r.UserData)))
			}
		}
		chains[ch.Name] = kernelChain{ch, was.rules}
	}
	return chains, nil
}

func (k *kernel) readSet(c *nftables.Conn, kt kernelTable, t *nftables.Table, s *nftables.Set) error {
	selectsSlot := s.Name == slotA.selected() || s.Name == slotB.selected()
	if s.HasTimeout || s.Anonymous || selectsSlot || hasBuckets(s) {
		return nil
	}
	elements, err := c.GetSetElements(s)
	if err != nil {
		return err
	}
	if isNote(s.Name) {
		k.contents.notes[s.Name] = notesOf(elements)
		return nil
	}
	for _, e := range elements {
		kt.fixed[s.Name] = append(kt.fixed[s.Name], element{string(e.Key), e.IntervalEnd, chainOf(e)})
	}
	return nil
}

// chainOf returns the chain to which an element of a map sends packets.
func chainOf(e nftables.SetElement) string {
	return conn.Text(conn.Attribute(e.Val, unix.NFTA_VERDICT_CHAIN))
}

func notesOf(elements []nftables.SetElement) notes {
	n := notes{}
	for _, e := range elements {
		n[string(e.Key)] = e.Comment
	}
	return n
}

// anonymous reports whether a set is a part of a rule.
func anonymous(s *nftables.Set) bool { return s.Anonymous || strings.HasPrefix(s.Name, "__") }
