package rules

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// Tables are Earshot's tables in one network namespace. Only one process may write them. The
// methods may be called from several goroutines; a lease does not wait for a map.
type Tables struct {
	*KernelLease
	log *slog.Logger
	ns  *conn.Namespace
	can features
	// seenFeatures were there when the tables were opened. What is missing may come later, by a module.
	seenFeatures []feature
	hasNAT       func() bool
	cannotShare  func() error

	conn     *conn.NFTables // for maps
	counters *conn.NFTables // for counters, whose lists are long
	marks    *conn.NFTables // for what the reader of the queue changes
	lists    *conn.Lister   // used under the lock of conn
	packets  packetCounts
	listener atomic.Pointer[listener]
	own      ownGenerations

	mu        sync.Mutex // guards what follows
	found     kernel     // what Read found
	have      contents   // of the sets
	seen      uint32     // the generation of the rules in which the kernel had the contents in have; 0: not known
	changed   bool       // Read found other contents than this process had written
	encodings encodings  // of the rules that were rendered last
	structure string     // of the rules that this process wrote last
	newest    uint64     // index of the newest map ever read or written (rule P11)
	urgent    bool       // the ruleset that is being written is a claim: until it is there, nobody serves

	links       map[string]spec.RelayLink // see UseRelay
	bridges     []string                  // see UseBridges
	cannotRelay bool
	backstop    backstop
}

// New returns the tables as an earlier process left them. lease is the usual length of a lease. served says that the
// kernel can hand queued packets to a program.
func New(log *slog.Logger, ns *conn.Namespace, lease time.Duration, served bool) (*Tables, error) {
	t := &Tables{
		log: log, ns: ns, conn: ns.NFTables(), counters: ns.NFTables(), marks: ns.NFTables(), lists: ns.Lister(),
		packets:     packetCounts{rules: ns.Lister()},
		KernelLease: newKernelLease(log, ns, lease), backstop: backstop{conn: ns.NFTables()},
	}
	tick, err := conn.Jiffy()
	if err != nil {
		t.Close()
		return nil, err
	}
	if err := t.findNFTables(); err != nil {
		t.Close()
		return nil, err
	}
	t.can = t.findFeatures(served)
	t.hasNAT = sync.OnceValue(func() bool { return t.try(redirectFeature()) == nil })
	t.cannotShare = sync.OnceValue(t.tryWrites)
	t.KernelLease.begin(ns, tick, t.missing(renewalFeature()))
	return t, nil
}

// Close closes the connections. The tables stay.
func (t *Tables) Close() {
	t.KernelLease.close()
	t.lists.Close()
	t.packets.close()
	for _, c := range []*conn.NFTables{t.conn, t.counters, t.marks, t.backstop.conn} {
		c.Close()
	}
}

// Read reads the tables. Call it before Write.
func (t *Tables) Read() (Record, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k, err := t.readKernel(kernel{tables: t.found.tables, contents: t.have, generation: t.own.skip(t.seen), verified: t.found.verified})
	if err != nil {
		return Record{}, fmt.Errorf("read nf_tables: %w", err)
	}
	t.changed = !k.contents.equal(t.have)
	t.found = k
	t.have = k.contents
	t.seen = k.generation
	index, _ := t.have.index()
	t.newest = max(t.newest, index)
	return k.contents.record(), nil
}

// MapIndex returns the index of the map that the kernel has (rule P11). ok is false if it has none.
func (t *Tables) MapIndex() (index uint64, ok bool, err error) {
	var c contents
	err = t.conn.Read(func(conn *nftables.Conn) error {
		present, err := presentFamilies(conn)
		if err != nil || !slices.Contains(present, inet) {
			return err
		}
		elements, err := conn.GetSetElements(&nftables.Set{Table: tableOf(inet), Name: setIndex})
		c.notes = map[string]notes{setIndex: notesOf(elements)}
		return err
	})
	if err != nil {
		return 0, false, fmt.Errorf("read the map index: %w", err)
	}
	index, ok = c.index()
	return index, ok, nil
}

// ForgetMapIndex lets an older map be written: the kernel's map belongs to a cluster that no longer exists. While a
// lease runs it returns ErrLeased, because the node may still serve by the newer map.
func (t *Tables) ForgetMapIndex() error {
	left, err := t.LeaseLeft()
	if err != nil {
		return fmt.Errorf("forget the map index: %w", err)
	}
	if left > 0 {
		return fmt.Errorf("forget the map index: %w for another %v", spec.ErrLeased, left)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.seen = 0
	err = t.conn.Transact(func(c *nftables.Conn) error {
		c.FlushSet(&nftables.Set{Table: tableOf(inet), Name: setIndex})
		return nil
	})
	if err != nil && !errors.Is(err, unix.ENOENT) { // without a table there is no index
		return fmt.Errorf("forget the map index: %w", err)
	}
	t.newest = 0
	return nil
}

// CheckIndex returns ErrOlder if the kernel has ever had a newer map (rule P11).
func (t *Tables) CheckIndex(index uint64) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if index < t.newest {
		return fmt.Errorf("%w: map %d", spec.ErrOlder, t.newest)
	}
	return nil
}

// wrote notes that the kernel has a ruleset. A claim is no map.
func (t *Tables) wrote(rs spec.Ruleset) {
	if !rs.Claim {
		t.newest = rs.Index
	}
}

// Update writes the index and the buckets of some services, and keeps the rules of the last Write.
func (t *Tables) Update(rs spec.Ruleset) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.urgent = rs.Claim
	rs = t.withoutMissingNAT(t.can.supported(rs))
	want := changesOf(rs)
	want.closeAfter(t.have, rs.Services)
	if err := t.applyInSteps(want); err != nil {
		return fmt.Errorf("write nf_tables sets: %w", err)
	}
	t.wrote(rs)
	return nil
}

// Write brings a ruleset into the tables that Read has read. Rules that are right stay. missing are the
// interfaces that do not exist: the kernel cannot have a hook there. arpAnnounce goes into the Record.
//
// again: the ruleset has the structure of the last one. repaired: somebody else had changed the
// tables since.
func (t *Tables) Write(rs spec.Ruleset, missing map[string]error, arpAnnounce map[string]int) (again, repaired bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.urgent = rs.Claim
	rs = t.can.supported(rs)
	env := environment{queue: t.can.queue, egress: t.can.egress && t.forwards(rs.Services), log: t.can.log, renewals: t.lengths, timeouts: t.timeoutsNow(),
		cannotWrite: !t.can.write, lease: t.usual, sample: t.can.sample, links: t.links, bridges: t.bridges, cannotRelay: t.cannotRelay}
	undo := arpAnnounceNotes(arpAnnounce)
	maps.Copy(undo, t.have.notes[setUndoByFlush].aboutPrograms())
	want := contentsOf(rs, undo)
	structure := fmt.Sprint(rs.Structure(), slices.Sorted(maps.Keys(missing)), env.egress, env.timeouts, env.links, env.bridges, env.cannotRelay)
	again = structure == t.structure
	wanted := fmt.Sprint(structure, env)
	tables, stands, err := t.compareRules(rs, env, missing, wanted)
	if err != nil {
		return false, false, err
	}
	switch {
	case !stands && again:
		t.log.Warn("nftables rules changed by another program: repaired")
	case !stands && len(t.found.tables) > 0 && (t.structure == "" || rs.Index != t.newest): // no step on the way to a map
		t.log.Debug("rules rewritten")
	}
	err = t.withBackstop(rs.Services, func() error {
		if stands {
			return nil
		}
		return t.rewrite(rs, env, missing, tables, want)
	})
	if err != nil {
		t.found = kernel{}
		return false, false, fmt.Errorf("write nf_tables: %w", err)
	}
	if !stands {
		t.found.verified = wanted
		t.rulesChanged()
	}
	t.structure = structure
	if err := t.applyInSteps(want.over(t.have)); err != nil {
		return false, false, fmt.Errorf("write nf_tables sets: %w", err)
	}
	t.wrote(rs)
	return again, again && (!stands || t.changed), nil
}

// compareRules reports whether the kernel has the rules of a ruleset, and returns them if it has not. To render and
// compare the rules of many services takes long. So a result holds until the rules that are wanted change, or Read finds
// that the kernel's may have changed.
func (t *Tables) compareRules(rs spec.Ruleset, env environment, missing map[string]error, wanted string) (_ []table, stands bool, _ error) {
	if t.found.verified == wanted {
		return nil, true, rs.Check()
	}
	tables, err := t.render(rs, env, missing)
	if err != nil {
		return nil, false, err
	}
	if !t.found.has(tables) {
		return tables, false, nil
	}
	t.found.verified = wanted
	return nil, true, nil
}

// render returns the tables in the form in which they are compared and written.
func (t *Tables) render(rs spec.Ruleset, env environment, missing map[string]error) ([]table, error) {
	tables, err := render(rs, env)
	if err != nil {
		return nil, err
	}
	leaveOut(tables, missing)
	t.encodings = encode(tables, t.encodings)
	return tables, nil
}

// NotePrograms keeps the numbers of XDP programs that Earshot has on interfaces, or is about to put
// there. Without a table, it returns ErrNoTable.
func (t *Tables) NotePrograms(programs []uint32) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	undo, known := t.have.notes[setUndoByFlush]
	if !known {
		return spec.ErrNoTable
	}
	next := maps.Clone(undo)
	comment := programComment()
	maps.DeleteFunc(next, func(key, _ string) bool { return strings.HasPrefix(key, programPrefix) })
	for _, id := range programs {
		next[string(interfaceKey(fmt.Sprint(programPrefix, id)))] = comment
	}
	if maps.Equal(next, undo) {
		return nil
	}
	have := contents{notes: map[string]notes{setUndoByFlush: undo}}
	want := contents{notes: map[string]notes{setUndoByFlush: next}}
	if err := t.commit(have, want, false, func() error { return t.change(have, want) }); err != nil {
		return fmt.Errorf("note XDP programs: %w", err)
	}
	t.have.notes = maps.Clone(t.have.notes)
	t.have.notes[setUndoByFlush] = next
	return nil
}

// Logged returns the interfaces whose rules log the frames for the agent.
func (t *Tables) Logged(all []spec.Address) map[string]bool {
	interfaces := map[string]bool{}
	for _, a := range all {
		interfaces[a.Interface] = t.can.log
	}
	return interfaces
}

// Hears reports whether packets to an address are let in, in any bucket.
func (t *Tables) Hears(a spec.Address) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.have.hears(a)
}

// UseBridges tells the next Write which interfaces of the services are bridges.
func (t *Tables) UseBridges(names []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.bridges = names
}

// Delete removes the tables, and returns in words what it removed.
func (t *Tables) Delete() (removed []string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.seen = 0
	err = t.conn.Transact(func(c *nftables.Conn) error {
		present, err := presentFamilies(c)
		for _, f := range present {
			c.DelTable(tableOf(f))
			removed = append(removed, fmt.Sprintf("table %s %s", familyName(f), TableName))
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("remove nf_tables tables: %w", err)
	}
	return removed, nil
}
