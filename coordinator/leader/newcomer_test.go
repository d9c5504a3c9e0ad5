package leader

import "testing"

// A node that has just joined is not dead for not having been heard yet, and
// is a lease later.
func TestNewcomerHasALeaseOfTimeToBeHeard(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.pass(50)
	f.renewAll("a", "b", "c")
	f.requireDead("all are heard")
	f.pass(80)
	f.renewAll("a", "b", "c")
	f.history.Join("d", 1)
	f.requireDead("d has just joined")
	f.pass(100)
	f.renewAll("a", "b", "c")
	f.requireDead("it may be heard yet")
	f.pass(11)
	f.requireDead("it was not heard", "d")
}
