package sim

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"time"

	"earshot/hashmode"
	"earshot/nft/spec"
)

// kernel is a node's kernel, as far as the protocol needs one. It outlives processes. The checker
// knows which buckets it opens.
type kernel struct {
	node *node

	mu          sync.Mutex
	index       uint64
	ok          bool
	claims      bool // it answers for all without a leader
	restarts    bool // its lease is a restart lease
	noCarrier   bool
	slow        time.Duration // an Apply takes so long
	broken      bool          // an Apply fails
	stopInLease time.Duration // the next Lease is stopped in its middle for so long
	watcher     func()
	// Rules that a test can take away.
	naiveLease  bool // rule P8
	trustsClaim bool // rule S11
	older       bool // rule P11: the kernel takes older maps
}

// jiffy is what the kernel's timers round up to.
const jiffy = 4 * time.Millisecond

// reboot empties the kernel.
func (k *kernel) reboot() {
	k.mu.Lock()
	defer k.mu.Unlock()
	// The watcher stays: if faults overlap, it is that of the next agent already.
	k.index, k.ok, k.claims = 0, false, false
	k.node.sim.traffic.restart(k.node)
	k.node.sim.checker.update(k.node.i, func(o *opening) { o.mask, o.guarded, o.until = 0, 0, time.Time{} })
	k.node.sim.fabric.follow(k.node, spec.Ruleset{})
	k.node.sim.writers.reboot(k.node)
}

// answersAll reports whether the rules are those of a claim.
func (k *kernel) answersAll() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.claims
}

// setNoCarrier takes the carrier away, or brings it back.
func (k *kernel) setNoCarrier(missing bool) {
	k.mu.Lock()
	k.noCarrier = missing
	changed := k.watcher
	k.mu.Unlock()
	k.node.sim.changePort(k.node, func(p *switchPort) { p.noCarrier = missing })
	if changed != nil {
		changed()
	}
}

// takeTime has every Apply take so long.
func (k *kernel) takeTime(d time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.slow = d
}

// kernelPort is a process's way to its kernel.
type kernelPort struct {
	*process
	*kernel
}

func (k kernelPort) MapIndex() (uint64, bool, error) {
	if !k.pass() {
		return 0, false, errGone
	}
	k.kernel.mu.Lock()
	defer k.kernel.mu.Unlock()
	return k.index, k.ok, nil
}

func (k kernelPort) OpenBuckets(names []string) (map[string]hashmode.Set, error) {
	if !k.pass() {
		return nil, errGone
	}
	all := map[string]hashmode.Set{}
	for _, name := range names {
		all[name] = setOf(name, k.node().sim.checker.mask(k.node().i))
	}
	return all, nil
}

func (k kernelPort) DrainingBuckets([]string) (map[string]hashmode.Set, error) {
	if !k.pass() {
		return nil, errGone
	}
	tm := k.node().sim.traffic
	tm.mu.Lock()
	defer tm.mu.Unlock()
	all := map[string]hashmode.Set{}
	for name, s := range tm.table(k.node()).sets {
		all[name] = s.Draining.Minus(s.Fenced).Union(s.TakingOver)
	}
	return all, nil
}

func (k kernelPort) Apply(rs spec.Ruleset) error {
	if !k.pass() {
		return errGone
	}
	k.kernel.mu.Lock()
	slow := k.slow
	k.kernel.mu.Unlock()
	k.node().stalls.add(slow)
	if slow > 0 && !k.sleep(slow) {
		return errGone
	}
	k.node().sim.traffic.noteMapTime(k.node(), slow)
	err := k.apply(rs)
	if !k.pass() {
		return errGone
	}
	return err
}

func (k kernelPort) apply(rs spec.Ruleset) error {
	k.kernel.mu.Lock()
	defer k.kernel.mu.Unlock()
	switch {
	case k.broken:
		return errors.New("kernel says no")
	case k.ok && rs.Index < k.index && !k.older && !rs.Claim:
		return spec.ErrOlder
	}
	back := k.ok && rs.Index < k.index && !rs.Claim
	before := k.index
	k.index, k.ok, k.claims = rs.Index, true, rs.Claim
	if rs.Claim {
		k.node().sim.lan.change(func(lan *clientLAN) { lan.survive = true }) // the last two of more nodes have that exception, too
		k.index = 0
	}
	mask := maskOf(rs)
	sim := k.kernel.node.sim
	sim.checker.update(k.kernel.node.i, func(o *opening) {
		if o.mask != mask {
			sim.log.note(k.kernel.node, "map %d: opens %016x, was %016x", rs.Index, mask, o.mask)
		}
		if !time.Now().Before(o.until) {
			o.until = time.Time{} // it has not opened what is in the mask now
		}
		o.mask, o.guarded, o.index, o.claims = mask, guardedIn(rs), rs.Index, rs.Claim
		if back && time.Now().Before(o.until) {
			sim.checker.violate("I4: the kernel of %s went back from map %d to %d under a lease", k.kernel.node.name, before, rs.Index)
		}
	})
	sim.fabric.follow(k.kernel.node, rs)
	sim.writers.follow(k.kernel.node, rs)
	sim.traffic.follow(k.kernel.node, k.store.State(), rs)
	return nil
}

func (k kernelPort) ForgetMapIndex() error {
	if !k.pass() {
		return errGone
	}
	if left := k.node().sim.checker.leaseLeft(k.node().i); left > 0 {
		return spec.ErrLeased
	}
	k.kernel.mu.Lock()
	defer k.kernel.mu.Unlock()
	k.index, k.ok = 0, false
	return nil
}

func (k kernelPort) node() *node { return k.kernel.node }

// Lease is a model of nft's: the lease ends when it should, whatever happens in between, but for the
// timer's rounding and the clock's error. It is called under a lock and must not wait. So a process
// that is stopped within it waits at its next step, and gets the lease when it goes on.
func (k kernelPort) Lease(until time.Time) error { return k.lease(until, false) }

// Extend does nothing once the present lease has run out, whenever the process is stopped.
func (k kernelPort) Extend(until time.Time) error { return k.lease(until, true) }

func (k kernelPort) lease(until time.Time, extends bool) error {
	k.kernel.mu.Lock()
	defer k.kernel.mu.Unlock()
	switch {
	case !k.alive():
		return errGone
	case !k.ok:
		return spec.ErrNoTable
	}
	now := time.Now()
	length := until.Sub(now)
	if length <= 0 {
		return spec.ErrLate
	}
	n := k.kernel.node
	ends := until.Add(n.sim.random.upTo(jiffy - 2*time.Millisecond)) // less nft.LeaseTolerance
	ends = ends.Add(n.slowness(max(length, n.sim.timing.Lease)))
	if hold := k.stopInLease; hold > 0 {
		k.stopInLease = 0
		return k.leaseAfter(hold, length, ends, extends)
	}
	if extends && k.kernel.node.sim.checker.leaseLeft(k.kernel.node.i) == 0 {
		return spec.ErrLate
	}
	k.install(ends, extends)
	return nil
}

// leaseAfter stops the process in the middle of Lease. The caller holds the
// kernel's lock.
func (k kernelPort) leaseAfter(hold, length time.Duration, ends time.Time, extends bool) error {
	thaw := k.freeze()
	n := k.kernel.node
	n.sim.log.note(n, "stopped for %v within Lease", hold)
	if k.naiveLease {
		ends = time.Now().Add(hold + length)
	}
	late := hold >= length && !k.naiveLease
	n.sim.after(hold, func() {
		k.kernel.mu.Lock()
		if k.alive() && k.ok && !late && !(extends && n.sim.checker.leaseLeft(n.i) == 0) {
			k.install(ends, extends)
		}
		k.kernel.mu.Unlock()
		thaw()
	})
	if late {
		return spec.ErrLate
	}
	return nil
}

// install replaces the lease.
func (k kernelPort) install(ends time.Time, restarts bool) {
	n := k.kernel.node
	if changes := n.sim.checker.leaseLeft(n.i) == 0 || restarts != k.restarts; changes {
		defer n.sim.fabric.change(func() { n.sim.fabric.kernels[n.i].restarts = restarts })
	}
	k.restarts = restarts
	n.wiped.Store(false)
	n.sim.checker.update(n.i, func(o *opening) {
		if !time.Now().Before(o.until) {
			n.sim.log.note(n, "lease for %v after none, map %d", time.Until(ends), k.index)
		}
		o.until = ends
	})
}

// EndLease is called under a lock, so it must not wait.
func (k kernelPort) EndLease() error {
	if !k.alive() {
		return errGone
	}
	k.kernel.endLease()
	return nil
}

func (k *kernel) endLease() {
	k.node.sim.checker.update(k.node.i, func(o *opening) { o.until = time.Time{} })
	k.node.sim.fabric.refresh()
}

// adopt is what nft.Open does for a new process: an earlier one's claim ends (rule S11).
func (k *kernel) adopt() {
	if k.answersAll() && !k.trustsClaim {
		k.endLease()
	}
}

func (k kernelPort) LeaseLeft() (time.Duration, error) {
	if !k.pass() {
		return 0, errGone
	}
	return k.node().sim.checker.leaseLeft(k.node().i), nil
}

func (k kernelPort) InterfacesFor(names map[netip.Addr]spec.InterfaceName) map[netip.Addr]string {
	found := map[netip.Addr]string{}
	for vip, name := range names {
		found[vip] = k.node().ifname()
		if name.Own {
			found[vip] = name.Name
		}
	}
	return found
}

func (k kernelPort) Carrier(string) (bool, error) {
	if !k.pass() {
		return false, errGone
	}
	k.kernel.mu.Lock()
	defer k.kernel.mu.Unlock()
	return !k.noCarrier, nil
}

func (k kernelPort) Watch(ctx context.Context, changed func()) error {
	k.kernel.mu.Lock()
	k.watcher = changed
	k.kernel.mu.Unlock()
	<-ctx.Done()
	return nil
}

func (k kernelPort) Resync() {}

// Barrier takes as long as the real one may.
func (k kernelPort) Barrier() error {
	if !k.pass() || !k.sleep(5*time.Millisecond+k.kernel.node.sim.random.upTo(20*time.Millisecond)) || !k.pass() {
		return errGone
	}
	return nil
}

func (k kernelPort) AddressConflicts() []spec.Conflict { return nil }

func (k kernelPort) LeaseIncident() error { return nil }

func (k kernelPort) XDP() (bool, error) { return false, nil }

// Repairs: no other program changes the model.
func (k kernelPort) Repairs() uint64 { return 0 }
