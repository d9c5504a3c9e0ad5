package switchover

import (
	"log/slog"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/readiness"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// fakeApplier has what a Controller reads of its Applier while it does not run.
type fakeApplier struct {
	Applier
	store     *coordtest.Store
	leaseLeft time.Duration
	noQuorum  bool
	open      map[string]hashmode.Set
	err       error
	wakeUps   int
}

func (a *fakeApplier) Served() *cluster.State        { return a.store.State() }
func (a *fakeApplier) Reapply()                      { a.wakeUps++ }
func (a *fakeApplier) LeaseLeft() time.Duration      { return a.leaseLeft }
func (a *fakeApplier) Fenced(v cluster.Service) bool { return a.noQuorum && v.NeedsQuorum() }

func (a *fakeApplier) OpenBuckets([]string) (map[string]hashmode.Set, error) { return a.open, a.err }

// countingLease counts the renewals that are asked for.
type countingLease struct{ renewals *int }

func (l countingLease) RenewNow() { *l.renewals++ }

// idleLease is for the readiness, whose checks ask for renewals from their own goroutines.
type idleLease struct{}

func (idleLease) RenewNow() {}

func newReadiness(store *coordtest.Store, c readiness.Config) *readiness.Node {
	c.Node, c.Store, c.Lease, c.Log = "a", store, idleLease{}, slog.New(slog.DiscardHandler)
	return readiness.New(c)
}

// newController returns the Controller of node a.
func newController(h *coordtest.History) (*Controller, *fakeApplier) {
	applier := &fakeApplier{store: coordtest.NewStore(h)}
	return New(Config{
		Node: "a", Store: applier.store, Lease: countingLease{new(int)}, Applier: applier,
		Readiness: newReadiness(applier.store, readiness.Config{}),
		CutOff:    func(string) time.Time { return time.Time{} },
	}), applier
}
