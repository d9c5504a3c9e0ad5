package handoff

import (
	"slices"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// step is what has to happen with a queued packet next.
type step int

const (
	stepDrop  step = iota // its flow is not this node's, or cannot be opened here
	stepPass              // no other node has flows in the bucket any more
	stepWait              // a former owner has not released the bucket yet
	stepAsk               // another node may have the flow
	stepKnown             // the bucket is closed here, but for flows that this node has
)

// stepFor decides what a queued packet needs, and which nodes to ask (P24). If a former owner does not have a flow, it
// may still get it until it has released the bucket. So the release comes first, then the query.
func stepFor(st *cluster.State, node string, known protocol.ProgressOfAll, o openBuckets, p spec.QueuedPacket) (step, []string) {
	v, exists := st.Services[p.Service]
	if !exists || int(p.Bucket) >= v.Map.Len() || p.Flow.Protocol == spec.TCP && !p.Opens {
		return stepDrop, nil
	}
	slot := v.Map.At(p.Bucket)
	others := othersIn(slot, node)
	same := o.sameHash(v) // otherwise the service's hash is just changing, and o has other numbers
	if slot.Owner != node {
		switch {
		case !same:
			return stepWait, nil
		case o.decides(bucketOf(p)):
			return stepAsk, others
		case o.queued.has(bucketOf(p)):
			return stepWait, nil
		}
		return stepKnown, nil
	}
	switch {
	case !known.Released(slot) && !(same && o.open.has(bucketOf(p))):
		return stepWait, nil
	case len(others) > 0:
		return stepAsk, others
	case p.Opens:
		// A former owner's drain was cut short after the SYN came. That node may have accepted the SYN, and cannot be
		// asked any more. If it has not, the client sends the SYN again.
		return stepDrop, nil
	}
	return stepPass, nil
}

// othersIn are the other nodes that have a role in the slot.
func othersIn(slot cluster.Slot, node string) []string {
	return slices.DeleteFunc(append(slices.Clone(slot.FormerOwners), slot.Owner), func(name string) bool { return name == node })
}
