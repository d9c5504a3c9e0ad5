package leader

import (
	"testing"
	"time"

	"earshot/coordinator/coordtest"
)

func TestNewLeaderWaitsForLeasesThatItDidNotGrantP6(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.pass(101)
	f.requireDead("the leader before may have granted a lease until just before the election")
	f.pass(2)
	f.requireDead("nobody has been heard since", "a", "b", "c")
}

// succeed elects a leader after c and tells it when others were last answered, in
// hundredths of the lease.
func (f *leaseTableFixture) succeed(hundredths int) {
	f.elect()
	f.table.setFormerConfirmed(coordtest.Term, "c", f.now.Add(-f.table.timing.Lease*time.Duration(hundredths)/100))
}

// For the leader before, the wait counts from the last time that anybody had
// a majority, if only it is given the time to be heard. The others live.
func TestTheTimeOfTheElectionCountsP6(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.succeed(40)
	f.pass(61)
	f.requireDead("a lease that was granted just before may run")
	f.pass(2)
	f.requireDead("it is over", "c")
	f.pass(38)
	f.requireDead("the others may be about to ask")
	f.pass(2)
	f.requireDead("they have not asked", "a", "b")
	f = newLeaseTableFixture(t)
	f.succeed(90)
	f.pass(49)
	f.requireDead("it may be alive, and about to ask")
	f.pass(2)
	f.requireDead("it has not asked", "c")
}

// A judgement that was put off is not brought forward by what is told then, nor
// by what is told of another term, and none is put off by it.
func TestLateConfirmationOfFormerLeaderKeepsDeathDelayP6(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.table.delayDeaths(f.now.Add(f.table.timing.Lease))
	f.table.setFormerConfirmed(coordtest.Term, "c", time.Time{})
	f.pass(99)
	f.requireDead("it was put off for a lease")
	f.pass(2)
	f.requireDead("that is over", "c")
	f = newLeaseTableFixture(t)
	f.table.setFormerConfirmed(coordtest.Term, "c", time.Time{})
	f.table.delayDeaths(f.now.Add(f.table.timing.Lease))
	f.pass(99)
	f.requireDead("it is put off for a lease")
	f = newLeaseTableFixture(t)
	f.table.setFormerConfirmed(coordtest.Term, "c", f.now.Add(f.table.timing.Lease))
	f.pass(101)
	f.requireDead("the wait from the election is not over")
	f.pass(2)
	f.requireDead("it is, whenever others were answered", "a", "b", "c")
	f = newLeaseTableFixture(t)
	f.table.setFormerConfirmed(coordtest.Term-1, "c", time.Time{})
	f.table.setFormerConfirmed(coordtest.Term, "", time.Time{})
	f.pass(101)
	f.requireDead("it is not known who led before")
}

// The leader looks when somebody is to be judged, and not at its next turn.
func TestNextDeathDeadline(t *testing.T) {
	f := newLeaseTableFixture(t)
	assertNextDeath := func(why string, hundredths int) {
		t.Helper()
		at, any := f.table.nextDeath(f.now, f.history.State)
		if wait := at.Sub(f.now); hundredths < 0 && any || hundredths >= 0 && wait != f.table.timing.Lease*time.Duration(hundredths)/100 {
			t.Errorf("%s: %v, %v", why, wait, any)
		}
	}
	assertNextDeath("nobody was looked at yet", -1)
	f.requireDead("nobody is")
	assertNextDeath("the grace", 102)
	f.pass(100)
	f.renewAll("a", "b")
	assertNextDeath("the grace of the silent one", 2)
	f.pass(3)
	f.requireDead("the grace is over", "c")
	assertNextDeath("the others", 99)
	f.table.endDeath(coordtest.Term, death{node: "c"}, 0, nil)
	assertNextDeath("the others, while a burial is tried again", 99)
	f.table.end()
	assertNextDeath("no leader", -1)
}

func TestRestartingFormerLeaderIsWaitedForP6(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.rest()
	f.succeed(90)
	f.renewAll("a", "b")
	f.pass(100)
	f.renewAll("a", "b")
	f.requireDead("it led, and restarts")
}
