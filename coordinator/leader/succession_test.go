package leader

import (
	"testing"
	"time"

	"earshot/coordinator/coordtest"
)

func TestNewLeaderWaitsForLeasesThatItDidNotGrantP6(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.pass(101)
	f.wantDead("the leader before may have granted a lease until just before the election")
	f.pass(2)
	f.wantDead("nobody has been heard since", "a", "b", "c")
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
	f.wantDead("a lease that was granted just before may run")
	f.pass(2)
	f.wantDead("it is over", "c")
	f.pass(38)
	f.wantDead("the others may be about to ask")
	f.pass(2)
	f.wantDead("they have not asked", "a", "b")
	f = newLeaseTableFixture(t)
	f.succeed(90)
	f.pass(49)
	f.wantDead("it may be alive, and about to ask")
	f.pass(2)
	f.wantDead("it has not asked", "c")
}

// A judgement that was put off is not brought forward by what is told then, nor
// by what is told of another term, and none is put off by it.
func TestTheLastAnswerIsToldLateP6(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.table.delayDeaths(f.now.Add(f.table.timing.Lease))
	f.table.setFormerConfirmed(coordtest.Term, "c", time.Time{})
	f.pass(99)
	f.wantDead("it was put off for a lease")
	f.pass(2)
	f.wantDead("that is over", "c")
	f = newLeaseTableFixture(t)
	f.table.setFormerConfirmed(coordtest.Term, "c", time.Time{})
	f.table.delayDeaths(f.now.Add(f.table.timing.Lease))
	f.pass(99)
	f.wantDead("it is put off for a lease")
	f = newLeaseTableFixture(t)
	f.table.setFormerConfirmed(coordtest.Term, "c", f.now.Add(f.table.timing.Lease))
	f.pass(101)
	f.wantDead("the wait from the election is not over")
	f.pass(2)
	f.wantDead("it is, whenever others were answered", "a", "b", "c")
	f = newLeaseTableFixture(t)
	f.table.setFormerConfirmed(coordtest.Term-1, "c", time.Time{})
	f.table.setFormerConfirmed(coordtest.Term, "", time.Time{})
	f.pass(101)
	f.wantDead("it is not known who led before")
}

// The leader looks when somebody is to be judged, and not at its next turn.
func TestTheNextJudgementIsDue(t *testing.T) {
	f := newLeaseTableFixture(t)
	want := func(why string, hundredths int) {
		t.Helper()
		at, any := f.table.nextDeath(f.now, f.history.State)
		if wait := at.Sub(f.now); hundredths < 0 && any || hundredths >= 0 && wait != f.table.timing.Lease*time.Duration(hundredths)/100 {
			t.Errorf("%s: %v, %v", why, wait, any)
		}
	}
	want("nobody was looked at yet", -1)
	f.wantDead("nobody is")
	want("the grace", 102)
	f.pass(100)
	f.renewAll("a", "b")
	want("the grace of the silent one", 2)
	f.pass(3)
	f.wantDead("the grace is over", "c")
	want("the others", 99)
	f.table.endDeath(coordtest.Term, death{node: "c"}, 0, nil)
	want("the others, while a burial is tried again", 99)
	f.table.end()
	want("no leader", -1)
}

func TestRestartingFormerLeaderIsWaitedForP6(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.rest()
	f.succeed(90)
	f.renewAll("a", "b")
	f.pass(100)
	f.renewAll("a", "b")
	f.wantDead("it led, and restarts")
}
