package rules

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// KernelLease is the lease in the kernel, which ends it on time whatever the agent does.
//
// The agent renews it by packets to itself. Rules do what a packet says, and drop it. A transaction could renew it,
// too, but it would wait while another program loads a large firewall. So transactions renew the lease only where
// packets cannot.
type KernelLease struct {
	log  *slog.Logger
	conn *conn.NFTables

	usual       time.Duration   // longer leases are left to transactions
	lengths     []time.Duration // to which packets can renew the lease, or none
	safeWindow  time.Duration   // the least time for which the kernel keeps the window open
	tick        time.Duration   // of the kernel's timers
	kernelLacks bool            // this kernel can never renew the lease by packets

	mu              sync.Mutex     // held during a renewal; guards what follows
	loopback        *conn.Loopback // nil: see noPacketRenewal
	noPacketRenewal error          // why packets cannot renew the lease on this node
	verifiedAt      time.Time      // when a lease that packets renewed was last found in the kernel
	slots           slots
	timeout         time.Duration // the elements that packets renew were created with at least this timeout; 0: not known
	renewed         bool          // packets have renewed the present lease, so it is in no slot

	problem atomic.Pointer[error]     // why transactions renew the lease, or nil
	ends    atomic.Pointer[time.Time] // when the kernel's timer runs out, at the earliest

	pause pause
}

// newKernelLease returns the lease as an earlier process left it. usual is the longest lease that
// packets renew.
func newKernelLease(log *slog.Logger, ns *conn.Namespace, usual time.Duration) *KernelLease {
	l := &KernelLease{log: log, conn: ns.NFTables(), usual: usual, lengths: renewalLengths(usual)}
	l.slots.conn = l.conn
	l.slots.usual = usual
	return l
}

// begin opens the socket for renewal packets, unless the kernel lacks what they need. tick is the period of the
// kernel's timers.
func (l *KernelLease) begin(ns *conn.Namespace, tick time.Duration, missing error) {
	l.tick = tick
	l.safeWindow = renewWindow.Truncate(tick) - tick
	l.noPacketRenewal = missing
	if l.noPacketRenewal == nil && l.safeWindow <= 0 {
		l.noPacketRenewal = fmt.Errorf("the kernel's timers tick only every %v", tick)
	}
	l.kernelLacks = l.noPacketRenewal != nil
	if !l.kernelLacks {
		l.loopback, l.noPacketRenewal = ns.DialLoopback(spec.TestProtocol, uint16(rand.Uint32()))
	}
	if l.noPacketRenewal != nil {
		l.lengths = nil
	}
}

// A leasePoint is a place between two steps of Lease.
type leasePoint int

const (
	leaseOpened leasePoint = iota
	leaseComputed
	leaseSent
	leaseStaged
	leaseChecked
)

// A pause is called where the process may be stopped. Tests set it.
type pause func(leasePoint)

func (p pause) at(point leasePoint) {
	if p != nil {
		p(point)
	}
}

// Lease lets this node serve until a time, which must have a monotonic reading. The new lease replaces the present one,
// which may be longer or shorter. It returns ErrLate, and leaves the present lease, if there was no time to install it.
// ErrNoTable means that there are no rules.
//
// The process may be stopped at any point, and the lease does not grow by that (rule P8).
func (l *KernelLease) Lease(until time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	ends, err := l.renewAndVerify(until)
	l.renewed = err == nil
	switch {
	case err == nil:
		l.note(nil)
		err = l.slots.endAt(until)
	case !errors.Is(err, spec.ErrLate):
		ends, err = l.leaseBySlots(until, err)
	}
	if err != nil {
		return fmt.Errorf("install lease: %w", err)
	}
	l.ends.Store(&ends)
	return nil
}

func (l *KernelLease) renewAndVerify(until time.Time) (ends time.Time, err error) {
	ends, err = l.renew(until)
	if err != nil {
		return ends, err
	}
	return ends, l.verifyRenewal(ends)
}

// leaseBySlots installs a lease whose renewal has failed with the given problem.
func (l *KernelLease) leaseBySlots(until time.Time, problem error) (ends time.Time, err error) {
	ends, err = l.slots.lease(until)
	if err != nil {
		return ends, err
	}
	l.note(problem)
	if errors.Is(problem, errLong) {
		l.distrustMap()
	}
	return ends, nil
}

// Extend is Lease for a node that serves already. One transaction replaces the running lease. If the running lease ends
// first, Extend changes nothing and returns ErrLate (S2).
func (l *KernelLease) Extend(until time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	ends, err := l.slots.replace(until, l.renewed)
	if err != nil {
		return fmt.Errorf("extend lease: %w", err)
	}
	l.renewed = false
	l.timeout = 0
	l.ends.Store(&ends)
	return nil
}

// errLong: there is no rule for so long a lease.
var errLong = errors.New("only a transaction gives so long a lease")

// renew sends the rules a renewal. The first packet opens a window. Then the length is computed, and
// the second packet must arrive while the window is open. So a process that is stopped after it
// has computed the length installs nothing.
func (l *KernelLease) renew(until time.Time) (ends time.Time, err error) {
	switch {
	case time.Until(until) > l.usual:
		return ends, errLong
	case l.noPacketRenewal != nil:
		return ends, l.noPacketRenewal
	}
	for {
		begun := time.Now()
		// The kernel keeps expired elements for a second. All elements of one port share a hash slot, and with too many
		// the kernel sometimes refuses the next. So each renewal takes another port.
		l.loopback.Source = (l.loopback.Source + 1) % firstReplacingPort
		replace := l.fitting(until.Sub(begun)-renewWindow) > l.timeout // see renewChain
		if replace {
			l.loopback.Source += firstReplacingPort
		}
		if err := l.loopback.Send(portWindow); err != nil {
			return ends, err
		}
		l.pause.at(leaseOpened)
		computed := time.Now()
		length := l.fitting(until.Sub(computed) - renewWindow)
		if length == 0 {
			return ends, spec.ErrLate
		}
		l.pause.at(leaseComputed)
		if err := l.loopback.Send(uint16(length.Milliseconds())); err != nil {
			return ends, err
		}
		l.pause.at(leaseSent)
		if !l.renewed || !l.Leased() {
			l.timeout = min(l.timeout, length) // the elements may be new
		}
		if time.Since(begun) < l.safeWindow {
			if replace {
				l.timeout = length
				l.verifiedAt = time.Time{} // if the kernel has refused an element, only the spare lease runs
			}
			return computed.Add(length - 2*l.tick), nil
		}
		l.verifiedAt = time.Time{} // the rules may have ended the lease, so the next attempt may create it
	}
}

// fitting returns the longest lease up to a length for which there is a rule, or 0.
func (l *KernelLease) fitting(length time.Duration) time.Duration {
	for _, fits := range l.lengths {
		if fits <= length {
			return fits
		}
	}
	return 0
}

// verifyEvery is how often the agent checks that its renewals take effect. Another program might drop the packets
// before our rules see them.
const verifyEvery = time.Second

// errNotRenewed: the packets were dropped, but not by our rules.
var errNotRenewed = errors.New("rules of another program drop packets on lo before Earshot's rules see them")

// verifyRenewal looks from time to time whether the kernel has the lease that packets have renewed.
func (l *KernelLease) verifyRenewal(ends time.Time) error {
	if time.Since(l.verifiedAt) < verifyEvery {
		return nil
	}
	l.verifiedAt = time.Time{}
	left, timeout, err := l.readRenewed()
	if timeout+l.tick < l.timeout { // the kernel rounds timeouts down to ticks
		l.timeout = 0
	}
	switch {
	case err != nil:
		return err
	case left < time.Until(ends):
		return errNotRenewed
	}
	l.verifiedAt = time.Now()
	return nil
}

// readRenewed reads how long the lease that packets renew still runs, and the timeout that its elements were created
// with. Of the two tables, the shorter values count.
func (l *KernelLease) readRenewed() (left, timeout time.Duration, err error) {
	var lefts, timeouts [2]time.Duration
	err = l.conn.Read(func(c *nftables.Conn) error {
		for i, f := range []nftables.TableFamily{netdev, inet} {
			elements, err := c.GetSetElements(&nftables.Set{Table: tableOf(f), Name: setLease})
			if err != nil || len(elements) < len(protocols(f)) {
				return err
			}
			lefts[i], timeouts[i] = elements[0].Expires, elements[0].Timeout
		}
		return nil
	})
	return min(lefts[0], lefts[1]), min(timeouts[0], timeouts[1]), err
}

// Leased reports whether a lease of this process runs. Without a lease, the reply to a packet that is let in cannot
// leave.
func (l *KernelLease) Leased() bool {
	ends := l.ends.Load()
	return ends != nil && time.Now().Before(*ends)
}

// EndLease ends the lease at once. Without a lease it does nothing.
func (l *KernelLease) EndLease() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.slots.known, l.timeout = false, 0
	l.ends.Store(nil)
	err := errors.Join(l.flush(setLease), l.slots.end(), l.flush(setSpare))
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("end lease: %w", err)
	}
	return nil
}

// flush empties a set that packets fill. Each set gets its own transaction, because the tables may lack
// some sets.
func (l *KernelLease) flush(set string) error {
	err := l.conn.Transact(func(c *nftables.Conn) error {
		for _, f := range []nftables.TableFamily{netdev, inet} {
			c.FlushSet(&nftables.Set{Table: tableOf(f), Name: set})
		}
		return nil
	})
	if errors.Is(err, unix.ENOENT) { // without the set, nothing passes by it
		return nil
	}
	return err
}

// Resync has the next Lease read what the kernel has: others may have changed it.
func (l *KernelLease) Resync() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.slots.known = false
	l.verifiedAt = time.Time{}
	l.timeout = 0
}

// rulesChanged has the next renewal replace the lease's elements, which the former rules have added.
func (l *KernelLease) rulesChanged() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.timeout = 0
}

// close closes the connections. The lease goes on.
func (l *KernelLease) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.loopback != nil {
		l.loopback.Close()
		l.loopback, l.noPacketRenewal = nil, net.ErrClosed
	}
	l.conn.Close()
}

// note notes why transactions renew the lease, or that packets do. It logs when that changes.
func (l *KernelLease) note(problem error) {
	before := l.LeaseProblem()
	switch {
	case problem == nil && before == nil, errors.Is(problem, errLong):
	case problem == nil:
		l.problem.Store(nil)
		l.log.Info("loading a large firewall cannot cause a failover any more")
	default:
		l.problem.Store(&problem)
		if before == nil {
			l.log.Warn("loading a large firewall on this node may cause a failover", "error", problem)
		}
	}
}

// LeaseProblem says why transactions renew the lease, or nil if packets do.
func (l *KernelLease) LeaseProblem() error {
	if p := l.problem.Load(); p != nil {
		return *p
	}
	return nil
}

// LeaseIncident is LeaseProblem if packets could renew the lease on this kernel, and nil otherwise. An old
// kernel is no incident: Probe names it.
func (l *KernelLease) LeaseIncident() error {
	if l.kernelLacks {
		return nil
	}
	return l.LeaseProblem()
}
