package promise

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"earshot/internal/incarnation"
	"earshot/raftstore/cluster"
)

// A request is one of this node. Its lease counts from when it was made (rule P1).
type request struct {
	number uint64
	made   time.Time
	self   cluster.Node
	voters []cluster.Server
	// maxEpoch is for a node whose map may be old: voters with a newer one do not count (rule Q5). It is 0 otherwise.
	maxEpoch uint64
	promised map[string]bool // by server id
}

// notePromises counts a promise for its request, and for the earlier ones with the same terms, as a late answer to these.
// Otherwise voters that answer in turns would never make a majority.
func notePromises(requests []request, server string, m message) {
	for i, answered := range requests {
		if !slices.Contains(m.promised, answered.number) || !answered.counts(m) {
			continue
		}
		for _, r := range requests[:i+1] {
			same := r.self.Changed == answered.self.Changed && slices.Equal(r.voters, answered.voters)
			if same && r.counts(m) {
				r.promised[server] = true
			}
		}
	}
}

// counts reports whether the sender's state is one whose promise the request may use (rule Q5).
func (r request) counts(m message) bool { return r.maxEpoch == 0 || m.Epoch <= r.maxEpoch }

// lacks is how many promises are missing for a majority.
func (r request) lacks() int {
	given := slices.DeleteFunc(slices.Clone(r.voters), func(v cluster.Server) bool { return !r.promised[v.ID] })
	return cluster.Majority(len(r.voters)) - len(given)
}

// step reads, renews and sends. It reports whether the next one must come without any news.
func (x *Exchange) step() (again bool) {
	grant, kernel := x.Lease.Ends()
	if _, promised := x.Lease.PromisedFrom(); !promised && !wanted(x.Store.State()) && !wanted(x.Store.Newest()) {
		x.Kernel.Fence(false)
		return false
	}
	x.Wire.Poll()
	leaderless := time.Until(grant) < x.Timing.Lease/2
	peers := x.freshPeers()
	if leaderless {
		for _, p := range peers {
			x.Store.CatchUp(p.Index, p.Term)
		}
	}
	promised := x.renew(leaderless)

	left, pause := time.Until(kernel), x.Timing.Renew*5/6
	if left > 0 && left < x.Timing.Lease/2 || slices.ContainsFunc(peers, x.waits) {
		pause = x.Timing.Renew / 4
	}
	if time.Since(x.sent) >= pause {
		m := message{header: x.header(), promised: x.promise(peers, leaderless)}
		if leaderless && left < x.Timing.Lease && !x.Lease.Suspended() { // promises would keep it from leaving
			x.ask(&m.header)
		}
		if leaderless || left <= 0 {
			x.send(m, kernel)
		}
	}
	return promised || min(time.Until(grant), left) < x.Timing.Lease*3/5 || time.Since(x.sent) < x.Timing.Renew
}

// wanted reports whether a service is to be served without a quorum, or has been.
func wanted(st *cluster.State) bool {
	for _, v := range st.Services {
		if v.QuorumLoss == cluster.QuorumLossSurvive {
			return len(st.Nodes) > 1
		}
	}
	return len(st.Pair.Unaware) > 0
}

// A member is a peer with its node.
type member struct {
	peer
	node cluster.Node
}

func (x *Exchange) freshPeers() (fresh []member) {
	st := x.Store.Newest()
	x.mu.Lock()
	defer x.mu.Unlock()
	maps.DeleteFunc(x.peers, func(_ string, p *peer) bool { return time.Since(p.came) > p.Lease })
	for _, name := range st.NodeNames() {
		if p := x.peers[st.Nodes[name].ServerID]; p != nil && name != x.Node {
			fresh = append(fresh, member{*p, st.Nodes[name]})
		}
	}
	return fresh
}

// waits reports whether a peer's lease is about to end for lack of this node's promise.
func (x *Exchange) waits(p member) bool {
	return p.Request != 0 && p.Serves && time.Since(p.promised) > p.Lease/3
}

// granted returns when the newest request was made that has a majority, or zero.
func (x *Exchange) granted(leaderless bool) (asked time.Time) {
	x.mu.Lock()
	x.requests = slices.DeleteFunc(x.requests, func(r request) bool { return !leaderless || time.Since(r.made) > x.Timing.HoldFor(x.Timing.Lease) })
	var nearly request
	for _, r := range x.requests {
		if lacks := r.lacks(); lacks <= 0 {
			asked = r.made
		} else if lacks == 1 {
			nearly = r
		}
	}
	x.mu.Unlock()
	// Its own promise comes last. One that brings no lease would only delay the node's log.
	if nearly.made.After(asked) && x.Store.Promise(nearly.self, cluster.VotersSum(nearly.voters)) {
		return nearly.made
	}
	return asked
}

// afterLeader returns zero while a node's first lease must wait for its leader, which may still compare the
// histories (rule P40).
func (x *Exchange) afterLeader(asked time.Time) time.Time {
	first := !x.Lease.Granted() && !x.Lease.Answers(time.Now())
	if !first || x.HasLeader == nil || !x.HasLeader() {
		return asked
	}
	x.offered = cmp.Or(x.offered, asked)
	if asked.Sub(x.offered) < 2*x.Timing.Lease {
		return time.Time{}
	}
	return asked
}

// renew takes the newest lease that a majority has promised. It reports whether the last lease came that way.
func (x *Exchange) renew(leaderless bool) bool {
	asked := x.afterLeader(x.granted(leaderless))
	from, promised := x.Lease.PromisedFrom()
	if !promised {
		_, from = x.Lease.Ends()
	}
	// The kernel has one lease for all services (rule Q7).
	fenced := (promised || !asked.IsZero()) && !time.Now().Before(from)
	if done := x.Kernel.Fence(fenced); !asked.IsZero() && (done || !fenced) {
		if err := x.Lease.TakePromised(asked); err != nil {
			x.Log.Debug("promised lease not renewed", "error", err)
		}
	}
	if fenced && promised && !x.logged {
		x.Log.Warn("no leader renews the lease: this node serves by its peers' promises, and cannot follow any change")
	}
	x.logged = fenced && promised
	return promised
}

func (x *Exchange) header() header {
	h := header{
		Lease: x.Timing.Lease, Epoch: x.Store.State().Epoch, Pair: x.Store.Newest().Pair.Since,
		Serves: x.Lease.Answers(time.Now()), Faulty: x.Faulty(),
	}
	h.Index, h.Term = x.Store.Applied()
	return h
}

// ask adds a request to a message, if the kernel's map is good for a lease (rule Q5).
func (x *Exchange) ask(h *header) {
	self, voters := x.Store.Newest().Nodes[x.Node], cluster.Voters(x.Store.Servers())
	r := request{number: incarnation.Random() | 1, made: time.Now(), voters: voters, promised: map[string]bool{}}
	needs := self.Changed
	if !x.Lease.GoesOn() {
		needs, r.maxEpoch = x.Store.LastChange(), h.Epoch
	}
	// The only voter is a quorum, so it fails over instead. One of 0.5.0 would promise (rule Q6).
	alone := len(voters) == 1
	isMember := self.ServerID == x.Store.ServerID() && self.Listen == x.Address() // a clone is none (rule V3)
	entitled := isMember && !self.Failed && !alone
	lags := min(x.Kernel.Applied(), x.Store.State().Index) < needs
	if !entitled || lags || x.Claims() {
		return
	}
	h.Request, h.Changed, h.Voters, self.Lease = r.number, self.Changed, cluster.VotersSum(voters), h.Lease
	r.self = self
	x.mu.Lock()
	defer x.mu.Unlock()
	x.requests = append(x.requests, r)
}

// promise returns the new requests that get this voter's promise. A failover is better, where one is possible (rule Q6).
func (x *Exchange) promise(peers []member, leaderless bool) (promised []uint64) {
	alone := len(cluster.Voters(x.Store.Servers())) == 1
	if alone || !leaderless {
		return nil
	}
	for _, p := range peers {
		n := p.node
		n.Changed, n.Lease = p.Changed, p.Lease
		switch {
		case p.Request == 0 || !p.came.After(p.promised) || time.Since(p.came) > p.Lease/3 || x.Claims():
		case p.Index < x.mayHaveReleased(n.Name):
		case x.Store.Promise(n, p.Voters):
			promised = append(promised, p.Request)
			x.mu.Lock()
			x.peers[n.ServerID].promised = p.came
			x.mu.Unlock()
		}
	}
	return promised
}

// mayHaveReleased is the newest move that a node may have released. With an older state it is from the past (rule V2).
func (x *Exchange) mayHaveReleased(node string) uint64 {
	last := x.Store.State().LastMove()
	had, known := x.Progress.All()[node]
	if !known {
		return last
	}
	return min(had.Applied, last)
}

// send sends a message. leaseEnd is that of the kernel's lease.
func (x *Exchange) send(m message, leaseEnd time.Time) {
	now := time.Now()
	if x.sent = now; now.Sub(x.sought) > x.Timing.Lease { // an interface may come after the agent
		x.addresses, x.sought = x.Kernel.Addresses(x.Store.Newest()), now
		x.Listen(x.addresses)
	}
	for _, part := range m.encode() {
		x.Wire.SendPromises(x.addresses, part)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if min(now.Sub(x.noticeableUntil), now.Sub(leaseEnd)) > 2*x.Timing.Renew {
		x.noticeableFrom = now
	}
	x.noticeableUntil = now
}
