package promise

import (
	"slices"
	"time"

	"earshot/raftstore/cluster"
)

// A request is one of this node. Its lease counts from when it was made (rule P1).
type request struct {
	number uint64
	sentAt time.Time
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

// outdatedBy reports that a peer has such a newer state. A majority can lack it only if its disks are from backups.
func (r request) outdatedBy(peers []member) bool {
	return slices.ContainsFunc(peers, func(p member) bool { return !r.counts(message{header: p.header}) })
}

// missing is how many promises are missing for a majority.
func (r request) missing() int {
	given := slices.DeleteFunc(slices.Clone(r.voters), func(v cluster.Server) bool { return !r.promised[v.ID] })
	return cluster.Majority(len(r.voters)) - len(given)
}

// tally returns when the newest request was made that has a majority, and the newest request that lacks one promise.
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
