package handoff

import (
	"context"
	"maps"
	"net/netip"
	"time"

	"earshot/coordinator/protocol"
	"earshot/internal/grid"
	"earshot/raftstore/cluster"
)

// redirects ends the connections that `local_clients: redirect` has sent to a node that is gone (K8). They lead
// to that node's own address, which no other node takes over.
type redirects struct {
	*shared
	graces *graces
	drains *drainer

	wanted  bool                // some service redirects its local clients
	members map[netip.Addr]bool // the addresses of all nodes that this process has known since then
	// due has the time of the next probe for each target that is gone. It is zero once no connection is left.
	due     map[redirect]time.Time
	trouble protocol.Trouble
}

type redirect struct {
	service string
	target  netip.Addr
}

const (
	// leasePoll is the time between two checks of the lease.
	leasePoll = 500 * time.Millisecond
	// redirectPoll is the time between two probes of a target whose machine runs on without an agent.
	redirectPoll = 2 * time.Second
)

// run works until ctx ends.
func (r *redirects) run(ctx context.Context) error {
	changed, cancel := r.Store.Changed()
	defer cancel()
	for {
		st, now := r.served(), time.Now()
		alone := r.graces.claims() || r.Lease.Left(now) == 0
		r.follow(st, alone, now)
		wait := r.resetDue()
		var later <-chan time.Time
		if r.wanted {
			later = time.After(wait)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-later:
		}
	}
}

// follow starts a grace for each node that has failed or left, and forgets the nodes that are back. A node that is
// alone learns of no death, so it suspects all peers.
func (r *redirects) follow(st *cluster.State, alone bool, now time.Time) {
	r.wanted = anyRedirects(st)
	if !r.wanted {
		r.due = nil
		return
	}
	for _, n := range st.Nodes {
		r.members[n.Address()] = true
	}
	gone := maps.Clone(r.members)
	for name, n := range st.Nodes {
		if name == r.Node || !n.Failed && !alone {
			delete(gone, n.Address())
		}
	}
	before := r.due
	r.due = map[redirect]time.Time{}
	for name, v := range st.Services {
		if v.LocalClients != cluster.LocalClientsRedirect {
			continue
		}
		for target := range gone {
			at, known := before[redirect{name, target}]
			if !known {
				at = now.Add(v.FlowGrace())
			}
			r.due[redirect{name, target}] = at
		}
	}
}

func anyRedirects(st *cluster.State) bool {
	for _, v := range st.Services {
		if v.LocalClients == cluster.LocalClientsRedirect {
			return true
		}
	}
	return false
}

// resetDue probes the targets that are due, and returns the time until the next check.
func (r *redirects) resetDue() time.Duration {
	next := time.Now().Add(grid.Near(leasePoll))
	for one, at := range r.due {
		if !at.IsZero() && !time.Now().Before(at) {
			at = r.reset(one)
			r.due[one] = at
		}
		if !at.IsZero() && at.Before(next) {
			next = at
		}
	}
	return time.Until(next)
}

// reset probes a target, and ends its flows if it is silent. It returns when to probe again; zero for never.
func (r *redirects) reset(one redirect) time.Time {
	began := time.Now()
	n, left, err := r.Kernel.ResetRedirected(r.byMap(r.served()).Services, one.service, one.target)
	r.drains.noteResets(one.service, n)
	news := r.trouble.Note(err)
	if err != nil && news {
		r.Log.Warn("cannot reset local clients of a failed node: they wait until their own timeouts", "service", one.service, "error", err)
	}
	if !left && err == nil {
		return time.Time{}
	}
	return time.Now().Add(max(redirectPoll, restAfter(time.Since(began))))
}
