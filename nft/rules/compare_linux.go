package rules

import (
	"cmp"
	"crypto/sha256"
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

// written returns what is known of the kernel after the tables were written: their chains. The sets must be read again.
func written(tables []table) kernel {
	known := kernel{tables: map[nftables.TableFamily]kernelTable{}}
	for _, t := range tables {
		chains := map[string]kernelChain{}
		for _, ch := range t.chains {
			chains[ch.name] = kernelChain{rules: ch.encoded}
		}
		known.tables[t.family] = kernelTable{chains: chains}
	}
	return known
}

// encodings are the encoded rules of chains, by a hash of their text.
type encodings map[[sha256.Size]byte][]string

// encode gives each chain its rules in the form in which they are compared. That takes longer than to render them, so
// a chain that is among the known ones is not encoded again.
func encode(tables []table, known encodings) encodings {
	all := encodings{}
	for _, t := range tables {
		for i, ch := range t.chains {
			text := []byte{byte(t.family)}
			for _, r := range ch.rules {
				for _, c := range r.clauses {
					text = append(append(text, c.text...), 0, byte(len(c.exprs)))
				}
				text = append(append(text, r.comment...), '\n')
			}
			key := sha256.Sum256(text)
			encoded, isKnown := known[key]
			if !isKnown {
				for _, r := range ch.rules {
					encoded = append(encoded, encodedRule(t.family, r.exprs(), r.comment))
				}
			}
			t.chains[i].encoded, all[key] = encoded, encoded
		}
	}
	return all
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
			if !kt.hasChain(ch) || !kt.hasRules(ch) {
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

func (kt kernelTable) hasRules(ch chain) bool {
	return slices.Equal(kt.chains[ch.name].rules, ch.encoded)
}

// encodedRule is equal for equal rules. Only another program's rule can fail to encode.
func encodedRule(f nftables.TableFamily, exprs []expr.Any, comment string) string {
	encoded, err := canonical(f, exprs)
	if err != nil {
		return err.Error()
	}
	return string(encoded) + comment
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
