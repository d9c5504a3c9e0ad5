package promise

import (
	"math/bits"
	"testing"

	"earshot/internal/devtools/testenv"
)

// An exhaustive model of how promises are counted and kept (Q1 to Q4).
// Node 0 makes one request: further ones only add promises. Any voter may hear it
// at any time, or never, and any leader may send any entry to any node. That covers loss, delay and one-way links.

const modelNodes = 4

// An entry is a set of voters, or one of these.
type entry uint8

const (
	noOp  entry = 1<<modelNodes + iota
	death       // of node 0, or its replacement
	back
)

func (e entry) changesVoters() bool { return e != 0 && e < noOp }

// view is what a log says of node 0 and of the voters.
type view struct {
	voters  entry
	changed uint8
	dead    bool
}

type replica struct {
	length uint8 // of the leader's log that it has
	stale  entry // follows that, and was given up with its leader
	held   uint8 // ticks until its promise ends
}

type model struct {
	log               [5]entry // the first has the voters
	length, committed uint8
	nodes             [modelNodes]replica
	lease, left       uint8 // of node 0; the others have a lease of 1
	asked             view
	promised          entry
	newTerm           bool // its leader has committed nothing yet
}

func (m model) view(r replica) (v view) {
	for i, e := range append(m.log[:r.length:r.length], r.stale) {
		if e.changesVoters() {
			v.voters = e
		} else if e == death || e == back {
			v.dead, v.changed = e == death, uint8(i)
		}
	}
	return v
}

func majority(some, voters entry) bool {
	return 2*bits.OnesCount8(uint8(some&voters)) > bits.OnesCount8(uint8(voters))
}

// splitBrain: node 0 has a lease, and a death that its map lacks is committed.
func (m model) splitBrain() bool {
	for i, e := range m.log[:m.committed] {
		if e == death && uint8(i) > m.asked.changed && m.left > 0 && bringsLease([2]entry{m.promised, m.asked.voters}) {
			return true
		}
	}
	return false
}

// leaderSteps are Raft's steps. Any entry that is not committed may be lost with its leader.
func (m model) leaderSteps(limit uint8, next func(model)) {
	v, n := m.view(replica{length: m.length}), m
	if m.committed < m.length {
		var stored entry
		for i, r := range m.nodes {
			if r.length == m.length {
				stored |= 1 << i
				n.nodes[i].length, n.nodes[i].stale = m.committed, m.log[m.committed]
			}
		}
		if n.log[m.committed], n.newTerm = noOp, true; !m.newTerm {
			next(n)
		}
		if m.committed, m.newTerm = m.length, false; majority(stored, v.voters) {
			next(m)
		}
		return
	}
	n.length++
	for _, e := range []entry{map[bool]entry{false: death, true: back}[v.dead], v.voters ^ 1, v.voters ^ 2, v.voters ^ 4, v.voters ^ 8} {
		if m.length < limit && e != 0 {
			n.log[m.length] = e
			next(n)
		}
	}
}

// nodeSteps are the steps of one node. without names a rule that it does not keep.
func (m model) nodeSteps(i int, without string, next func(model)) {
	r, v := m.nodes[i], m.view(m.nodes[i])
	if r.length < m.length {
		e := m.log[r.length]
		skips := e == death && without == "a death waits" || e.changesVoters() && without == "a change of voters waits"
		truncates := r.stale.changesVoters() && without != "its truncation waits"
		waits := writeWaits(e) && !skips || truncates && writeWaits(r.stale)
		if n := m; !waits || r.held == 0 {
			n.nodes[i].length, n.nodes[i].stale = r.length+1, 0
			next(n)
		}
	}
	asked := m.asked
	switch without {
	case "the same last change":
		asked.changed = v.changed
	case "the same voters":
		asked.voters = v.voters
	}
	if n := m; m.left > 0 && voterAgrees([2]view{v, asked}) && v.voters&(1<<i) != 0 {
		if n.promised, n.nodes[i].held = m.promised|1<<i, promiseTicks(m.lease); without == "the asking node's lease" {
			n.nodes[i].held = 1
		}
		next(n)
	}
	if n := m; r.held > 0 { // a restart
		if n.nodes[i].held = promiseTicks(m.lease); without == "a restart waits" {
			n.nodes[i].held = 0
		}
		next(n)
	}
}

func (m model) timeSteps(next func(model)) {
	if v := m.view(m.nodes[0]); m.left == 0 && nodeAsks(v, m.committed-1) && m.nodes[0].stale != back { // it has applied its last change
		m.asked, m.left = v, m.lease
		next(m)
	} else if m.left > 1 {
		m.left--
		for i := range m.nodes {
			m.nodes[i].held -= min(m.nodes[i].held, 1)
		}
		next(m)
	}
}

func explore(entries uint8, without string) (states int, violation *model) {
	seen, open := map[model]bool{}, []model{}
	next := func(m model) {
		if !seen[m] {
			seen[m], open = true, append(open, m)
		}
	}
	for _, voters := range []entry{0b0010, 0b1110, 0b0111, 0b1111} {
		next(model{log: [5]entry{voters}, length: 1, committed: 1, lease: 2, nodes: [modelNodes]replica{{length: 1}, {length: 1}, {length: 1}, {length: 1}}})
	}
	for ; len(open) > 0; open = open[1:] {
		m := open[0]
		if m.splitBrain() {
			return len(seen), &m
		}
		m.leaderSteps(1+entries, next)
		m.timeSteps(next)
		for i := range modelNodes {
			m.nodeSteps(i, without, next)
		}
	}
	return len(seen), nil
}

func TestNoDeathIsCommittedDuringAPromisedLeaseQ2Q3Q4(t *testing.T) {
	testenv.Slow(t)
	rules := []string{"a death waits", "a restart waits", "the asking node's lease", "the same last change"}
	lengths := []uint8{2, 3}
	if testing.Short() {
		lengths = lengths[:1] // three entries take minutes
	}
	for _, entries := range lengths {
		states, violation := explore(entries, "")
		if t.Logf("%d entries: %d states", entries, states); violation != nil {
			t.Fatalf("split brain: %+v", *violation)
		}
		for _, rule := range rules {
			if _, violation := explore(entries, rule); violation == nil {
				t.Errorf("the model finds no fault without the rule %q", rule)
			}
		}
		rules = []string{"a change of voters waits", "its truncation waits", "the same voters"} // these need a longer log
	}
}
