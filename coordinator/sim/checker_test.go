package sim

import (
	"cmp"
	"fmt"
	"math/bits"
	"sync"
	"time"

	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// opening is what one kernel accepts: new flows in the buckets of the mask, until the lease ends.
type opening struct {
	mask        uint64
	guarded     uint64 // the buckets whose new flows its agent lets pass once it has heard clients (rule S17)
	until       time.Time
	index       uint64
	unreachable bool   // no client can reach it
	hidden      uint64 // the buckets whose frames are not relayed to it
	relayFaults int    // how many faults keep relayed frames from it
	outage      outage
	claims      bool // its rules are those of a claim
}

// offered are the buckets in which a client that sends now is served.
func (o *opening) offered() uint64 { return (o.mask | o.guarded) &^ o.hidden }

// checker knows what all kernels open at every moment, and notes the first violation of I1 to I5.
type checker struct {
	sim *simCluster

	mu        sync.Mutex
	openings  []opening
	all       uint64         // buckets that a node has to open
	covered   [64]time.Time  // when a reachable node last had each open
	bound     time.Duration  // for a bucket without an opener; 0: none
	fault     string         // the fault that gaps come from
	several   bool           // they come from more than one
	waived    uint64         // buckets whose gaps count from the repair of that fault
	repaired  time.Time      // zero while it lasts
	claimed   uint64         // buckets that have the shorter bound of a survivor
	commands  int            // that the operator has given during that fault
	moves     map[int]int    // of each bucket since it began
	log       *cluster.State // the newest that an agent has read
	worst     map[string]time.Duration
	violation string
	failed    chan struct{} // closed with the first violation

	incumbentLeft bool // see lostIncumbent
}

func newChecker(sim *simCluster) *checker {
	return &checker{sim: sim, moves: map[int]int{}, log: cluster.NewState(), worst: map[string]time.Duration{}, failed: make(chan struct{})}
}

// Buckets of the services, and where each service begins in a mask.
const (
	webBuckets = 32
	dnsBuckets = 13
)

// The services that commands make have few buckets, and no run has them beside web and dns.
const fewBuckets = 8

// placeOf is where a service begins in a mask.
func placeOf(service string) int {
	if len(service) == 1 {
		return int(service[0]-'a') * fewBuckets
	}
	if service == "db6" {
		return placeOf("db") + 1
	}
	if service == "db" {
		return webBuckets + dnsBuckets
	}
	return firstBucket[service]
}

// maskOf is what a ruleset opens under a lease.
func maskOf(rs spec.Ruleset) uint64 {
	return maskWhere(rs, func(s spec.Service) hashmode.Set { return s.Own.Union(s.TakenOver) })
}

// guardedIn is what a ruleset opens if the agent agrees.
func guardedIn(rs spec.Ruleset) uint64 {
	if !rs.Guarded {
		return 0
	}
	return maskWhere(rs, func(s spec.Service) hashmode.Set { return s.TakingOver })
}

func maskWhere(rs spec.Ruleset, buckets func(spec.Service) hashmode.Set) uint64 {
	mask := uint64(0)
	for _, s := range rs.Services {
		for b := range buckets(s).All() {
			mask |= 1 << (placeOf(s.Name) + int(b))
		}
	}
	return mask
}

// setOf has the buckets of one service that are in a mask.
func setOf(name string, mask uint64) hashmode.Set {
	first, count := placeOf(name), cmp.Or(map[string]int{"web": webBuckets, "dns": dnsBuckets, "db": 1, "db6": 1}[name], fewBuckets)
	set := hashmode.Set{}
	for b := range count {
		if mask&(1<<(first+b)) != 0 {
			set.Add(hashmode.Bucket(b))
		}
	}
	return set
}

// mask is what a kernel opens, lease or not.
func (c *checker) mask(i int) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.openings[i].mask
}

// update changes what a kernel opens, and checks the result.
func (c *checker) update(i int, change func(*opening)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for len(c.openings) <= i {
		c.openings = append(c.openings, opening{})
	}
	c.noteOpen(now)
	o := &c.openings[i]
	c.noteOutage(i, now)
	before := *o
	change(o)
	c.sim.views.noteOpening(i, before, *o)
	if o.mask|o.guarded == 0 || !now.Before(o.until) || c.sim.lan.isApart(i) {
		return
	}
	for other := range c.openings {
		p := &c.openings[other]
		both := byRole(c.sim, p.mask) & o.mask
		if other == i || both == 0 || !now.Before(p.until) || c.sim.lan.isApart(other) {
			continue
		}
		switch {
		case (o.claims || p.claims) && c.sim.maySplitBetween(i, other, both, c.sim.healsIn):
			c.sim.excuse(splitBuckets)
		case o.claims && c.sim.excusesOverlap(c.sim.machine(i), c.sim.machine(other), both):
		case p.claims && c.sim.excusesOverlap(c.sim.machine(other), c.sim.machine(i), both):
		case max(i, other) == cloneSlot && c.sim.cloneJustConnected():
			c.sim.excuse(cloneConnected)
		default:
			c.violate("I1: %s and %s both open buckets %016x (leases %v and %v, maps %d and %d)",
				c.sim.machine(i).label(), c.sim.machine(other).label(), both, o.until.Sub(now), p.until.Sub(now), o.index, p.index)
		}
	}
	if (o.mask|o.guarded)&dbBucket != 0 {
		c.sim.machine(i).servedDB.Store(o.index)
		c.sim.writers.serve(c.sim.machine(i), c.openings)
	}
	c.closeGaps(now, o)
}

// noteOpen notes which buckets were open until now. The caller holds the lock.
func (c *checker) noteOpen(now time.Time) {
	open := uint64(0)
	for i := range c.openings {
		o := &c.openings[i]
		switch {
		case o.unreachable:
		case now.Before(o.until):
			open |= o.offered()
		default:
			for m := o.offered(); m != 0; m &= m - 1 {
				b := bits.TrailingZeros64(m)
				if o.until.After(c.covered[b]) {
					c.covered[b] = o.until
				}
			}
		}
	}
	for m := open; m != 0; m &= m - 1 {
		c.covered[bits.TrailingZeros64(m)] = now
	}
}

// closeGaps measures the gaps that end now, since the kernel opens. The caller
// holds the lock.
func (c *checker) closeGaps(now time.Time, o *opening) {
	if o.unreachable {
		return
	}
	for m := o.offered(); m != 0; m &= m - 1 {
		b := bits.TrailingZeros64(m)
		if c.all&(1<<b) != 0 {
			c.measure(b, now.Sub(c.covered[b]))
		}
		c.covered[b] = now
	}
}

// measure takes a gap into account, ended or not. The caller holds the lock.
func (c *checker) measure(b int, gap time.Duration) {
	if c.bound == 0 {
		return
	}
	if c.waived&(1<<b) != 0 && c.repaired.IsZero() {
		return
	}
	gap = c.sinceRepair(b, gap)
	c.worst[c.fault] = max(c.worst[c.fault], gap)
	bound := c.bound
	if c.claimed&(1<<b) != 0 {
		bound = c.sim.survived() + c.sim.timing.AskNewBuckets
	}
	bound += time.Duration(c.movesAgain(b)) * c.sim.timing.AskNewBuckets
	if b == placeOf("db") {
		bound += c.sim.roleDelay()
	}
	if gap > bound {
		c.violate("I2: bucket %d had no opener for %v after %s; the bound is %v", b, gap, c.fault, bound)
	}
}

// sinceRepair is the part of a gap that counts once its fault is repaired. The caller holds the lock.
func (c *checker) sinceRepair(b int, gap time.Duration) time.Duration {
	if c.waived&(1<<b) == 0 || c.repaired.IsZero() {
		return gap
	}
	return min(gap, time.Since(c.repaired))
}

// findGaps measures the gaps that are open, and returns the buckets that nobody
// opens.
func (c *checker) findGaps() (ownerless uint64) {
	c.sim.fabric.refresh() // a lease may have run out
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.noteOpen(now)
	for m := c.all; m != 0; m &= m - 1 {
		b := bits.TrailingZeros64(m)
		if gap := now.Sub(c.covered[b]); gap > 0 {
			ownerless |= 1 << b
			c.measure(b, gap)
		}
	}
	c.tryTwiceMoved(now, ownerless)
	return ownerless
}

// setBound says how long gaps may be from now on, and which fault they come from.
func (c *checker) setBound(fault string, bound time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.noteOpen(time.Now())
	c.fault, c.bound, c.several = fault, bound, false
	c.waived, c.claimed = 0, 0
	c.commands = 0
	clear(c.moves)
}

// waive has the gaps of some buckets count from the repair of the next fault.
func (c *checker) waive(buckets uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waived, c.repaired = buckets, time.Time{}
}

// noteRepair notes that no fault lasts. If several come at once, another one may follow: see judgeRecovery.
func (c *checker) noteRepair() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.several {
		c.repaired = time.Now()
	}
}

// requires reports whether a node has to open any of the buckets.
func (c *checker) requires(buckets uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.all&buckets != 0
}

// setSurvivorBound gives some buckets the bound of a node that survives its peer.
func (c *checker) setSurvivorBound(buckets uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.claimed = buckets
}

// noteCommand notes a command, which may move buckets again.
func (c *checker) noteCommand() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.commands++
}

// movesAgain is how often commands have moved a bucket again, so that it is asked about anew. The caller holds the lock.
func (c *checker) movesAgain(b int) int { return min(c.commands, max(c.moves[b]-1, 0)) }

// followLog takes in a state that an agent reads, and counts its moves.
func (c *checker) followLog(st *cluster.State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if st.Index <= c.log.Index {
		return
	}
	c.sim.roleFaults.follow(st)
	c.incumbentLeft = c.incumbentLeft || lacksIncumbent(st)
	for name, v := range st.Services {
		for b, slot := range v.Map.All() {
			if slot.MovedAt > c.log.Index {
				c.noteMove(placeOf(name) + int(b))
			}
		}
	}
	c.log = st
	c.sim.views.commit(st)
}

// rest takes the state that all nodes have. One of a history that was given up may have had a higher index.
func (c *checker) rest(st *cluster.State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.incumbentLeft = false
	c.log = st
	c.sim.views.commit(st)
}

func (c *checker) noteMove(b int) {
	before := c.movesAgain(b)
	c.moves[b]++
	c.sim.excusedIf(c.movesAgain(b) > before, movedAgain)
}

// require says which buckets a node has to open.
func (c *checker) require(all uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.all = all
}

// leaseLeft is the rest of a kernel's lease.
func (c *checker) leaseLeft(i int) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i >= len(c.openings) {
		return 0
	}
	return max(time.Until(c.openings[i].until), 0)
}

// violate notes the first violation and ends the run. The caller holds the
// lock.
func (c *checker) violate(format string, args ...any) {
	if c.violation != "" {
		return
	}
	c.violation = fmt.Sprintf(format, args...)
	c.sim.log.say("VIOLATION: " + c.violation)
	for i, o := range c.openings {
		n := c.sim.machine(i)
		if n != nil {
			c.sim.log.note(n, "opens %016x, lease %v, map %d", o.mask, time.Until(o.until), o.index)
		}
	}
	close(c.failed)
}

// fail is violate for callers without the lock.
func (c *checker) fail(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.violate(format, args...)
}

// ok reports whether nothing was violated yet.
func (c *checker) ok() bool {
	select {
	case <-c.failed:
		return false
	default:
		return true
	}
}
