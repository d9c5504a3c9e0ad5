package survivor

import (
	"slices"
	"time"

	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// Without TCP between two nodes, one of them ends up with all buckets. If that node cannot serve them and its peer
// could, it stands aside: it falls silent as if it were dead, so that the peer takes over (S21).

// fitness reports whether this node could take over all clients (fit), and whether it fails some or is out (unfit). A
// node may be neither.
func (t *twoNodes) fitness() (fit, unfit bool) {
	st := t.view.Load().state
	if st.Nodes[t.Node].Out || t.Failing != nil && t.Failing() {
		return false, true
	}
	faults, _ := t.Ready.Faults()
	fit, unfit, _ = fitnessBy(st, faults, t.claim.claims())
	return fit, unfit
}

// fitnessBy is the part of fitness that depends on the node's readiness. A node is indispensable, and never unfit, while
// it runs a service that its peer cannot take over.
func fitnessBy(st *cluster.State, faults cause.Faults, claims bool) (fit, unfit, indispensable bool) {
	fit = true
	onlyDatabases := !slices.ContainsFunc(st.ServiceNames(), func(name string) bool {
		return st.Claimable(st.Services[name]) && !st.Lead(name).FollowsPrimary()
	})
	for name, v := range st.Services {
		why := faults.Cause(name)
		switch {
		case !st.Claimable(v):
			indispensable = indispensable || why == cause.None && !claims
		case st.Lead(name).FollowsPrimary() && !onlyDatabases: // a replica can take all other services over
			indispensable = indispensable || faults.Cause(st.Lead(name).Name) == cause.None
		default:
			fit = fit && why == cause.None
			unfit = unfit || why.Row().Fault
		}
	}
	return fit, unfit && !indispensable, indispensable
}

// judgeFitness decides whether the node begins to stand aside, and whether its beacons offer to take over. Both matter
// only while no TCP comes from the peer, or beacons are lost.
func (t *twoNodes) judgeFitness(now time.Time) {
	t.mu.Lock()
	blocked := now.Sub(t.monitor.lastTCP) >= t.Timing.Lease
	isClean := t.link == linkClean
	t.mu.Unlock()
	var own fitnessFacts
	if blocked || isClean {
		own = t.fitnessFacts(now)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failsAll = blocked && own.failsAll
	peerIsBetter := t.monitor.beaconsPass(now) && t.monitor.peerFit
	switch {
	case !blocked:
		t.stoodAside = time.Time{}
	case t.failsAll && peerIsBetter && !t.standsAside(now):
		t.Log.Warn(t.Node + " lets " + t.peerName() + " take over: it cannot serve, and TCP between them is blocked")
		t.stoodAside = now
		t.clientsFailed = t.Failing != nil && t.Failing()
	}
	offers := own.fit && !t.isHeldDown(now)
	t.fit = offers && blocked && own.armed
	t.cleanLink = offers && isClean && own.mayTakeOver
}

// fitnessFacts are what a node can do for the clients of both.
type fitnessFacts struct {
	fit, armed bool
	// failsAll: it has all clients, and fails some.
	failsAll bool
	// mayTakeOver: it is armed or leads. Loss disarms a leader, which needs no claim.
	mayTakeOver bool
}

func (t *twoNodes) fitnessFacts(now time.Time) fitnessFacts {
	armed, leads := t.Store.Armed(), t.Store.Leadership().Self
	fit, unfit := t.fitness()
	mayLeave := unfit && !t.holdsPrimary() // the peer would serve old data
	failedOver := leads && t.view.Load().state.Other(t.Node).Failed
	hasAll := t.Lease.HasLease(now) && (t.claim.claims() || failedOver)
	return fitnessFacts{fit: fit, armed: armed, failsAll: mayLeave && hasAll, mayTakeOver: armed || leads}
}

// isHeldDown reports that the node has lately stood aside for failing clients. Only clients could show that their fault is
// over, so it offers itself again after a hold-down (H5). The caller holds the lock.
func (t *twoNodes) isHeldDown(now time.Time) bool {
	return t.clientsFailed && now.Sub(t.stoodAside) <= cause.Handshakes.Row().HoldDown.First
}

// failingClaimant implements [Survivor.FailingClaimant].
func (t *twoNodes) failingClaimant() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.monitor.peerClaims(time.Now()) && t.monitor.peerSays.unfit {
		return t.peerName()
	}
	return ""
}

// standsAside reports whether this node still leaves its peer time to take over. The caller holds the lock.
func (t *twoNodes) standsAside(now time.Time) bool {
	return now.Sub(t.stoodAside) < 3*t.monitor.claimTimeout() || t.avoidsLink
}

// peerHasTakenOver reports that the peer claims, and that its claim has had time to begin. An earlier sign of life
// would make the peer abandon the claim. The caller holds the lock.
func (t *twoNodes) peerHasTakenOver(now time.Time) bool {
	if t.avoidsLink { // TCP may work at times, so that the log has the claim, and the peer a lease
		return t.monitor.peerSays.claims || t.monitor.peerSays.serves
	}
	return t.monitor.peerClaims(now) && now.Sub(t.stoodAside) > 2*t.monitor.claimTimeout()
}
