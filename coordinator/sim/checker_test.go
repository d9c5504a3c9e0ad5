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
	world *world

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
}

func newChecker(w *world) *checker {
	return &checker{world: w, moves: map[int]int{}, log: cluster.NewState(), worst: map[string]time.Duration{}, failed: make(chan struct{})}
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
func (j *checker) mask(i int) uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.openings[i].mask
}

// update changes what a kernel opens, and checks the result.
func (j *checker) update(i int, change func(*opening)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	now := time.Now()
	for len(j.openings) <= i {
		j.openings = append(j.openings, opening{})
	}
	j.noteOpen(now)
	o := &j.openings[i]
	j.noteOutage(i, now)
	change(o)
	if o.mask|o.guarded == 0 || !now.Before(o.until) || j.world.air.isApart(i) {
		return
	}
	for other := range j.openings {
		p := &j.openings[other]
		both := byRole(j.world, p.mask) & o.mask
		if other == i || both == 0 || !now.Before(p.until) || j.world.air.isApart(other) {
			continue
		}
		switch {
		case (o.claims || p.claims) && j.world.maySplitBetween(i, other, both, j.world.healsIn):
			j.world.excuse(splitBuckets)
		case max(i, other) == cloneSlot && j.world.cloneJustConnected():
			j.world.excuse(cloneConnected)
		default:
			j.violate("I1: %s and %s both open buckets %016x (leases %v and %v, maps %d and %d)",
				j.world.machine(i).label(), j.world.machine(other).label(), both, o.until.Sub(now), p.until.Sub(now), o.index, p.index)
		}
	}
	if (o.mask|o.guarded)&dbBucket != 0 {
		j.world.machine(i).servedDB.Store(o.index)
		j.world.writers.serve(j.world.machine(i), j.openings)
	}
	j.closeGaps(now, o)
}

// noteOpen notes which buckets were open until now. The caller holds the lock.
func (j *checker) noteOpen(now time.Time) {
	open := uint64(0)
	for i := range j.openings {
		o := &j.openings[i]
		switch {
		case o.unreachable:
		case now.Before(o.until):
			open |= o.offered()
		default:
			for m := o.offered(); m != 0; m &= m - 1 {
				b := bits.TrailingZeros64(m)
				if o.until.After(j.covered[b]) {
					j.covered[b] = o.until
				}
			}
		}
	}
	for m := open; m != 0; m &= m - 1 {
		j.covered[bits.TrailingZeros64(m)] = now
	}
}

// closeGaps measures the gaps that end now, since the kernel opens. The caller
// holds the lock.
func (j *checker) closeGaps(now time.Time, o *opening) {
	if o.unreachable {
		return
	}
	for m := o.offered(); m != 0; m &= m - 1 {
		b := bits.TrailingZeros64(m)
		if j.all&(1<<b) != 0 {
			j.measure(b, now.Sub(j.covered[b]))
		}
		j.covered[b] = now
	}
}

// measure takes a gap into account, ended or not. The caller holds the lock.
func (j *checker) measure(b int, gap time.Duration) {
	if j.bound == 0 {
		return
	}
	if j.waived&(1<<b) != 0 && j.repaired.IsZero() {
		return
	}
	gap = j.sinceRepair(b, gap)
	j.worst[j.fault] = max(j.worst[j.fault], gap)
	bound := j.bound
	if j.claimed&(1<<b) != 0 {
		bound = j.world.survived() + j.world.timing.AskNewBuckets
	}
	bound += time.Duration(j.movesAgain(b)) * j.world.timing.AskNewBuckets
	if b == placeOf("db") {
		bound += j.world.roleDelay()
	}
	if gap > bound {
		j.violate("I2: bucket %d had no opener for %v after %s; the bound is %v", b, gap, j.fault, bound)
	}
}

// sinceRepair is the part of a gap that counts once its fault is repaired. The caller holds the lock.
func (j *checker) sinceRepair(b int, gap time.Duration) time.Duration {
	if j.waived&(1<<b) == 0 || j.repaired.IsZero() {
		return gap
	}
	return min(gap, time.Since(j.repaired))
}

// findGaps measures the gaps that are open, and returns the buckets that nobody
// opens.
func (j *checker) findGaps() (ownerless uint64) {
	j.world.fabric.refresh() // a lease may have run out
	j.mu.Lock()
	defer j.mu.Unlock()
	now := time.Now()
	j.noteOpen(now)
	for m := j.all; m != 0; m &= m - 1 {
		b := bits.TrailingZeros64(m)
		if gap := now.Sub(j.covered[b]); gap > 0 {
			ownerless |= 1 << b
			j.measure(b, gap)
		}
	}
	j.tryTwiceMoved(now, ownerless)
	return ownerless
}

// expect says how long gaps may be from now on, and which fault they come from.
func (j *checker) expect(fault string, bound time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.noteOpen(time.Now())
	j.fault, j.bound, j.several = fault, bound, false
	j.waived, j.claimed = 0, 0
	j.commands = 0
	clear(j.moves)
}

// waive has the gaps of some buckets count from the repair of the next fault.
func (j *checker) waive(buckets uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.waived, j.repaired = buckets, time.Time{}
}

// noteRepair notes that no fault lasts. If several come at once, another one may follow: see judgeRecovery.
func (j *checker) noteRepair() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !j.several {
		j.repaired = time.Now()
	}
}

// requires reports whether a node has to open any of the buckets.
func (j *checker) requires(buckets uint64) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.all&buckets != 0
}

// expectSurvivor gives some buckets the bound of a node that survives its peer.
func (j *checker) expectSurvivor(buckets uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.claimed = buckets
}

// noteCommand notes a command, which may move buckets again.
func (j *checker) noteCommand() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.commands++
}

// movesAgain is how often commands have moved a bucket again, so that it is asked about anew. The caller holds the lock.
func (j *checker) movesAgain(b int) int { return min(j.commands, max(j.moves[b]-1, 0)) }

// followLog takes in a state that an agent reads, and counts its moves.
func (j *checker) followLog(st *cluster.State) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if st.Index <= j.log.Index {
		return
	}
	for name, v := range st.Services {
		for b, slot := range v.Map.All() {
			if slot.MovedAt > j.log.Index {
				j.noteMove(placeOf(name) + int(b))
			}
		}
	}
	j.log = st
}

// rest takes the state that all nodes have. One of a history that was given up may have had a higher index.
func (j *checker) rest(st *cluster.State) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.log = st
}

func (j *checker) noteMove(b int) {
	before := j.movesAgain(b)
	j.moves[b]++
	j.world.excusedIf(j.movesAgain(b) > before, movedAgain)
}

// require says which buckets a node has to open.
func (j *checker) require(all uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.all = all
}

// leaseLeft is the rest of a kernel's lease.
func (j *checker) leaseLeft(i int) time.Duration {
	j.mu.Lock()
	defer j.mu.Unlock()
	if i >= len(j.openings) {
		return 0
	}
	return max(time.Until(j.openings[i].until), 0)
}

// violate notes the first violation and ends the run. The caller holds the
// lock.
func (j *checker) violate(format string, args ...any) {
	if j.violation != "" {
		return
	}
	j.violation = fmt.Sprintf(format, args...)
	j.world.log.say("VIOLATION: " + j.violation)
	for i, o := range j.openings {
		n := j.world.machine(i)
		if n != nil {
			j.world.log.note(n, "opens %016x, lease %v, map %d", o.mask, time.Until(o.until), o.index)
		}
	}
	close(j.failed)
}

// fail is violate for callers without the lock.
func (j *checker) fail(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.violate(format, args...)
}

// ok reports whether nothing was violated yet.
func (j *checker) ok() bool {
	select {
	case <-j.failed:
		return false
	default:
		return true
	}
}
