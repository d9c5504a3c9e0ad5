package rules

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/nftables"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/internal/devtools/testenv"
	"earshot/nft/conn"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// brokenConn fails every request, because its namespace is closed.
func brokenConn(t *testing.T) *conn.NFTables {
	ns, err := conn.CurrentNamespace()
	require.NoError(t, err)
	require.NoError(t, ns.Close())
	return ns.NFTables()
}

func TestTheIndexGoesBackOnlyWithoutALeaseP11(t *testing.T) {
	tables := open(nfttest.NewTestbed(t))
	assert.NoError(t, tables.ForgetMapIndex(), "forget without a table")
	write(t, tables, spec.Ruleset{Index: 5, Services: []spec.Service{ownAll()}})
	for what, c := range map[string]**conn.NFTables{"read": &tables.KernelLease.conn, "write": &tables.conn} {
		working := *c
		*c = brokenConn(t)
		assert.Error(t, tables.ForgetMapIndex(), "forgotten after a failed "+what)
		*c = working
	}
	assert.ErrorIs(t, tables.CheckIndex(4), spec.ErrOlder, "an older map")
	write(t, tables, spec.Ruleset{Index: 9, Claim: true, Services: []spec.Service{ownAll()}})
	assert.NoError(t, tables.CheckIndex(5), "the same map after a claim")

	require.NoError(t, tables.Lease(time.Now().Add(time.Hour)))
	assert.ErrorIs(t, tables.ForgetMapIndex(), spec.ErrLeased, "forget under a lease")
	require.NoError(t, tables.EndLease())
	assert.NoError(t, tables.ForgetMapIndex(), "forget after it")
	assert.NoError(t, tables.CheckIndex(4), "an older map then")
	_, kept, err := tables.MapIndex()
	require.NoError(t, err)
	assert.False(t, kept, "the next process finds an index")
}

// elementsIn counts those of some sets, in both tables that let packets in.
func elementsIn(t *testing.T, tables *Tables, sets ...string) (count int) {
	t.Helper()
	require.NoError(t, tables.conn.Read(func(c *nftables.Conn) (err error) {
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
	tables := openWithLease(nfttest.NewTestbed(t), long)
	needPacketRenewal(t, tables)
	write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})
	require.NoError(t, tables.Lease(time.Now().Add(long)))
	assert.NoError(t, tables.LeaseProblem(), "renewal by packets")
	require.NoError(t, tables.Lease(time.Now().Add(time.Hour)))
	// The spare elements stay if the kernel refuses a renewal.
	require.NoError(t, tables.conn.Transact(func(c *nftables.Conn) (err error) {
		for _, f := range []nftables.TableFamily{netdev, inet} {
			spare := &nftables.Set{Table: tableOf(f), Name: setSpare, HasTimeout: true}
			err = errors.Join(err, c.SetAddElements(spare, protocolElements(f, long)))
		}
		return err
	}))
	places := [][]string{{setLease}, {setSpare}, {slotA.lease(), slotB.lease()}}
	for _, sets := range places {
		assert.Equal(t, len(protocols(netdev))+len(protocols(inet)), elementsIn(t, tables, sets...), "elements in "+sets[0])
	}
	assert.True(t, tables.Leased(), "leased")

	require.NoError(t, tables.EndLease())
	for _, sets := range places {
		assert.Equal(t, 0, elementsIn(t, tables, sets...), "elements left in "+sets[0])
	}
	assert.False(t, tables.Leased(), "still leased")
}

func TestAMissingSetHidesNoFailureToEndALeaseI1(t *testing.T) {
	tables := open(nfttest.NewTestbed(t))
	assert.NoError(t, tables.EndLease(), "without tables")
	for what, c := range map[string]**conn.NFTables{"renewed lease": &tables.KernelLease.conn, "slots": &tables.slots.conn} {
		working := *c
		*c = brokenConn(t)
		assert.Error(t, tables.EndLease(), "ended after a failure with the "+what)
		*c = working
	}
	require.NoError(t, tables.conn.Transact(func(c *nftables.Conn) error {
		c.AddTable(tableOf(inet))
		return nil
	}))
	assert.NoError(t, tables.EndLease(), "with an empty table")
}

// The agent's clock is fake in the next tests, so its margins show exactly, also on a busy machine.

func TestATransactionLeavesTimeForItselfP8(t *testing.T) {
	tables := open(nfttest.NewTestbed(t))
	write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})
	s := &tables.slots
	synctest.Test(t, func(t *testing.T) {
		until := time.Now().Add(time.Hour)
		_, err := s.replace(until, false)
		assert.ErrorIs(t, err, spec.ErrLate, "replace a lease that is not there")
		for _, c := range []struct {
			at            leasePoint
			stop, reserve time.Duration
		}{
			{at: leaseComputed, stop: 0, reserve: leaseTolerance},
			{at: leaseComputed, stop: time.Second, reserve: 2 * leaseTolerance},
			{at: leaseStaged, stop: time.Second, reserve: 2 * leaseTolerance},
			{at: leaseChecked, stop: time.Second, reserve: leaseTolerance},
		} {
			began := time.Now()
			tables.stopOnce(c.at, c.stop)
			ends, err := s.lease(until)
			require.NoError(t, err)
			assert.Equal(t, c.stop, time.Since(began), "stopped")
			assert.Equal(t, c.reserve, until.Sub(ends), "reserve")
			assert.Equal(t, until, s.ends, "noted end")
		}
		_, err = s.lease(time.Now().Add(leaseTolerance))
		assert.ErrorIs(t, err, spec.ErrLate, "no time is left")

		require.NoError(t, s.endAt(until))
		assert.True(t, left(t, tables) > 0, "it runs until its own end")
		require.NoError(t, s.endAt(time.Now().Add(usual)))
		testenv.Equal(t, 0, left(t, tables), "left beside a shorter lease")
		assert.Equal(t, time.Time{}, s.ends, "noted end")
	})
}

func TestNoStepOfALeaseFollowsAFailedOneP8(t *testing.T) {
	tables := open(nfttest.NewTestbed(t))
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
		assert.Error(t, err, "installed after a failure to "+step)
	}
	for step, s := range map[string]*slots{"read": {conn: broken}, "write": {conn: broken, known: true, ends: until}} {
		assert.Error(t, s.endAt(time.Now()), "ended after a failure to "+step)
	}
}

// The kernel may have selected the slot, although the agent got an error. A lease that is prepared there would run unchecked.
func TestNoLeaseIsPreparedInTheSelectedSlotP8(t *testing.T) {
	tables := open(nfttest.NewTestbed(t))
	write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})
	s, working, broken := &tables.slots, tables.slots.conn, brokenConn(t)
	synctest.Test(t, func(t *testing.T) {
		s.pause = func(at leasePoint) {
			if at == leaseChecked {
				require.NoError(t, s.choose(s.active.other(), nil))
				s.conn = broken
			}
		}
		assert.Error(t, tables.Lease(time.Now().Add(time.Hour)), "installed without an answer")
		s.conn = working
		s.pause = func(leasePoint) { assert.False(t, left(t, tables) > time.Hour, "the next lease runs unchecked") }
		require.NoError(t, tables.Lease(time.Now().Add(2*time.Hour)))
	})
}

func TestTheFirstRenewalAfterAnEndIsLookedUpP8(t *testing.T) {
	w := nfttest.NewTestbed(t)
	tables := open(w)
	needPacketRenewal(t, tables)
	write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})
	dropFirst(t, w)
	synctest.Test(t, func(t *testing.T) {
		tables.verifiedAt, tables.timeout = time.Now(), usual // as after a renewal
		require.NoError(t, tables.EndLease())
		require.NoError(t, tables.Lease(time.Now().Add(usual)))
		assert.ErrorIs(t, tables.LeaseProblem(), errNotRenewed, "problem")
	})
}

func TestARenewalLeavesTimeForItsWindowP8(t *testing.T) {
	// Rules exist for 255 ms, 240 ms and so on. Of 260 ms, the window leaves 252.
	const asked, longer, fits = 260 * time.Millisecond, 255 * time.Millisecond, 240 * time.Millisecond
	tables := open(nfttest.NewTestbed(t))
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
			assert.Equal(t, c.stop, time.Since(now), name+": stopped")
			assert.Equal(t, fits-2*tables.tick, ends.Sub(now), name+": end")
			assert.Equal(t, c.wantPort, tables.loopback.Source, name+": port")
			assert.NoError(t, err, name)
			assert.Equal(t, c.wantPort != 1, tables.verifiedAt.IsZero(), name+": needs a proof") // it has replaced, or tried again
			if c.stop == 0 {
				assert.Equal(t, c.wantTimeout, tables.timeout, name+": timeout")
			}
		})
	}
}

func TestPacketRenewalErrorsP8(t *testing.T) {
	w := nfttest.NewTestbed(t)
	tables := open(w)
	needPacketRenewal(t, tables)
	write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})
	synctest.Test(t, func(t *testing.T) {
		renew := func(length time.Duration) error {
			tables.verifiedAt = time.Now()
			_, err := tables.renew(time.Now().Add(length))
			return err
		}
		assert.ErrorIs(t, renew(2*usual), errLong, "too long")
		assert.ErrorIs(t, renew(renewWindow), spec.ErrLate, "too short")
		tables.pause = func(leasePoint) { setLoopback(t, w, netlink.LinkSetDown) }
		assert.Error(t, renew(usual), "renewed without the second packet")
		tables.pause = func(leasePoint) { setLoopback(t, w, netlink.LinkSetUp) }
		assert.Error(t, renew(usual), "renewed without the first")
		tables.noPacketRenewal = errors.ErrUnsupported
		assert.ErrorIs(t, renew(usual), errors.ErrUnsupported, "an old kernel")
	})
}
