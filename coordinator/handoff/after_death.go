package handoff

import (
	"slices"
	"time"

	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// afterDeath remembers which queued packets a dead node may already have served: the packets that came while it lived,
// in buckets in which it may have had flows. It cannot be asked any more, so they are dropped. If it had not served
// them, the client sends them again (P24).
type afterDeath struct {
	last    *cluster.State // the state of the last call of look
	since   time.Time      // when a death was last seen
	index   uint64         // of the state that had the death
	queued  spec.PacketID  // the newest packet that the kernel had queued then
	buckets bucketSets
}

// look compares a state with the previous state, and reports whether a node has died in between.
func (a *afterDeath) look(st *cluster.State, now time.Time) (died bool) {
	last := a.last
	a.last = st
	var dead []string
	for name, n := range st.Nodes {
		if hasDied(last, n) {
			dead = append(dead, name)
		}
	}
	if len(dead) == 0 {
		return false
	}
	if now.Sub(a.since) >= spec.VerdictTimeout {
		a.buckets = bucketSets{}
	}
	a.since, a.index = now, st.Index
	for name, v := range st.Services {
		var before cluster.Service
		if last != nil {
			before = last.Services[name]
		}
		a.buckets.merge(bucketSets{name: mayHaveHad(dead, before, v)})
	}
	return true
}

// hasDied reports whether a node was declared dead since the last state. It may be back already.
func hasDied(last *cluster.State, n cluster.Node) bool {
	if last == nil {
		return n.Failed
	}
	before, known := last.Nodes[n.Name]
	if !known {
		return n.Failed
	}
	return n.Changed != before.Changed && (n.Failed || !before.Failed)
}

// mayHaveHad are the buckets of a service in which one of the dead nodes may have had flows. A node had flows if it was
// in the bucket's last slot. If the bucket has moved since then, nobody knows.
func mayHaveHad(dead []string, last, now cluster.Service) (had hashmode.Set) {
	if last.Map.Len() != now.Map.Len() || last.Remapped != now.Remapped {
		return now.Map.Buckets()
	}
	for run := range now.Map.Runs() {
		for before := range last.Map.Between(run.First, run.Last) {
			if run.MovedAt != before.MovedAt || slices.ContainsFunc(dead, func(name string) bool { return hasRole(before.Slot, name) }) {
				had.AddRange(before.First, before.Last)
			}
		}
	}
	return had
}

// mayHaveServed reports whether a dead node may have served a queued packet. next is what the packet would need
// otherwise. Waiting does not help: a node that comes back has forgotten its flows.
func (a *afterDeath) mayHaveServed(st *cluster.State, p queuedPacket, next step, now time.Time) bool {
	if next != stepPass && next != stepAsk || !a.buckets.has(bucketOf(p.QueuedPacket)) || now.Sub(a.since) >= spec.VerdictTimeout {
		return false
	}
	if p.came.Before(a.since) || p.ID <= a.queued {
		return true
	}
	// If no other node has flows in the bucket, nothing is queued there any more. Then the packet was
	// queued before the death, whenever it was read. But a bucket that has moved since the death has
	// nothing to do with the dead node.
	return next == stepPass && st.Services[p.Service].Map.At(p.Bucket).MovedAt <= a.index
}

// drainEnded reports whether a former owner has ended its drain of a bucket since the last state, while another former
// owner still drains it. This node's kernel may still attribute flows to the node that has left. Only buckets count in
// which this node is the owner or a former owner, which may soon be the owner again.
func drainEnded(last, now *cluster.State, node string) bool {
	if last == nil || last == now {
		return false
	}
	for name, v := range now.Services {
		for run := range v.Map.Runs() {
			if len(run.FormerOwners) == 0 || !hasRole(run.Slot, node) {
				continue
			}
			for before := range last.Services[name].Map.Between(run.First, run.Last) {
				if slices.ContainsFunc(before.FormerOwners, func(former string) bool { return !hasRole(run.Slot, former) }) {
					return true
				}
			}
		}
	}
	return false
}

// hasRole reports whether a node owns the slot, or did and may still have flows.
func hasRole(slot cluster.Slot, node string) bool {
	return slot.Owner == node || slices.Contains(slot.FormerOwners, node)
}
