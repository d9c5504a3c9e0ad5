package leader

import (
	"context"
	"time"

	"earshot/raftstore/cluster"
)

// commitMACs commits the MACs that nodes report for unicast addresses.
func (l *Leader) commitMACs(ctx context.Context, now time.Time) {
	if news := l.leases.newMACs(now, l.store.State()); len(news) > 0 {
		l.log.Debug("nodes have new MACs", "macs", news)
		l.tryCommit(ctx, cluster.Command{SetMACs: &cluster.SetMACs{Nodes: news}})
	}
}

// newMACs returns the MACs that the state lacks, by node and address. Only nodes with a lease count.
func (t *leaseTable) newMACs(now time.Time, st *cluster.State) map[string]map[string]string {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[string]map[string]string{}
	for n, e := range t.entries(st) {
		if news := st.NewMACs(n.Name, e.macs); len(news) > 0 && now.Before(e.until) {
			all[n.Name] = news
		}
	}
	return all
}

// awaitsMACs reports whether the first plan of a unicast service waits for the MACs of more nodes, which
// it does for a lease at most. Otherwise the first node to report would get all buckets.
func (m *moveState) awaitsMACs(now time.Time, st *cluster.State, lease time.Duration) bool {
	if !lacksFirstMACs(st) {
		m.macsDue = time.Time{}
		return false
	}
	if m.macsDue.IsZero() {
		m.macsDue = now.Add(lease)
	}
	return now.Before(m.macsDue)
}

func lacksFirstMACs(st *cluster.State) bool {
	for name, v := range st.Services {
		if !v.Relay.Unicast || v.Map.Any(func(slot cluster.Slot) bool { return slot.Owner != "" }) {
			continue
		}
		for _, n := range st.Nodes {
			if n.Serves(name) && !n.Restarting() && v.LacksMAC(n) {
				return true
			}
		}
	}
	return false
}
