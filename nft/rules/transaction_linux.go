package rules

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/mdlayher/netlink"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// build writes sets, chains and rules. Sets that are right keep their elements, and so the lease. The others are made
// anew, and lose their part of k.contents. Chains that are right keep their rules: to write the rules of fifty services
// takes the kernel longer than a third of a lease.
func build(c *nftables.Conn, k kernel, tables []table) error {
	ids := uint32(0)
	for _, t := range tables {
		kt, exists := k.tables[t.family]
		c.AddTable(tableOf(t.family))
		if exists {
			clear(c, k, t)
		}
		if t.timeouts != nil && len(kt.reusable) == 0 {
			addTimeouts(c, tableOf(t.family), t.timeouts)
			addUDPTimeouts(c, tableOf(t.family), t.udp)
		}
		for _, s := range t.sets {
			if exists && kt.keeps(s) {
				continue
			}
			ids++
			if err := addSet(c, tableOf(t.family), s, ids); err != nil {
				return fmt.Errorf("add set %s: %w", s.name, err)
			}
		}
		for _, ch := range t.chains {
			if !exists || !kt.hasChain(ch) {
				addChain(c, tableOf(t.family), ch)
			}
		}
		for _, s := range t.sets {
			if s.chains && !(exists && kt.keeps(s)) {
				if err := fillWithChains(c, t.family, s); err != nil {
					return err
				}
			}
		}
		for _, ch := range t.chains {
			if kt.reusable[ch.name] {
				continue
			}
			for _, r := range ch.rules {
				addRule(c, tableOf(t.family), ch, r)
			}
		}
	}
	return nil
}

// reusableChains returns the chains that can stay with their rules when the table is written. A chain that looks up a
// set that is made anew cannot stay. No chain can if the timeout objects change.
func (kt kernelTable) reusableChains(t table) map[string]bool {
	reusable := map[string]bool{}
	if kt.dormant || !kt.hasTimeouts(t) {
		return reusable
	}
	stays := map[string]bool{}
	for _, s := range t.sets {
		stays[s.name] = kt.keeps(s)
	}
	for _, ch := range t.chains {
		if kt.hasChain(ch) && kt.hasRules(ch) && !slices.ContainsFunc(ch.rules, func(r rule) bool { return !r.usesOnly(stays) }) {
			reusable[ch.name] = true
		}
	}
	return reusable
}

// usesOnly reports whether a rule uses no other sets than some.
func (r rule) usesOnly(sets map[string]bool) bool {
	return !slices.ContainsFunc(r.exprs(), func(e expr.Any) bool {
		switch e := e.(type) {
		case *expr.Lookup:
			return !sets[e.SetName]
		case *expr.Dynset:
			return !sets[e.SetName]
		}
		return false
	})
}

// clear removes the rules of all chains that cannot be reused, and the sets and chains that the table is not to have.
// The kernel keeps chains that elements name, so their maps are emptied first.
func clear(c *nftables.Conn, k kernel, t table) {
	kt := k.tables[t.family]
	if len(kt.reusable) == 0 {
		c.FlushTable(tableOf(t.family))
		if kt.timeouts != nil {
			c.DeleteObject(timeoutsObject(tableOf(t.family), kt.timeouts))
		}
		for _, seconds := range kt.udp {
			c.DeleteObject(udpTimeoutObject(tableOf(t.family), seconds))
		}
	} else {
		for name, ch := range kt.chains {
			if !kt.reusable[name] && len(ch.rules) > 0 {
				c.FlushChain(&nftables.Chain{Name: name, Table: tableOf(t.family)})
			}
		}
	}
	wantChain, wantSet := map[string]bool{}, map[string]bool{}
	for _, ch := range t.chains {
		wantChain[ch.name] = kt.hasChain(ch)
	}
	for _, s := range t.sets {
		wantSet[s.name] = kt.keeps(s)
	}
	for name, s := range kt.sets {
		if wantSet[name] || anonymous(s) {
			continue
		}
		gone := &nftables.Set{Name: s.Name, Table: tableOf(t.family)}
		if s.IsMap && !hasBuckets(s) {
			c.FlushSet(gone)
		}
		c.DelSet(gone)
		k.contents.forget(t.family, name)
	}
	for name, ch := range kt.chains {
		if !wantChain[name] {
			c.DelChain(&nftables.Chain{Name: ch.chain.Name, Table: tableOf(t.family)})
		}
	}
}

func addSet(c *nftables.Conn, t *nftables.Table, s set, id uint32) error {
	order := binaryutil.BigEndian
	switch {
	case s.typeof != nil:
		order = nil // it is a part of the type
	case s.key.Name == nftables.TypeIFName.Name:
		order = binaryutil.NativeEndian
	}
	n := &nftables.Set{
		Table: t, ID: id, Name: s.name, KeyType: s.key, HasTimeout: s.timeout, Dynamic: s.dynamic, IsMap: s.isMap(), Interval: s.ranges,
		Concatenation: strings.Contains(s.key.Name, " . "), Size: uint32(s.size), KeyByteOrder: order, Counter: s.counter,
	}
	if s.chains {
		n.DataType = nftables.TypeVerdict
		return c.AddSet(n, nil)
	}
	if values := s.values(); values != nil {
		n.DataType = values.key
	}
	var elements []nftables.SetElement
	for _, e := range s.fixed {
		elements = append(elements, nftables.SetElement{Key: []byte(e.key), IntervalEnd: e.endsRange})
	}
	return c.AddSet(n, elements)
}

// fillWithChains fills a map with the names of chains, which must exist.
func fillWithChains(c *nftables.Conn, f nftables.TableFamily, s set) error {
	var elements []nftables.SetElement
	for _, e := range s.fixed {
		elements = append(elements, nftables.SetElement{Key: []byte(e.key), VerdictData: &expr.Verdict{Kind: expr.VerdictGoto, Chain: e.chain}})
	}
	return c.SetAddElements(&nftables.Set{Table: tableOf(f), Name: s.name}, elements)
}

func addChain(c *nftables.Conn, t *nftables.Table, ch chain) {
	n := &nftables.Chain{Name: ch.name, Table: t}
	if ch.hook != nil {
		policy := nftables.ChainPolicyAccept
		n.Type = nftables.ChainTypeFilter
		n.Hooknum = &ch.hook.num
		n.Priority = &ch.hook.priority
		n.Policy = &policy
		n.Device = ch.hook.device
	}
	if ch.nat {
		n.Type = nftables.ChainTypeNAT
	}
	c.AddChain(n)
}

func addRule(c *nftables.Conn, t *nftables.Table, ch chain, r rule) {
	n := &nftables.Rule{Table: t, Chain: &nftables.Chain{Name: ch.name}, Exprs: r.exprs()}
	if r.comment != "" {
		n.UserData = userdata.AppendString(nil, userdata.TypeComment, r.comment)
	}
	c.AddRule(n)
}

// fill writes the difference between the present and the wanted elements of sets. It returns the messages
// about buckets.
func fill(c *nftables.Conn, have, want contents) (buckets []netlink.Message, err error) {
	for id, present := range have.buckets {
		if wanted := want.buckets[id]; !present.Within(wanted) {
			buckets = append(buckets, conn.DeleteBuckets(setOf(id), present.Minus(wanted))...)
		}
	}
	for id, wanted := range want.buckets {
		if present := have.buckets[id]; !wanted.Within(present) {
			buckets = append(buckets, conn.AddBuckets(setOf(id), wanted.Minus(present), id.value())...)
		}
	}
	var failed []error
	for name, notes := range want.notes {
		s := &nftables.Set{Table: tableOf(inet), Name: name}
		failed = append(failed,
			c.SetDeleteElements(s, have.notes[name].without(notes)),
			c.SetAddElements(s, notes.without(have.notes[name])))
	}
	return buckets, errors.Join(failed...)
}

func setOf(id setID) *nftables.Set {
	s := &nftables.Set{Table: tableOf(id.family), Name: id.name, KeyType: nftables.TypeInteger}
	if id.bitmap {
		s.KeyType = shortInteger()
	}
	return s
}

// value is what the elements have in a map.
func (id setID) value() []byte {
	switch {
	case id.mac != spec.NodeMAC{}:
		return id.mac[:]
	case id.state == 0:
		return nil
	}
	return host32(uint32(id.state))
}

// withValue is the opposite of value.
func (id setID) withValue(value []byte) setID {
	switch len(value) {
	case 4:
		id.state = state(binaryutil.NativeEndian.Uint32(value))
	case len(id.mac):
		id.mac = spec.NodeMAC(value)
	}
	return id
}

// without returns the notes that others do not have.
func (n notes) without(others notes) (elements []nftables.SetElement) {
	for key, comment := range n {
		if other, ok := others[key]; !ok || other != comment {
			elements = append(elements, nftables.SetElement{Key: []byte(key), Comment: comment})
		}
	}
	return elements
}
