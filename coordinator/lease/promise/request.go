package promise

import (
	"slices"
	"time"

	"earshot/raftstore/cluster"
)

// A request is this node's request for promises. Its lease counts from when it was sent (P1).
type request struct {
	number uint64
	sentAt time.Time
	self   cluster.Node
	voters []cluster.Server
	// maxEpoch is the epoch of this node's state if its map may be old, and 0 otherwise. Voters with a newer state do
	// not count (Q5).
	maxEpoch uint64
	promised map[string]bool // by server id
}

// notePromises counts a promise for its request, and as a late reply to the earlier requests with the same terms.
// Otherwise voters that reply in turns would never make a majority.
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

// counts reports whether the request may use a promise from the sender of the message, whose state must not be newer
// than maxEpoch (Q5).
func (r request) counts(m message) bool { return r.maxEpoch == 0 || m.Epoch <= r.maxEpoch }

// outdatedBy reports that some peer has a newer state than the request allows. A majority can lack that state only if
// its disks are from backups.
func (r request) outdatedBy(peers []member) bool {
	return slices.ContainsFunc(peers, func(p member) bool { return !r.counts(message{header: p.header}) })
}

// missing returns how many promises the request lacks for a majority.
func (r request) missing() int {
	given := slices.DeleteFunc(slices.Clone(r.voters), func(v cluster.Server) bool { return !r.promised[v.ID] })
	return cluster.Majority(len(r.voters)) - len(given)
}

// tally returns when the newest request was sent that has a majority, and the newest request that lacks one promise.
func tally(requests []request) (granted time.Time, oneShort request) {
	for _, r := range requests {
		missing := r.missing()
		if missing <= 0 {
			granted = r.sentAt
		} else if missing == 1 {
			oneShort = r
		}
	}
	return granted, oneShort
}
