package rules

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// slots hold the lease that transactions install: where packets cannot renew it, and while an agent restarts.
type slots struct {
	conn   *conn.NFTables
	active slot
	ends   time.Time // of the lease in them, at the latest
	known  bool      // active and ends are what the kernel has

	// A relaying node goes by its map only under an ordinary lease (rule U3). So a lease that is no longer than usual
	// gets one more element, with the key 0.
	usual        time.Duration
	markOrdinary atomic.Bool

	pause pause
}

// leaseTolerance is the time that installing a lease may take. The lease is shorter by as much. So
// it never ends later than it should, but for the kernel's rounding of timers up to a jiffy. An
// installation takes about 0.1 ms. One that takes longer is tried again with twice the tolerance:
// on a busy machine, a shorter lease is better than none.
const leaseTolerance = 2 * time.Millisecond

// lease installs a lease. The process may be stopped at any point (rule P8). The first transaction fills the slot that
// no rule uses, and starts the kernel's timer. Then the clock shows whether that was in time. The second transaction
// selects that slot and empties the old slot.
func (s *slots) lease(until time.Time) (ends time.Time, err error) { return s.install(until, nil) }

// replace is lease for a node whose lease still runs. renewed says that packets have renewed the running lease, so that
// it is in no slot. The transaction deletes the running lease's elements. If they have expired, that fails, and with it
// the whole transaction.
func (s *slots) replace(until time.Time, renewed bool) (ends time.Time, err error) {
	ends, err = s.install(until, func(c *nftables.Conn, f nftables.TableFamily) error {
		running := s.active.lease()
		if renewed {
			running = setLease
			if f == arp {
				return nil
			}
		}
		return c.SetDeleteElements(&nftables.Set{Table: tableOf(f), Name: running}, protocolElements(f, 0))
	})
	if errors.Is(err, unix.ENOENT) {
		err = fmt.Errorf("%w: %w", spec.ErrLate, err)
	}
	return ends, err
}

// install does the work of lease and replace. The second transaction also calls before for each table.
func (s *slots) install(until time.Time, before func(*nftables.Conn, nftables.TableFamily) error) (ends time.Time, err error) {
	if err := s.find(); err != nil {
		return ends, fmt.Errorf("read lease: %w", err)
	}
	for tolerance := leaseTolerance; ; tolerance *= 2 {
		computed := time.Now()
		length := (until.Sub(computed) - tolerance).Truncate(time.Millisecond)
		if length <= 0 {
			return ends, spec.ErrLate
		}
		ends = computed.Add(length)
		s.pause.at(leaseComputed)
		if err := s.stage(s.active.other(), length); err != nil {
			return ends, noTable(err)
		}
		s.pause.at(leaseStaged)
		if time.Since(computed) <= tolerance {
			break
		}
	}
	s.pause.at(leaseChecked)
	if err := s.choose(s.active.other(), before); err != nil {
		s.known = false
		return ends, noTable(err)
	}
	s.active, s.ends = s.active.other(), until
	return ends, nil
}

// endAt ends the lease in the slots if it runs longer than until a time.
func (s *slots) endAt(until time.Time) error {
	if err := s.find(); err != nil {
		return err
	}
	if !s.ends.After(until) {
		return nil
	}
	if err := s.end(); err != nil {
		s.known = false
		return err
	}
	s.ends = time.Time{}
	return nil
}

// end ends the lease in the slots.
func (s *slots) end() error {
	return s.conn.Transact(func(c *nftables.Conn) error {
		present, err := presentFamilies(c)
		for _, f := range present {
			for _, s := range []slot{slotA, slotB} {
				c.FlushSet(&nftables.Set{Table: tableOf(f), Name: s.lease()})
			}
		}
		return err
	})
}

// stage fills a slot that is not selected.
func (s *slots) stage(spare slot, length time.Duration) error {
	return s.conn.Transact(func(c *nftables.Conn) error {
		for _, f := range families() {
			set := &nftables.Set{Table: tableOf(f), Name: spare.lease(), HasTimeout: true}
			c.FlushSet(set)
			elements := protocolElements(f, length)
			if f == netdev && length <= s.usual && s.markOrdinary.Load() {
				elements = append(elements, nftables.SetElement{Key: []byte{0, 0}, Timeout: length})
			}
			if err := c.SetAddElements(set, elements); err != nil {
				return err
			}
		}
		return nil
	})
}

// choose selects a slot. It empties the old slot, so that the rest of the old lease cannot come back.
func (s *slots) choose(next slot, before func(*nftables.Conn, nftables.TableFamily) error) error {
	return s.conn.Transact(func(c *nftables.Conn) error {
		for _, f := range families() {
			if before != nil {
				if err := before(c, f); err != nil {
					return err
				}
			}
			c.FlushSet(&nftables.Set{Table: tableOf(f), Name: next.other().selected()})
			c.FlushSet(&nftables.Set{Table: tableOf(f), Name: next.other().lease()})
			if err := c.SetAddElements(&nftables.Set{Table: tableOf(f), Name: next.selected()}, protocolElements(f, 0)); err != nil {
				return err
			}
		}
		return nil
	})
}

// find reads what the slots have, unless that is known. None of our transactions selects both. If both are selected
// anyway, find chooses one, so that no lease is prepared in a slot that rules use.
func (s *slots) find() error {
	if s.known {
		return nil
	}
	var selected [2]bool
	var left time.Duration
	err := s.conn.Read(func(c *nftables.Conn) error {
		present, err := presentFamilies(c)
		if err != nil {
			return err
		}
		if len(present) < len(families()) {
			return spec.ErrNoTable
		}
		for _, f := range present {
			found, err := readSlots(c, f)
			if err != nil {
				return err
			}
			for i, s := range found {
				selected[i] = selected[i] || s.selected
				left = max(left, s.left)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	s.active = slotA
	s.ends = time.Now().Add(left)
	if selected[slotB] && !selected[slotA] {
		s.active = slotB
	}
	if selected[slotA] && selected[slotB] {
		if err := s.choose(slotA, nil); err != nil {
			return err
		}
	}
	s.known = true
	return nil
}

// A slotState is what a slot of one table has.
type slotState struct {
	selected bool
	left     time.Duration // of its lease
}

func readSlots(c *nftables.Conn, f nftables.TableFamily) (found [2]slotState, err error) {
	for _, s := range []slot{slotA, slotB} {
		selected, err := c.GetSetElements(&nftables.Set{Table: tableOf(f), Name: s.selected()})
		if err != nil {
			return found, err
		}
		left, err := leftIn(c, f, s.lease())
		if err != nil {
			return found, err
		}
		found[s] = slotState{len(selected) > 0, left}
	}
	return found, nil
}

// leftInSlots is how long the lease in the slots of a table still runs.
func leftInSlots(c *nftables.Conn, f nftables.TableFamily) (left time.Duration, err error) {
	found, err := readSlots(c, f)
	for _, s := range found {
		if s.selected {
			left = max(left, s.left)
		}
	}
	return left, err
}

// shortest is the shortest lease of the tables whose rules ask for one.
func shortest(leftIn func(nftables.TableFamily) (time.Duration, error)) (time.Duration, error) {
	a, err1 := leftIn(netdev)
	b, err2 := leftIn(inet)
	return min(a, b), errors.Join(err1, err2)
}

// leftIn is how long the lease in a set still runs.
func leftIn(c *nftables.Conn, f nftables.TableFamily, set string) (time.Duration, error) {
	elements, err := c.GetSetElements(&nftables.Set{Table: tableOf(f), Name: set})
	if err != nil || len(elements) == 0 {
		return 0, err
	}
	return elements[0].Expires, nil
}

// LeaseLeft reads from the kernel how long this node may still serve, 0 if it may not. The tables may differ: the
// shortest lease counts.
func (l *KernelLease) LeaseLeft() (left time.Duration, err error) {
	err = l.conn.Read(func(c *nftables.Conn) error {
		present, err := presentFamilies(c)
		if err != nil || len(present) < len(families()) {
			return err // a table without a lease lets nothing pass
		}
		left, err = shortest(func(f nftables.TableFamily) (time.Duration, error) {
			left, err := leftInSlots(c, f)
			if err != nil {
				return 0, err
			}
			renewed, err := leftIn(c, f, setLease)
			return max(renewed, left), err
		})
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("read lease: %w", err)
	}
	return left, nil
}

// protocolElements are the elements of a set that rules look up only to see whether it is filled.
func protocolElements(f nftables.TableFamily, timeout time.Duration) []nftables.SetElement {
	var all []nftables.SetElement
	for _, key := range protocols(f) {
		all = append(all, nftables.SetElement{Key: key, Timeout: timeout})
	}
	return all
}

// noTable makes the kernel's "no such entry" for a table or set ErrNoTable.
func noTable(err error) error {
	if errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("%w: %w", spec.ErrNoTable, err)
	}
	return err
}
