package survivor

import (
	"slices"
	"time"

	"earshot/internal/cause"
	"earshot/raftstore/cluster"
)

// Without TCP between them, one of two nodes ends up with all buckets. If it cannot serve them and the other one could,
// it stands aside: it falls silent, as if it were dead (rule S21).

// fitness reports whether this node could take over all clients, and whether it fails some, or should have none.
func (s *Survivor) fitness() (fit, unfit bool) {
	st := s.seen.Load().state
	if st.Nodes[s.Node].Out || s.Failing != nil && s.Failing() {
		return false, true
	}
	notReady, _ := s.Ready.NotReady()
	ready, unfit := fitnessBy(st, notReady, s.claims())
	return ready && s.Store.Armed(), unfit
}

// fitnessBy is fitness as far as the node's servers go. A node is not unfit while only it can serve some service.
func fitnessBy(st *cluster.State, notReady map[string]string, claims bool) (fit, unfit bool) {
	indispensable := false
	fit = true
	onlyDatabases := !slices.ContainsFunc(st.ServiceNames(), func(name string) bool {
		return st.Claimable(st.Services[name]) && !st.Lead(name).FollowsPrimary()
	})
	for name, v := range st.Services {
		why := cause.Of(notReady[name], false)
		switch {
		case !st.Claimable(v):
			indispensable = indispensable || why == cause.None && !claims
		case st.Lead(name).FollowsPrimary() && !onlyDatabases: // a replica can take all other services over
			indispensable = indispensable || notReady[st.Lead(name).Name] == ""
		default:
			fit, unfit = fit && why == cause.None, unfit || why.Row().Fault
		}
	}
	return fit, unfit && !indispensable
}

// judgeFitness decides whether the node stands aside.
func (s *Survivor) judgeFitness(now time.Time) {
	s.mu.Lock()
	blocked := now.Sub(s.monitor.lastTCP) >= s.Timing.Lease
	s.mu.Unlock()
	var fit, unfit, hasAll bool
	if blocked {
		fit, unfit = s.fitness()
		unfit = unfit && !s.holdsPrimary() // the peer would serve old data
		failedOver := s.Store.Leadership().Self && s.seen.Load().state.Other(s.Node).Failed
		hasAll = s.Lease.Answers(now) && (s.claims() || failedOver)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	failsAll := unfit && hasAll
	peerIsBetter := s.monitor.hears(now) && s.monitor.peerFit
	switch {
	case !blocked:
		s.stoodAside = time.Time{}
	case failsAll && peerIsBetter && !s.standsAside(now):
		s.Log.Warn("this node cannot serve, and has no TCP connection to its peer: it stops serving, so that the peer can take over")
		s.stoodAside, s.clientsFailed = now, s.Failing != nil && s.Failing()
	}
	// Only clients could show that their fault is over, so the node waits as by rule H5.
	s.fit = fit && (!s.clientsFailed || now.Sub(s.stoodAside) > cause.Handshakes.Row().HoldDown.First)
}

// standsAside reports whether the other node still has time to take over. The caller holds the lock.
func (s *Survivor) standsAside(now time.Time) bool {
	return now.Sub(s.stoodAside) < 3*s.monitor.claimTimeout()
}

// peerHasTakenOver reports that the other node's claim has had time to begin: a sign of life before that would end it. The
// caller holds the lock.
func (s *Survivor) peerHasTakenOver(now time.Time) bool {
	return s.monitor.otherClaims(now) && now.Sub(s.stoodAside) > 2*s.monitor.claimTimeout()
}
