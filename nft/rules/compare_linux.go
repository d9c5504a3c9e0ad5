package rules

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"earshot/nft/conn"
)

// compare notes which chains can stay with their rules when the tables are written.
func (k kernel) compare(tables []table) {
	for _, t := range tables {
		if kt, exists := k.tables[t.family]; exists {
			kt.reusable = kt.reusableChains(t)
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

// written returns what is still known of the kernel after the tables were written: the chains that were kept.
func (k kernel) written() kernel {
	known := kernel{tables: map[nftables.TableFamily]kernelTable{}}
	for family, kt := range k.tables {
		chains := maps.Clone(kt.chains)
		maps.DeleteFunc(chains, func(name string, _ kernelChain) bool { return !kt.reusable[name] })
		known.tables[family] = kernelTable{chains: chains}
	}
	return known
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
	if !ok || kt.corrupt[s.name] || !s.isDeclaredAs(got) {
		return false
	}
	byKey := func(a, b element) int { return cmp.Compare(a.key, b.key) }
	return slices.Equal(slices.SortedFunc(slices.Values(kt.fixed[s.name]), byKey), slices.SortedFunc(slices.Values(s.fixed), byKey))
}

// isDeclaredAs compares a set with one of the kernel, without their elements.
func (s set) isDeclaredAs(got *nftables.Set) bool {
	sameKey := got.KeyType.GetNFTMagic() == s.key.GetNFTMagic()
	leadsToChains := got.DataType.GetNFTMagic() == nftables.TypeVerdict.GetNFTMagic()
	sameValues := got.IsMap == s.isMap() && leadsToChains == s.chains
	sameFlags := got.HasTimeout == s.timeout && got.Interval == s.ranges && got.Dynamic == s.dynamic
	return sameKey && sameValues && sameFlags && int(got.Size) == s.size
}

// keeps reports whether a set can stay when the rules change. Sets of notes are always made anew.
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
		case *expr.Dup, *expr.Byteorder: // the library reads back neither these nor "fwd"
			continue
		case *expr.Payload:
			if plain := *v; v.CsumType == conn.TransportChecksumOnly {
				plain.CsumType = expr.CsumTypeNone
				e = &plain
			}
		case *expr.Counter:
			e = &expr.Counter{}
		case *expr.Lookup:
			named := *v
			named.SetID = 0
			e = &named
		case *expr.Dynset:
			// The kernel rounds the timeout. The same rule compares the packet's port, which identifies the timeout.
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
