package rules

// A change of many buckets takes the kernel long, and it does nothing else on that processor meanwhile. So
// this file divides large changes into transactions, each of which leaves rules that are right.

import (
	"maps"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/spec"
)

// maxChangesWhileListening is how many buckets a transaction may change while this agent listens to changes.
const maxChangesWhileListening = 500

// commit runs a transaction that changes the contents of sets, and perhaps rules.
//
// While any program listens to changes of nf_tables, the kernel writes a message about each element. That takes 4 KB,
// and three times as long as the change itself. So the agent does not listen to its own large transactions. The
// generation shows whether another program has written meanwhile.
func (t *Tables) commit(have, want contents, rules bool, transact func() error) error {
	var muted *listener
	var before uint32
	if differences(have, want) > maxChangesWhileListening {
		muted = t.listener.Load()
	}
	if muted != nil {
		// A commit raises the generation first, and sends its messages last.
		before = t.generation()
		if err := t.conn.AwaitCommit(); err != nil {
			before = 0
		}
		_ = muted.socket.LeaveGroup(unix.NFNLGRP_NFTABLES) // otherwise it only takes longer
	}
	t.seen = t.own.skip(t.seen)
	err := transact()
	if muted != nil {
		if err := muted.socket.JoinGroup(unix.NFNLGRP_NFTABLES); err != nil {
			_ = muted.socket.Close() // the watch ends with an error
		}
	}
	if err != nil {
		t.seen = 0 // after a timeout, the kernel may have the change all the same
	}
	if err != nil && muted == nil {
		return err
	}
	// It may have failed because of what another program has written meanwhile.
	changes := err == nil && (rules || !have.equal(want))
	now := t.generation()
	t.seen = undisturbed(t.seen, now, changes) // with 0, the next Read reads everything
	if muted != nil && undisturbed(before, now, changes) == 0 {
		muted.missed()
	}
	return err
}

// undisturbed returns now if our own transaction was the only one since the generation before, and otherwise 0. The
// kernel does not count a transaction that changes nothing.
func undisturbed(before, now uint32, changes bool) uint32 {
	want := before
	if changes {
		want++
	}
	if before == 0 || now != want {
		return 0
	}
	return now
}

// generation returns the kernel's count of transactions, or 0 if it cannot be read.
func (t *Tables) generation() (id uint32) {
	_ = t.conn.Read(func(*nftables.Conn) error {
		id = t.lists.Generation()
		return nil
	})
	return id
}

// rewrite writes the rules anew. The tables were rendered from rs and env.
func (t *Tables) rewrite(rs spec.Ruleset, env environment, missing map[string]error, tables []table, want contents) error {
	env.filling = t.rehashed(rs, tables, want)
	if len(env.filling) > 0 {
		if err := t.refill(rs, env, missing, want); err != nil {
			return err
		}
	}
	return t.write(tables, t.withRules(tables, want))
}

// rehashed returns the services with another hash than in the kernel, if all their buckets are too many for one
// transaction. A new hash puts all packets into other buckets, so no bucket can keep its state.
func (t *Tables) rehashed(rs spec.Ruleset, tables []table, want contents) map[string]bool {
	all := map[string]bool{}
	elements := 0
	kt := t.found.tables[inet]
	i := slices.IndexFunc(tables, func(t table) bool { return t.family == inet })
	wanted := map[string]chain{}
	for _, ch := range tables[i].chains {
		wanted[ch.name] = ch
	}
	for _, s := range rs.Services {
		name := chainService(s.Name)
		had := kt.chains[name]
		if len(had.rules) == 0 || had.rules[0] == wanted[name].encoded[0] {
			continue
		}
		all[s.Name] = true
		for _, c := range []contents{t.have, want} {
			for _, buckets := range c.of(s.Name) {
				elements += buckets.Len()
			}
		}
	}
	if elements <= spec.MostRehashed {
		return nil
	}
	return all
}

// refill fills the sets of rehashed services in steps. Meanwhile the node serves all flows of these services that it
// knows, and their new clients have to wait.
func (t *Tables) refill(rs spec.Ruleset, env environment, missing map[string]error, want contents) error {
	want = want.over(t.have)
	want.notes = maps.Clone(want.notes)
	want.notes[setIndex] = t.have.notes[setIndex] // the new index comes with the last rules (rule P11)
	if err := t.beginFilling(rs, env, missing, want); err != nil {
		return err
	}
	if err := t.applyInSteps(want); err != nil {
		return err
	}
	var err error
	t.found, err = t.readKernel(kernel{tables: t.found.tables, contents: t.have, generation: t.seen})
	return err
}

// beginFilling writes the rules that hold while services have empty or half-filled sets.
func (t *Tables) beginFilling(rs spec.Ruleset, env environment, missing map[string]error, want contents) error {
	tables, err := t.render(rs, env, missing)
	if err != nil {
		return err
	}
	empty := want.clone()
	for service := range env.filling {
		for id := range want.of(service) {
			empty.buckets[id] = hashmode.Set{}
			t.found.renew(id)
		}
	}
	return t.write(tables, empty)
}

// write brings tables into the kernel in one transaction, with their rules.
func (t *Tables) write(tables []table, want contents) error {
	t.found.compare(tables)
	t.found.contents = t.have.clone() // Barrier may have written since
	err := t.commit(t.have, want, true, func() error {
		return t.conn.TransactWith(userData(tables), func(c *nftables.Conn) ([]netlink.Message, error) {
			if err := build(c, t.found, tables); err != nil {
				return nil, err
			}
			return fill(c, t.found.contents, want)
		})
	})
	if err == nil {
		t.have, t.found = want.clone(), written(tables)
	}
	return err
}

// maxPerTransaction is about how many elements one transaction changes. The kernel does nothing else on that
// processor meanwhile, which may be the only one.
const maxPerTransaction = 2000

// maxWithoutPause is how many elements may change in one transaction after another. While more are left, each
// transaction is followed by a pause of the same length. Otherwise the processor might have no time for the leases.
const maxWithoutPause = 20_000

// applyInSteps brings the contents of some sets into the kernel, in steps. Each bucket changes in one transaction. The
// map's index comes with the last transaction (rule P11).
func (t *Tables) applyInSteps(want contents) error {
	left := differences(t.have.part(want), want)
	for _, batch := range t.have.batches(want, maxPerTransaction) {
		for have := t.have.part(batch); !have.equal(batch); have = t.have.part(batch) {
			next := batch
			began := time.Now()
			if differences(have, batch) > maxPerTransaction {
				next = have.stepTowards(batch, maxPerTransaction)
			}
			if err := t.commit(have, next, false, func() error {
				return t.change(have, next)
			}); err != nil {
				return err
			}
			maps.Copy(t.have.buckets, next.buckets)
			maps.Copy(t.have.notes, next.notes)
			if left > maxWithoutPause && !t.urgent {
				<-time.After(time.Since(began))
			}
			left -= differences(have, next)
		}
	}
	return nil
}

// change brings the contents of some sets into the kernel in one transaction.
func (t *Tables) change(have, want contents) error {
	return t.conn.TransactWith(nil, func(c *nftables.Conn) ([]netlink.Message, error) { return fill(c, have, want) })
}

// New sets get up to maxWithRules elements in the transaction that writes their rules, or up to maxInNewSets if the
// table exists already. A transaction has 28 bytes for each element, and the socket takes 16 MiB.
const (
	maxWithRules = 5000
	maxInNewSets = 300_000
)

// withRules returns the contents that are written together with new rules. If somebody has removed the rules, the node
// serves every client. So the rules must come quickly: large sets start empty, which lets nobody in. A large change of
// existing sets follows later, too.
func (t *Tables) withRules(tables []table, want contents) contents {
	first := want.clone()
	moveLater := differences(t.have, want) > spec.MostRehashed
	kept := map[setID]bool{}
	for _, one := range tables {
		for _, s := range one.sets {
			kept[setID{family: one.family, name: s.name}] = t.found.tables[one.family].keeps(s)
		}
	}
	var anew []setID
	elements := 0
	for id, buckets := range want.buckets {
		if !kept[setID{family: id.family, name: id.name}] {
			anew = append(anew, id)
			elements = elements + buckets.Len()
		} else if moveLater {
			first.buckets[id] = t.have.buckets[id]
		}
	}
	_, others := t.found.tables[inet]
	fillLater := elements > maxWithRules && !(others && elements <= maxInNewSets)
	if fillLater {
		for _, id := range anew {
			first.buckets[id] = hashmode.Set{}
		}
	}
	if fillLater || moveLater {
		first.notes[setIndex] = t.have.notes[setIndex]
	}
	return first
}
