package rules

import (
	"slices"
	"testing"

	"github.com/google/nftables"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// A large change comes in steps. In each of them, every bucket is as before or as wanted, in all sets.
func TestLargeChangesComeInSteps(t *testing.T) {
	const buckets, most = 4096, 500
	before, after := ownAll(), ownAll()
	before.Own = hashmode.Range(0, 1999)
	after.Own, after.TakenOver = hashmode.NewSet(7, 9), hashmode.Range(1000, 1500)
	after.TakingOver, after.Draining = hashmode.Range(1501, 2500), hashmode.Range(3000, buckets-1)
	have := changesOf(spec.Ruleset{Index: 1, QueuePackets: true, Services: []spec.Service{before}})
	want := changesOf(spec.Ruleset{Index: 2, QueuePackets: true, Services: []spec.Service{after}})
	steps := 0
	for now := have; !now.equal(want); steps++ {
		next := want
		if differences(now, want) > most {
			next = now.stepTowards(want, most)
		}
		if n := differences(now, next); n == 0 || n > 2*most {
			t.Fatalf("step %d changes %d elements", steps, n)
		}
		for b := range hashmode.Bucket(buckets) {
			old, new := true, true
			for id := range want.buckets {
				old = old && next.buckets[id].Has(b) == have.buckets[id].Has(b)
				new = new && next.buckets[id].Has(b) == want.buckets[id].Has(b)
			}
			if !old && !new {
				t.Fatalf("step %d: bucket %d is neither as before nor as wanted", steps, b)
			}
		}
		now = next
	}
	if steps < 5 {
		t.Errorf("only %d steps", steps)
	}
}

// The kernel has what is wanted after large changes of buckets, and of the hash with them. They come in
// several transactions, each of which raises the generation.
func TestALargeServiceChangesItsHash(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	tables := open(w)
	s := ownAll()
	s.Hash.Buckets = 3 * maxPerTransaction
	all := hashmode.Range(0, hashmode.Bucket(s.Hash.Buckets-1))
	third := hashmode.Range(0, maxPerTransaction-1)
	s.Own = third
	write(t, tables, spec.Ruleset{Index: 1, QueuePackets: true, Services: []spec.Service{s}})
	generation := func() (id uint32) {
		require.NoError(t, tables.conn.Read(func(*nftables.Conn) error { id = tables.lists.Generation(); return nil }))
		return id
	}
	before := generation()
	assertLoadedInSteps := func(index uint64) {
		t.Helper()
		now := generation()
		if now-before < 2 {
			t.Errorf("map %d came in %d transactions", index, now-before)
		}
		before = now
		k, err := tables.readKernel(kernel{})
		require.NoError(t, err)
		want := changesOf(spec.Ruleset{Index: index, QueuePackets: true, Services: []spec.Service{s}})
		want.closeAfter(contents{}, []spec.Service{s})
		if got := k.contents.part(want); !got.equal(want) {
			t.Errorf("map %d: the kernel has other buckets, and the index in %v", index, got.notes)
		}
	}
	s.Hash.Mode = hashmode.SourceIP
	s.Own, s.TakingOver, s.Draining = hashmode.Set{}, third, all.Minus(third)
	write(t, tables, spec.Ruleset{Index: 2, QueuePackets: true, Services: []spec.Service{s}})
	assertLoadedInSteps(2)
	s.TakingOver, s.TakenOver = hashmode.Set{}, third
	require.NoError(t, tables.Update(spec.Ruleset{Index: 3, QueuePackets: true, Services: []spec.Service{s}}))
	assertLoadedInSteps(3)
	s.TakenOver, s.Own, s.Draining = hashmode.Set{}, third, hashmode.Set{}
	require.NoError(t, tables.Update(spec.Ruleset{Index: 4, QueuePackets: true, Services: []spec.Service{s}}))
	assertLoadedInSteps(4)
	s.Own, s.Draining = all.Minus(third), third
	require.NoError(t, tables.Update(spec.Ruleset{Index: 5, QueuePackets: true, Services: []spec.Service{s}}))
	s.Own, s.Draining = third, all.Minus(third)
	write(t, tables, spec.Ruleset{Index: 6, QueuePackets: true, Services: []spec.Service{s}}) // the rules stand
	assertLoadedInSteps(6)
}

// Rules that somebody has removed come back without their buckets if these are many, so that the node soon
// answers nobody else's clients.
func TestLostRulesComeBeforeManyBuckets(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	tables := open(w)
	s := ownAll()
	s.Hash.Buckets = 2 * maxPerTransaction
	s.Own = hashmode.Range(0, 2*maxPerTransaction-1)
	rs := spec.Ruleset{Index: 7, Services: []spec.Service{s}}
	for range 2 {
		want := contentsOf(rs, notes{})
		first, err := tables.readKernel(kernel{})
		require.NoError(t, err)
		write(t, tables, rs)
		k, err := tables.readKernel(kernel{})
		require.NoError(t, err)
		if !k.contents.equal(want) {
			t.Errorf("the kernel has other buckets, and notes %v", k.contents.notes)
		}
		if n := k.generation - first.generation; n < 6 {
			t.Errorf("30,000 elements came in %d transactions", n)
		}
		_, err = tables.Delete()
		require.NoError(t, err)
	}
}

// A large service gets another hash, and perhaps more buckets. While its sets are filled, the node goes on with
// the flows that it knows, whatever their bucket is now, and opens none.
func TestKnownFlowsGoOnWhileALargeServiceIsFilled(t *testing.T) {
	t.Parallel()
	for _, buckets := range []int{4096, 8192} {
		w := nfttest.NewTestbed(t)
		w.Serve()
		w.Share()
		tables := open(w)
		s := ownAll()
		s.Hash.Buckets = 4096
		s.Own = hashmode.Range(0, 4095)
		leased(t, tables, s)
		o := w.Observer()
		known, unknown := w.Handshake(o, nfttest.ClientOf(false, s.Hash, 1, 0)), nfttest.ClientOf(false, s.Hash, 2, 0)
		s.Hash.Buckets, s.Hash.Seed = buckets, 77
		s.Own = hashmode.Range(0, hashmode.Bucket(buckets-1))
		rs := spec.Ruleset{Index: 2, Services: []spec.Service{s}}
		want := contentsOf(rs, notes{})
		_, err := tables.Read()
		require.NoError(t, err)
		env := environment{queue: tables.can.queue, log: tables.can.log, sample: tables.can.sample, renewals: tables.lengths, timeouts: tables.timeoutsNow()}
		all, err := tables.render(rs, env, nil)
		require.NoError(t, err)
		env.filling = tables.rehashed(rs, all, want)
		require.True(t, env.filling[s.Name], "%d buckets do not come in steps", buckets)
		require.NoError(t, tables.beginFilling(rs, env, nil, want.over(tables.have)))
		if o.Passed(known) != 1 || o.Passed(nfttest.TCPTo80(unknown, nfttest.SYN)) != 0 {
			t.Errorf("%d buckets: a known connection is cut, or a new one opened, before the sets have all buckets", buckets)
		}
		before, err := tables.readKernel(kernel{})
		require.NoError(t, err)
		write(t, tables, rs)
		if o.Passed(known) != 1 || o.Passed(nfttest.TCPTo80(unknown, nfttest.SYN)) != 1 {
			t.Errorf("%d buckets: a client is not let in when all is done", buckets)
		}
		k, err := tables.readKernel(kernel{})
		require.NoError(t, err)
		if !k.contents.equal(want) {
			t.Errorf("the kernel has other buckets, and notes %v", k.contents.notes)
		}
		if n := k.generation - before.generation; n < 3*uint32(buckets)/maxPerTransaction {
			t.Errorf("%d buckets came in %d transactions", buckets, n)
		}
	}
}

// A service that changes leaves the rules of the others as they are. A transaction with the rules of fifty
// services takes a third of a lease.
func TestTheRulesOfOthersStay(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	tables := open(w)
	rs := spec.Ruleset{Index: 1, QueuePackets: true, Services: []spec.Service{ownAll(), other()}}
	write(t, tables, rs)
	handles := func(s spec.Service) (all []uint64) {
		k, err := tables.readKernel(kernel{})
		require.NoError(t, err)
		for _, family := range families() {
			for name, ch := range k.tables[family].chains {
				if name != chainAddress(s.Address) && name != chainFrom(s.Address) {
					continue
				}
				for _, r := range rulesOf(t, tables, family, ch) {
					all = append(all, r.Handle)
				}
			}
		}
		slices.Sort(all)
		return all
	}
	changes, stays := handles(rs.Services[0]), handles(rs.Services[1])
	rs = rs.Clone()
	rs.Index, rs.Services[0].Hash.Seed = 2, 77
	write(t, tables, rs)
	if len(stays) == 0 || !slices.Equal(handles(rs.Services[1]), stays) {
		t.Errorf("the rules of a service that did not change are %v, and were %v", handles(rs.Services[1]), stays)
	}
	assert.False(t, slices.Equal(handles(rs.Services[0]), changes), "the service that changed has its old rules")
	assert.False(t, write(t, tables, rs), "something was repaired")
}

// The regular comparison renders no rule while the kernel's rules are known to be right. It still finds what another
// program has changed, and a chain that has gone with its interface, for which the kernel counts no transaction.
func TestRulesAreComparedOnlyAfterAChange(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	tables := open(w)
	rs := spec.Ruleset{Index: 1, Services: []spec.Service{ownAll(), other()}}
	verified := func() bool {
		write(t, tables, rs)
		write(t, tables, rs)
		_, err := tables.Read()
		require.NoError(t, err)
		return tables.found.verified != ""
	}
	repairs := func() bool {
		_, err := tables.Read()
		require.NoError(t, err)
		_, repaired, err := tables.Write(rs, nil, nil)
		require.NoError(t, err)
		return repaired
	}
	require.True(t, verified(), "rules that nobody has touched are compared again")
	rs.Index++
	require.NoError(t, tables.Update(rs))
	tables.found.tables[inet].chains[chainService(rs.Services[0].Name)] = kernelChain{} // only a comparison sees that
	assert.False(t, repairs(), "rules are compared again after a new map")

	require.NoError(t, tables.marks.Transact(func(c *nftables.Conn) error {
		c.FlushChain(&nftables.Chain{Table: tableOf(inet), Name: chainService(rs.Services[1].Name)})
		return nil
	}))
	if !repairs() || !verified() {
		t.Error("a flushed chain is not repaired")
	}

	require.NoError(t, tables.marks.Transact(func(c *nftables.Conn) error {
		for _, ch := range tables.found.tables[netdev].chains {
			if ch.chain.Hooknum != nil {
				gone := &nftables.Chain{Table: tableOf(netdev), Name: ch.chain.Name}
				c.FlushChain(gone)
				c.DelChain(gone)
			}
		}
		return nil
	}))
	tables.seen = tables.generation() // as if the kernel had removed them, which only some versions do
	assert.True(t, repairs(), "a chain that has gone without a transaction is not repaired")
}
