package rules

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/conn"
)

// kernel is what the kernel has in our tables.
type kernel struct {
	tables     map[nftables.TableFamily]kernelTable
	contents   contents
	generation uint32 // of all rules; 0 if it changed meanwhile
}

type kernelTable struct {
	dormant  bool
	timeouts timeouts // of ended
	udp      []int    // see table
	sets     map[string]*nftables.Set
	fixed    map[string][]element // elements of sets that stay as long as the services do
	spoilt   map[string]bool      // sets of buckets with elements that are no buckets
	chains   map[string]kernelChain
	right    map[string]bool // chains that stay with their rules in the next transaction
	renewed  map[string]bool // sets that the next transaction makes anew, although they are right
}

type kernelChain struct {
	chain *nftables.Chain
	rules []*nftables.Rule
}

// readKernel reads our tables, without the leases. If no transaction has been since a former look, it
// takes from there all that only a transaction can change.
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
				if kt, err = k.readTable(c, ours); err != nil {
					return err
				}
				if unchanged {
					kt.chains = same
				}
			}
			if kt.chains, err = readChains(c, ours, kt.chains); err != nil {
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
		return nil
	})
	return k, err
}

// compare notes which chains can stay with their rules when the tables are written.
func (k kernel) compare(tables []table) {
	for _, t := range tables {
		if kt, exists := k.tables[t.family]; exists {
			kt.right = kt.rightIn(t)
			k.tables[t.family] = kt
		}
	}
}

// renew has the next transaction make a set anew. To empty it takes longer.
func (k kernel) renew(id setID) {
	if kt, exists := k.tables[id.family]; exists {
		if kt.renewed == nil {
			kt.renewed = map[string]bool{}
		}
		kt.renewed[id.name] = true
		k.tables[id.family] = kt
	}
}

// written is what is known of the kernel when the tables have been written: the chains that stayed.
func (k kernel) written() kernel {
	known := kernel{tables: map[nftables.TableFamily]kernelTable{}}
	for family, kt := range k.tables {
		chains := maps.Clone(kt.chains)
		maps.DeleteFunc(chains, func(name string, _ kernelChain) bool { return !kt.right[name] })
		known.tables[family] = kernelTable{chains: chains}
	}
	return known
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
	kt := kernelTable{dormant: t.Flags != 0, timeouts: readTimeouts(c, t), udp: readUDPTimeouts(c, t), sets: map[string]*nftables.Set{}, fixed: map[string][]element{}, spoilt: map[string]bool{}}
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

// readChains reads the chains of a table. Known ones have the rules that they had. The kernel removes
// a chain without a transaction when its interface goes away.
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
			if was.rules, err = c.GetRules(t, ch); err != nil {
				return nil, fmt.Errorf("read chain %s: %w", ch.Name, err)
			}
		}
		chains[ch.Name] = kernelChain{ch, was.rules}
	}
	return chains, nil
}

func (k *kernel) readSet(c *nftables.Conn, kt kernelTable, t *nftables.Table, s *nftables.Set) error {
	if s.HasTimeout || s.Anonymous || s.Name == slotA.selected() || s.Name == slotB.selected() || hasBuckets(s) {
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

// has reports whether the kernel has the sets, chains and rules of the tables. The contents of sets
// may differ.
func (k kernel) has(tables []table) bool {
	for _, t := range tables {
		kt, ok := k.tables[t.family]
		if !ok || kt.dormant || !kt.hasTimeouts(t) || len(kt.sets) != len(t.sets) || len(kt.chains) != len(t.chains) {
			return false
		}
		for _, s := range t.sets {
			if !kt.hasSet(s) {
				return false
			}
		}
		for _, ch := range t.chains {
			if !kt.hasChain(ch) || !kt.hasRules(t.family, ch) {
				return false
			}
		}
	}
	return true
}

func (kt kernelTable) hasSet(s set) bool {
	got, ok := kt.sets[s.name]
	key := s.key
	if s.chains {
		key = nftables.TypeVerdict // so the library reads the keys of a map to chains
	}
	if !ok || kt.spoilt[s.name] || got.KeyType.GetNFTMagic() != key.GetNFTMagic() || got.HasTimeout != s.timeout ||
		got.IsMap != s.isMap() || got.Interval != s.ranges || got.Dynamic != s.dynamic || int(got.Size) != s.size {
		return false
	}
	byKey := func(a, b element) int { return cmp.Compare(a.key, b.key) }
	return slices.Equal(slices.SortedFunc(slices.Values(kt.fixed[s.name]), byKey), slices.SortedFunc(slices.Values(s.fixed), byKey))
}

// keeps reports whether a set can stay when the rules change. Notes are made anew: an older agent
// gave those about interfaces a type that nft cannot list.
func (kt kernelTable) keeps(s set) bool {
	return kt.hasSet(s) && !isNote(s.name) && !kt.renewed[s.name]
}

// keeps reports whether a set of buckets can stay in the kernel when the tables are written.
func (t *Tables) keeps(tables []table, id setID) bool {
	i := slices.IndexFunc(tables, func(t table) bool { return t.family == id.family })
	s := slices.IndexFunc(tables[i].sets, func(s set) bool { return s.name == id.name })
	return s >= 0 && t.found.tables[id.family].keeps(tables[i].sets[s])
}

// hasChain compares the chain without its rules.
func (kt kernelTable) hasChain(ch chain) bool {
	got, ok := kt.chains[ch.name]
	if !ok || (got.chain.Hooknum != nil) != (ch.hook != nil) {
		return false
	}
	return ch.hook == nil ||
		*got.chain.Hooknum == ch.hook.num && *got.chain.Priority == ch.hook.priority &&
			got.chain.Policy != nil && *got.chain.Policy == nftables.ChainPolicyAccept
}

func (kt kernelTable) hasRules(f nftables.TableFamily, ch chain) bool {
	got := kt.chains[ch.name].rules
	if len(got) != len(ch.rules) {
		return false
	}
	for i, r := range ch.rules {
		if !sameRule(f, r, got[i]) {
			return false
		}
	}
	return true
}

func sameRule(f nftables.TableFamily, r rule, got *nftables.Rule) bool {
	want, err1 := canonical(f, r.exprs())
	have, err2 := canonical(f, got.Exprs)
	comment := conn.CommentIn(got.UserData)
	return errors.Join(err1, err2) == nil && bytes.Equal(want, have) && comment == r.comment
}

// canonical encodes expressions without those parts that the kernel fills in.
func canonical(f nftables.TableFamily, exprs []expr.Any) ([]byte, error) {
	var all []byte
	for _, e := range exprs {
		switch v := e.(type) {
		case *expr.Dup: // the library reads back neither this nor "fwd"
			continue
		case *expr.Payload:
			if plain := *v; v.CsumType == conn.TransportChecksumOnly {
				plain.CsumType, e = expr.CsumTypeNone, &plain
			}
		case *expr.Counter:
			e = &expr.Counter{}
		case *expr.Lookup:
			named := *v
			named.SetID = 0
			e = &named
		case *expr.Dynset:
			// The kernel rounds the timeout. The packet's port, which the same rule compares, says
			// which it is.
			named := *v
			named.SetID, named.Timeout = 0, 0
			e = &named
		}
		b, err := expr.Marshal(byte(f), e)
		if err != nil {
			return nil, err
		}
		all = append(all, b...)
	}
	return all, nil
}

// anonymous reports whether a set is a part of a rule.
func anonymous(s *nftables.Set) bool { return s.Anonymous || strings.HasPrefix(s.Name, "__") }

// hasBuckets reports whether the elements of a set are buckets. The first release gave them marks.
func hasBuckets(s *nftables.Set) bool {
	key := s.KeyType.GetNFTMagic()
	return key == nftables.TypeInteger.GetNFTMagic() || key == nftables.TypeMark.GetNFTMagic()
}

// readBuckets adds the buckets of all sets to what was read of the kernel.
func (t *Tables) readBuckets(k kernel) error {
	for family, kt := range k.tables {
		for name, s := range kt.sets {
			if !hasBuckets(s) || s.HasTimeout {
				continue
			}
			buckets := map[setID]*hashmode.Set{}
			if err := t.lists.Values(family, TableName, name, func(bucket uint32, value []byte) {
				if bucket >= hashmode.MaxBuckets {
					kt.spoilt[name] = true // nft 0.9.8 swaps the bytes of a map's keys when it loads a listing
					return
				}
				id := setID{family: family, name: name, bitmap: s.KeyType.Bytes == 2}.withValue(value)
				if buckets[id] == nil {
					buckets[id] = &hashmode.Set{}
				}
				buckets[id].Add(hashmode.Bucket(bucket))
			}); err != nil {
				return fmt.Errorf("read set %s: %w", name, err)
			}
			for id, b := range buckets {
				k.contents.buckets[id] = *b
			}
		}
	}
	return nil
}

// readStates reads only the buckets of the inet table. Rules take far longer to read, and an agent that has crashed
// must be back within the lease.
func (t *Tables) readStates() (kernel, error) {
	k := kernel{
		tables:   map[nftables.TableFamily]kernelTable{},
		contents: contents{map[setID]hashmode.Set{}, map[string]notes{}},
	}
	err := t.conn.Read(func(c *nftables.Conn) error {
		tables, err := listOurs(c)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(tables, func(ours *nftables.Table) bool { return ours.Family == inet })
		if i < 0 {
			return nil
		}
		k.tables[inet], err = k.readTable(c, tables[i])
		if err != nil {
			return err
		}
		return t.readBuckets(k)
	})
	return k, err
}

// OpenBuckets returns the buckets of some services in which the kernel lets new flows in, with or
// without a lease: those that the node owns or takes over.
func (t *Tables) OpenBuckets(services []string) (map[string]hashmode.Set, error) {
	k, err := t.readStates()
	if err != nil {
		return nil, fmt.Errorf("read open buckets: %w", err)
	}
	open := map[string]hashmode.Set{}
	for _, name := range services {
		own, inherit := k.contents.buckets[inState(name, stateOwn)], k.contents.buckets[inState(name, stateInherit)]
		own = own.Union(k.contents.buckets[inState(name, stateSpare)])
		open[name] = own.Union(inherit)
		for _, set := range []string{setOwn(name), name + "_inherit"} { // as an agent of the first release left them
			open[name] = open[name].Union(k.contents.buckets[setID{family: inet, name: set}])
		}
	}
	return open, nil
}
