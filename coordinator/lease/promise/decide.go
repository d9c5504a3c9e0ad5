package promise

import (
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// The decisions in this file read no clock, and call no other part. step.go collects their facts and acts on them.

// promisesWanted reports whether the node takes part: a service is to be served without a quorum, or the end of a pair
// must still be reported (S23).
func promisesWanted(st *cluster.State) bool {
	for _, v := range st.Services {
		if !v.NeedsQuorum() {
			return len(st.Nodes) > 1
		}
	}
	return len(st.Pair.Unaware) > 0
}

// An leaseOutlook says how soon this node needs promises.
type leaseOutlook struct {
	protocol.Timing
	// grantEnd is the end of the leader's newest grant, and leaseEnd the end of the lease in the kernel.
	grantEnd, leaseEnd time.Time
}

// leaderless reports that the leader has missed several renewals.
func (o leaseOutlook) leaderless(now time.Time) bool { return o.grantEnd.Sub(now) < o.Lease/2 }

// overdue reports that the leader has missed a renewal, or that its grants do not reach the kernel.
func (o leaseOutlook) overdue(now time.Time) bool {
	return min(o.grantEnd.Sub(now), o.leaseEnd.Sub(now)) < o.Lease*3/5
}

// renewable reports that a promised lease could end later than the kernel's lease. It could not under a restart lease.
func (o leaseOutlook) renewable(now time.Time) bool { return o.leaseEnd.Sub(now) < o.Lease }

// messageInterval returns the time between two messages. It is short while the lease of this node or of a peer is about
// to end.
func (o leaseOutlook) messageInterval(now time.Time, peerWaits bool) time.Duration {
	left := o.leaseEnd.Sub(now)
	endsSoon := left > 0 && left < o.Lease/2
	if endsSoon || peerWaits {
		return o.Renew / 4
	}
	return o.Renew * 5 / 6
}

// An requester is this node before it asks for promises.
type requester struct {
	// logged is the node of this name as the log has it. serverID and address belong to this process.
	logged            cluster.Node
	serverID, address string
	voters            int
	// applied is the index that both the state and the kernel have, and needed the oldest index that is safe to serve
	// by.
	applied, needed uint64
}

// mayAsk reports whether the node may ask for promises. The log must have this server alive and at this address (V3),
// the cluster needs several voters (Q6), and the node's map must be new enough (Q5).
func (a requester) mayAsk() bool {
	isMember := a.logged.ServerID == a.serverID && a.logged.Listen == a.address // a clone has another address
	isAlive := isMember && !a.logged.Failed
	// A single voter is a quorum, and can fail over.
	return isAlive && a.voters != 1 && a.applied >= a.needed
}

// givesPromises reports whether this voter promises at all. Where a leader can declare a node dead, that failover is
// better than a promise (Q6).
func givesPromises(voters int, leaderless bool) bool { return voters != 1 && leaderless }

// hasOpenRequest reports that the peer's last message asks for a promise, has got none, and is recent.
func (p peer) hasOpenRequest(now time.Time) bool {
	unanswered := p.Request != 0 && p.receivedAt.After(p.promised)
	return unanswered && now.Sub(p.receivedAt) <= p.Lease/3
}

// waits reports that the peer's lease is about to end for lack of this node's promise.
func (p peer) waits(now time.Time) bool {
	return p.Request != 0 && p.Serves && now.Sub(p.promised) > p.Lease/3
}

// A presence is a time in which this node has had a lease, or has sent beacons, without a break.
type presence struct{ from, until time.Time }

// extended takes in that a beacon is sent. leaseEnd is the end of the kernel's lease.
func (p presence) extended(now, leaseEnd time.Time, longestBreak time.Duration) presence {
	away := min(now.Sub(p.until), now.Sub(leaseEnd))
	if away > longestBreak {
		return presence{now, now}
	}
	return presence{p.from, now}
}

// noticed reports that a peer with this lease has had the time to notice the node.
func (p presence) noticed(now time.Time, lease, longestBreak time.Duration) bool {
	goesOn := now.Sub(p.until) <= longestBreak
	return goesOn && now.Sub(p.from) >= lease+longestBreak
}
