package promise

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"earshot/raftstore/cluster"
	"earshot/raftstore/incarnation"
)

// step reads the messages, renews the lease, and sends a message. It reports whether the next step must come even
// without news.
func (x *Exchange) step() (again bool) {
	o := leaseOutlook{Timing: x.Timing}
	o.grantEnd, o.leaseEnd = x.Lease.Ends()
	_, promised := x.Lease.PromisedFrom()
	takesPart := promised || promisesWanted(x.Store.State()) || promisesWanted(x.Store.Newest())
	if !takesPart {
		x.Kernel.Fence(false)
		return false
	}
	x.Wire.Poll()
	leaderless := o.leaderless(time.Now())
	peers := x.freshPeers()
	if leaderless {
		for _, p := range peers {
			x.Store.CatchUp(p.Index, p.Term)
		}
	}
	promised = x.renew(leaderless)
	x.sendIfDue(o, peers, leaderless)
	return promised || o.overdue(time.Now()) || time.Since(x.sent) < x.Timing.Renew
}

// sendIfDue sends this node's promises and its request, if a message is due.
func (x *Exchange) sendIfDue(o leaseOutlook, peers []member, leaderless bool) {
	now := time.Now()
	peerWaits := slices.ContainsFunc(peers, func(p member) bool { return p.waits(now) })
	if now.Sub(x.sent) < o.messageInterval(now, peerWaits) {
		return
	}
	m := message{header: x.header(), promised: x.promise(peers, leaderless)}
	if leaderless && o.renewable(now) && !x.Lease.Suspended() { // promises would keep a node from leaving
		x.ask(&m.header)
	}
	// A node without a lease sends also beside a leader: a former pair must notice it before it serves (S23).
	if leaderless || !now.Before(o.leaseEnd) {
		x.send(m, o.leaseEnd)
	}
}

// A member is a peer together with its node in the log.
type member struct {
	peer
	node cluster.Node
}

// freshPeers forgets the peers whose last message is older than their lease, and returns the rest that the log knows.
func (x *Exchange) freshPeers() (fresh []member) {
	st := x.Store.Newest()
	x.mu.Lock()
	defer x.mu.Unlock()
	maps.DeleteFunc(x.peers, func(_ string, p *peer) bool { return time.Since(p.receivedAt) > p.Lease })
	for _, name := range st.NodeNames() {
		if p := x.peers[st.Nodes[name].ServerID]; p != nil && name != x.Node {
			fresh = append(fresh, member{*p, st.Nodes[name]})
		}
	}
	return fresh
}

// newestMajority returns when the newest request was sent that has the promises of a majority, or zero. It adds this
// voter's own promise if that completes a majority.
func (x *Exchange) newestMajority(leaderless bool) (asked time.Time) {
	peers := x.freshPeers()
	useless := func(r request) bool {
		return !leaderless || time.Since(r.sentAt) > x.Timing.HoldFor(x.Timing.Lease) || r.outdatedBy(peers)
	}
	x.mu.Lock()
	x.requests = slices.DeleteFunc(x.requests, useless)
	asked, oneShort := tally(x.requests)
	x.mu.Unlock()
	// This voter's own promise comes last. A promise that brings no lease would only delay its log.
	if !oneShort.sentAt.After(asked) {
		return asked
	}
	given := x.Store.Promise(oneShort.self, cluster.VotersSum(oneShort.voters))
	if given {
		return oneShort.sentAt
	}
	return asked
}

// deferToLeader returns asked, or zero while the node's first lease must wait for its leader. A leader grants nothing
// while it checks that no member has a newer history, and promises must not bypass that check (P40).
func (x *Exchange) deferToLeader(asked time.Time) time.Time {
	first := !x.Lease.Granted() && !x.Lease.HasLease(time.Now())
	if !first || x.HasLeader == nil || !x.HasLeader() {
		return asked
	}
	x.firstMajorityAt = cmp.Or(x.firstMajorityAt, asked)
	if asked.Sub(x.firstMajorityAt) < 2*x.Timing.Lease {
		return time.Time{}
	}
	return asked
}

// renew takes the newest lease that a majority has promised. It reports whether the last lease came that way.
func (x *Exchange) renew(leaderless bool) bool {
	asked := x.deferToLeader(x.newestMajority(leaderless))
	from, promised := x.Lease.PromisedFrom()
	if !promised {
		_, from = x.Lease.Ends()
	}
	// The kernel has one lease for all services. So those that need a quorum must close when the leader's lease ends,
	// and no further promised lease is taken before they have (Q7).
	hasMajority := !asked.IsZero()
	fenced := (promised || hasMajority) && !time.Now().Before(from)
	done := x.Kernel.Fence(fenced)
	if hasMajority && (done || !fenced) {
		x.take(asked)
	}
	x.logServing(fenced, promised)
	return promised
}

func (x *Exchange) take(asked time.Time) {
	err := x.Lease.TakePromised(asked)
	if err != nil {
		x.Log.Debug("promised lease not renewed", "error", err)
	}
}

// logServing warns once each time that the node begins to serve by promises alone.
func (x *Exchange) logServing(fenced, promised bool) {
	serves := fenced && promised
	if serves && !x.logged {
		x.Log.Warn("the leader is unreachable: this node keeps serving its clients, but nothing can fail over")
	}
	x.logged = serves
}

// header returns what each message says of this node.
func (x *Exchange) header() header {
	h := header{
		Lease: x.Timing.Lease, Epoch: x.Store.State().Epoch, Pair: x.Store.Newest().Pair.Since,
		Serves: x.Lease.HasLease(time.Now()), Faulty: x.Faulty(),
	}
	h.Index, h.Term = x.Store.Applied()
	return h
}

// ask adds a request to a message, if the kernel's map is good for a lease (Q5).
func (x *Exchange) ask(h *header) {
	self := x.Store.Newest().Nodes[x.Node]
	voters := cluster.Voters(x.Store.Servers())
	r := request{number: incarnation.Random() | 1, sentAt: time.Now(), voters: voters, promised: map[string]bool{}}
	a := requester{logged: self, serverID: x.Store.ServerID(), address: x.Address(), voters: len(voters), needed: self.Changed}
	if !x.Lease.GoesOn() { // an earlier process may have released buckets that this kernel's map still has
		a.needed = x.Store.LastChange()
		r.maxEpoch = h.Epoch
	}
	a.applied = min(x.Kernel.Applied(), x.Store.State().Index)
	if !a.mayAsk() {
		return
	}
	claims := x.Claims()
	if claims {
		return
	}
	h.Request = r.number
	h.Changed = self.Changed
	h.Voters = cluster.VotersSum(voters)
	r.self = self
	r.self.Lease = h.Lease
	x.mu.Lock()
	defer x.mu.Unlock()
	x.requests = append(x.requests, r)
}

// promise gives this voter's promise to the open requests of its peers, and returns their numbers.
func (x *Exchange) promise(peers []member, leaderless bool) (promised []uint64) {
	if !givesPromises(len(cluster.Voters(x.Store.Servers())), leaderless) {
		return nil
	}
	for _, p := range peers {
		given := x.promiseTo(p)
		if !given {
			continue
		}
		promised = append(promised, p.Request)
		x.mu.Lock()
		x.peers[p.node.ServerID].promised = p.receivedAt
		x.mu.Unlock()
	}
	return promised
}

// promiseTo has this voter's log hold back the peer's death for one lease (Q2). The log refuses if it disagrees with
// the request (Q3).
func (x *Exchange) promiseTo(p member) (given bool) {
	if !p.hasOpenRequest(time.Now()) {
		return false
	}
	claims := x.Claims()
	rolledBack := p.Index < x.mayHaveReleased(p.node.Name)
	if claims || rolledBack {
		return false
	}
	requested := p.node
	requested.Changed, requested.Lease = p.Changed, p.Lease
	return x.Store.Promise(requested, p.Voters)
}

// mayHaveReleased returns the index of the newest move whose buckets the node may have released. A node with an older
// state was rolled back, and would open those buckets again (V2).
func (x *Exchange) mayHaveReleased(node string) uint64 {
	last := x.Store.State().LastMove()
	had, known := x.Progress.All()[node]
	if !known {
		return last
	}
	return min(had.Applied, last)
}

// send sends a message. leaseEnd is the end of the kernel's lease.
func (x *Exchange) send(m message, leaseEnd time.Time) {
	now := time.Now()
	x.sent = now
	if now.Sub(x.lookedUpAt) > x.Timing.Lease { // an interface may come after the agent
		x.addresses = x.Kernel.Addresses(x.Store.Newest())
		x.lookedUpAt = now
		x.Listen(x.addresses)
	}
	for _, part := range m.encode() {
		x.Wire.SendPromises(x.addresses, part)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.present = x.present.extended(now, leaseEnd, x.longestBreak())
}

// longestBreak is how long a node may be silent, and still count as present.
func (x *Exchange) longestBreak() time.Duration { return 2 * x.Timing.Renew }
