package rules

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"

	"earshot/nft/conn"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

func expectError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

// brokenConn fails every request, because its namespace is closed.
func brokenConn(t *testing.T) *conn.NFTables {
	ns, err := conn.CurrentNamespace()
	nfttest.Must(t, err)
	nfttest.Must(t, ns.Close())
	return ns.NFTables()
}

func TestTheIndexGoesBackOnlyWithoutALeaseP11(t *testing.T) {
	tables := open(nfttest.NewWorld(t))
	expectError(t, "forget without a table", tables.ForgetMapIndex(), nil)
	write(t, tables, spec.Ruleset{Index: 5, Services: []spec.Service{ownAll()}})
	for what, c := range map[string]**conn.NFTables{"read": &tables.KernelLease.conn, "write": &tables.conn} {
		working := *c
		*c = brokenConn(t)
		expect(t, "forgotten after a failed "+what, tables.ForgetMapIndex() == nil, false)
		*c = working
	}
	expectError(t, "an older map", tables.CheckIndex(4), spec.ErrOlder)
	write(t, tables, spec.Ruleset{Index: 9, Claim: true, Services: []spec.Service{ownAll()}})
	expectError(t, "the same map after a claim", tables.CheckIndex(5), nil)

	nfttest.Must(t, tables.Lease(time.Now().Add(time.Hour)))
	expectError(t, "forget under a lease", tables.ForgetMapIndex(), spec.ErrLeased)
	nfttest.Must(t, tables.EndLease())
	expectError(t, "forget after it", tables.ForgetMapIndex(), nil)
	expectError(t, "an older map then", tables.CheckIndex(4), nil)
	_, kept, err := tables.MapIndex()
	nfttest.Must(t, err)
	expect(t, "the next process finds an index", kept, false)
}

// elementsIn counts those of some sets, in both tables that let packets in.
func elementsIn(t *testing.T, tables *Tables, sets ...string) (count int) {
	t.Helper()
	nfttest.Must(t, tables.conn.Read(func(c *nftables.Conn) (err error) {
		count = 0
		for _, set := range sets {
			for _, f := range []nftables.TableFamily{netdev, inet} {
				elements, unread := c.GetSetElements(&nftables.Set{Table: tableOf(f), Name: set})
				count += len(elements)
				err = errors.Join(err, unread)
			}
		}
		return err
	}))
	return count
}

func TestAnEndedLeaseIsInNoSetI1(t *testing.T) {
	const long = time.Minute // so it does not run out on a busy machine
	tables := openWithLease(nfttest.NewWorld(t), long)
	needPacketRenewal(t, tables)
	write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})
	nfttest.Must(t, tables.Lease(time.Now().Add(long)))
	expectError(t, "renewal by packets", tables.LeaseProblem(), nil)
	nfttest.Must(t, tables.Lease(time.Now().Add(time.Hour)))
	// The spare elements stay if the kernel refuses a renewal.
	nfttest.Must(t, tables.conn.Transact(func(c *nftables.Conn) (err error) {
		for _, f := range []nftables.TableFamily{netdev, inet} {
			spare := &nftables.Set{Table: tableOf(f), Name: setSpare, HasTimeout: true}
			err = errors.Join(err, c.SetAddElements(spare, protocolElements(f, long)))
		}
		return err
	}))
	places := [][]string{{setLease}, {setSpare}, {slotA.lease(), slotB.lease()}}
	for _, sets := range places {
		expect(t, "elements in "+sets[0], elementsIn(t, tables, sets...), len(protocols(netdev))+len(protocols(inet)))
	}
	expect(t, "leased", tables.Leased(), true)

	nfttest.Must(t, tables.EndLease())
	for _, sets := range places {
		expect(t, "elements left in "+sets[0], elementsIn(t, tables, sets...), 0)
	}
	expect(t, "still leased", tables.Leased(), false)
}

func TestAMissingSetHidesNoFailureToEndALeaseI1(t *testing.T) {
	tables := open(nfttest.NewWorld(t))
	expectError(t, "without tables", tables.EndLease(), nil)
	for what, c := range map[string]**conn.NFTables{"renewed lease": &tables.KernelLease.conn, "slots": &tables.slots.conn} {
		working := *c
		*c = brokenConn(t)
		expect(t, "ended after a failure with the "+what, tables.EndLease() == nil, false)
		*c = working
	}
	nfttest.Must(t, tables.conn.Transact(func(c *nftables.Conn) error {
		c.AddTable(tableOf(inet))
		return nil
	}))
	expectError(t, "with an empty table", tables.EndLease(), nil)
}

// The agent's clock is fake in the next tests, so its margins show exactly, also on a busy machine.

func TestATransactionLeavesTimeForItselfP8(t *testing.T) {
	tables := open(nfttest.NewWorld(t))
	write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})
	s := &tables.slots
	synctest.Test(t, func(t *testing.T) {
		until := time.Now().Add(time.Hour)
		_, err := s.replace(until, false)
		expectError(t, "replace a lease that is not there", err, spec.ErrLate)
		for _, c := range []struct {
			at            leasePoint
			stop, reserve time.Duration
		}{
			{leaseComputed, 0, leaseTolerance},
			{leaseComputed, time.Second, 2 * leaseTolerance},
			{leaseStaged, time.Second, 2 * leaseTolerance},
			{leaseChecked, time.Second, leaseTolerance},
		} {
			began := time.Now()
			tables.stopOnce(c.at, c.stop)
			ends, err := s.lease(until)
			nfttest.Must(t, err)
			expect(t, "stopped", time.Since(began), c.stop)
			expect(t, "reserve", until.Sub(ends), c.reserve)
			expect(t, "noted end", s.ends, until)
		}
		_, err = s.lease(time.Now().Add(leaseTolerance))
		expectError(t, "no time is left", err, spec.ErrLate)

		nfttest.Must(t, s.endAt(until))
		expect(t, "it runs until its own end", left(t, tables) > 0, true)
		nfttest.Must(t, s.endAt(time.Now().Add(usual)))
		expect(t, "left beside a shorter lease", left(t, tables), 0)
		expect(t, "noted end", s.ends, time.Time{})
	})
}

func TestNoStepOfALeaseFollowsAFailedOneP8(t *testing.T) {
	tables := open(nfttest.NewWorld(t))
	write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})
	working, broken, until := tables.slots.conn, brokenConn(t), time.Now().Add(time.Hour)
	for step, failsFrom := range map[string]leasePoint{"read": leaseOpened, "stage": leaseComputed} {
		s := &slots{}
		s.pause = func(at leasePoint) {
			s.conn = working
			if at == failsFrom {
				s.conn = broken
			}
		}
		s.pause(leaseOpened)
		_, err := s.lease(until)
		expect(t, "installed after a failure to "+step, err == nil, false)
	}
	for step, s := range map[string]*slots{"read": {conn: broken}, "write": {conn: broken, known: true, ends: until}} {
		expect(t, "ended after a failure to "+step, s.endAt(time.Now()) == nil, false)
	}
}

// The kernel may have selected the slot, although the agent got an error. A lease that is prepared there would run unchecked.
func TestNoLeaseIsPreparedInTheSelectedSlotP8(t *testing.T) {
	tables := open(nfttest.NewWorld(t))
	write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})
	s, working, broken := &tables.slots, tables.slots.conn, brokenConn(t)
	synctest.Test(t, func(t *testing.T) {
		s.pause = func(at leasePoint) {
			if at == leaseChecked {
				nfttest.Must(t, s.choose(s.active.other(), nil))
				s.conn = broken
			}
		}
		expect(t, "installed without an answer", tables.Lease(time.Now().Add(time.Hour)) == nil, false)
		s.conn = working
		s.pause = func(leasePoint) { expect(t, "the next lease runs unchecked", left(t, tables) > time.Hour, false) }
		nfttest.Must(t, tables.Lease(time.Now().Add(2*time.Hour)))
	})
}

func TestTheFirstRenewalAfterAnEndIsLookedUpP8(t *testing.T) {
	w := nfttest.NewWorld(t)
	tables := open(w)
	needPacketRenewal(t, tables)
	write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})
	dropFirst(t, w)
	synctest.Test(t, func(t *testing.T) {
		tables.verifiedAt, tables.timeout = time.Now(), usual // as after a renewal
		nfttest.Must(t, tables.EndLease())
		nfttest.Must(t, tables.Lease(time.Now().Add(usual)))
		expectError(t, "problem", tables.LeaseProblem(), errNotRenewed)
	})
}

func TestARenewalLeavesTimeForItsWindowP8(t *testing.T) {
	// Rules exist for 255 ms, 240 ms and so on. Of 260 ms, the window leaves 252.
	const asked, longer, fits = 260 * time.Millisecond, 255 * time.Millisecond, 240 * time.Millisecond
	tables := open(nfttest.NewWorld(t))
	needPacketRenewal(t, tables)
	write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})
	for name, c := range map[string]struct {
		timeout, stop   time.Duration
		at              leasePoint
		renewed, leased bool
		wantPort        uint16
		wantTimeout     time.Duration
	}{
		"the first":               {wantPort: firstReplacingPort + 1, wantTimeout: fits},
		"the next":                {timeout: fits, renewed: true, leased: true, wantPort: 1, wantTimeout: fits},
		"a shorter one":           {timeout: longer, renewed: true, leased: true, wantPort: 1, wantTimeout: longer},
		"after a gap":             {timeout: longer, renewed: true, wantPort: 1, wantTimeout: fits},
		"after a transaction":     {timeout: longer, leased: true, wantPort: 1, wantTimeout: fits},
		"again after a stop":      {stop: longer - fits, at: leaseComputed, wantPort: firstReplacingPort + 2},
		"a stop in the window":    {timeout: fits, stop: longer - fits, at: leaseOpened, renewed: true, leased: true, wantPort: 2},
		"a short stop at the end": {timeout: fits, stop: time.Microsecond, at: leaseSent, renewed: true, leased: true, wantPort: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			now := time.Now()
			tables.timeout, tables.renewed = c.timeout, c.renewed
			tables.loopback.Source, tables.verifiedAt = 0, now
			tables.ends.Store(nil)
			if c.leased {
				tables.ends.Store(new(now.Add(usual)))
			}
			tables.stopOnce(c.at, c.stop)
			ends, err := tables.renew(now.Add(asked))
			expect(t, name+": stopped", time.Since(now), c.stop)
			expect(t, name+": end", ends.Sub(now), fits-2*tables.tick)
			expect(t, name+": port", tables.loopback.Source, c.wantPort)
			expectError(t, name, err, nil)
			expect(t, name+": needs a proof", tables.verifiedAt.IsZero(), c.wantPort != 1) // it has replaced, or tried again
			if c.stop == 0 {
				expect(t, name+": timeout", tables.timeout, c.wantTimeout)
			}
		})
	}
}

func TestWhenPacketsRenewNothingP8(t *testing.T) {
	w := nfttest.NewWorld(t)
	tables := open(w)
	needPacketRenewal(t, tables)
	write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})
	synctest.Test(t, func(t *testing.T) {
		renew := func(length time.Duration) error {
			tables.verifiedAt = time.Now()
			_, err := tables.renew(time.Now().Add(length))
			return err
		}
		expectError(t, "too long", renew(2*usual), errLong)
		expectError(t, "too short", renew(renewWindow), spec.ErrLate)
		tables.pause = func(leasePoint) { setLoopback(t, w, netlink.LinkSetDown) }
		expect(t, "renewed without the second packet", renew(usual) == nil, false)
		tables.pause = func(leasePoint) { setLoopback(t, w, netlink.LinkSetUp) }
		expect(t, "renewed without the first", renew(usual) == nil, false)
		tables.noPacketRenewal = errors.ErrUnsupported
		expectError(t, "an old kernel", renew(usual), errors.ErrUnsupported)
	})
}
