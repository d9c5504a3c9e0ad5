package handoff

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

const (
	// askAtOnce bounds the flows of one request.
	askAtOnce = 2000
	// askInParallel bounds the requests to the same nodes that are open at a time. Packets that
	// come meanwhile go into the next request together, so a busy node is not asked more often.
	askInParallel = 2
)

// A flowQuery is a packet with the nodes to ask about its flow, as of a state.
type flowQuery struct {
	queuedPacket
	nodes []string
	asOf  *cluster.State
	// late: the nodes' drains are over. A node that has cut its drain short has forgotten what it served.
	late bool
}

// outdatedBy reports whether the replies mean nothing any more: the bucket has moved, or a node that was asked has
// died. That node may be back, and has forgotten its flows.
func (q flowQuery) outdatedBy(st *cluster.State) bool {
	before, m := q.asOf.Services[q.Service].Map, st.Services[q.Service].Map
	return int(q.Bucket) >= m.Len() || m.At(q.Bucket).MovedAt != before.At(q.Bucket).MovedAt ||
		slices.ContainsFunc(q.nodes, func(name string) bool { return hasDied(q.asOf, st.Nodes[name]) })
}

// A flowReply says which flows one node has. A flow is missing if the node did not reply for it.
type flowReply struct {
	has map[spec.Flow]bool
	cut bool // see protocol.FlowOwnerAnswer.Uncut
}

// byNodes groups queries by the nodes to ask, so that a silent node delays only the packets that need its reply.
func byNodes(queries []flowQuery) map[string][]flowQuery {
	sets := map[string][]flowQuery{}
	for _, q := range queries {
		nodes := strings.Join(q.nodes, " ")
		sets[nodes] = append(sets[nodes], q)
	}
	return sets
}

// ask asks the same nodes about packets, in a goroutine of its own. It returns false if too many
// requests to these nodes are open.
func (q *packetQueue) ask(ctx context.Context, nodes string, queries []flowQuery) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.inFlight[nodes] >= askInParallel {
		q.throttled[nodes] = true
		return false
	}
	q.inFlight[nodes]++
	go func() {
		q.conclude(queries, q.askAll(ctx, queries))
		q.requestDone(nodes)
	}()
	return true
}

// requestDone makes room for the next request, for which packets may wait.
func (q *packetQueue) requestDone(nodes string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.inFlight[nodes]--
	if q.inFlight[nodes] == 0 {
		delete(q.inFlight, nodes)
	}
	if q.throttled[nodes] {
		delete(q.throttled, nodes)
		protocol.Signal(q.wake)
	}
}

// conclude gives the verdicts that follow from the replies. A packet waits on if the replies are outdated, or one is
// missing.
func (q *packetQueue) conclude(queries []flowQuery, replies map[string]flowReply) {
	st := q.Store.State()
	var decisions []spec.Decision
	var left []queuedPacket
	for _, one := range queries {
		verdict, complete := one.verdict(replies)
		if !complete || one.outdatedBy(st) {
			left = append(left, one.queuedPacket)
			continue
		}
		if verdict == spec.PeerOwns && one.drainEnded(st) {
			verdict = spec.Drop
		}
		decisions = append(decisions, spec.Decision{ID: one.ID, Verdict: verdict})
	}
	q.decide(decisions)
	packetsLeft := q.putBack(left)
	if packetsLeft {
		time.AfterFunc(queueRetry, func() { protocol.Signal(q.wake) })
	}
}

// drainEnded reports whether a node that was asked has left the bucket. It may have served this packet, but will serve
// no further packet. So the kernel must not remember the flow as that node's.
func (q flowQuery) drainEnded(st *cluster.State) bool {
	slot := st.Services[q.Service].Map.At(q.Bucket)
	return slices.ContainsFunc(q.nodes, func(name string) bool { return !hasRole(slot, name) })
}

// verdict is what the replies come to. It is not complete if a reply is missing that could change it.
func (q flowQuery) verdict(replies map[string]flowReply) (v spec.Verdict, complete bool) {
	complete = true
	for _, name := range q.nodes {
		yes, said := replies[name].has[q.Flow]
		if yes || said && q.late && replies[name].cut {
			return spec.PeerOwns, true
		}
		complete = complete && said
	}
	return spec.Pass, complete
}

// askAll asks all nodes at once. For a node whose agent restarts, it looks into the list that the agent has left (P34).
func (q *packetQueue) askAll(ctx context.Context, queries []flowQuery) map[string]flowReply {
	flows, replies := map[string][]spec.Flow{}, map[string]flowReply{}
	for _, one := range queries {
		for _, name := range one.nodes {
			mine, listed := q.lists.answer(name, one)
			if !listed {
				flows[name] = append(flows[name], one.Flow)
				continue
			}
			if replies[name].has == nil {
				replies[name] = flowReply{has: map[spec.Flow]bool{}, cut: true} // a list says nothing of cuts
			}
			replies[name].has[one.Flow] = mine
		}
	}
	for _, r := range protocol.AskAll(ctx, slices.Collect(maps.Keys(flows)), func(name string) (flowReply, error) {
		return q.askNode(ctx, name, flows[name])
	}) {
		if r.Err != nil {
			q.Log.Debug("cannot ask a node for its flows", "node", r.Node, "flows", len(flows[r.Node]), "error", r.Err)
		}
		listed := replies[r.Node]
		has := map[spec.Flow]bool{} // a request that ctx has cut off brings no map
		maps.Copy(has, r.Answer.has)
		maps.Copy(has, listed.has)
		replies[r.Node] = flowReply{has: has, cut: r.Answer.cut || listed.cut}
	}
	return replies
}

// askNode asks one node, in several requests if needed. If a request fails, the earlier replies still count.
func (q *packetQueue) askNode(ctx context.Context, name string, flows []spec.Flow) (flowReply, error) {
	said := flowReply{has: map[spec.Flow]bool{}}
	flows = slices.Compact(slices.SortedFunc(slices.Values(flows), spec.Flow.Compare))
	for some := range slices.Chunk(flows, askAtOnce) {
		a, err := q.request(ctx, name, some)
		if err != nil {
			return said, err
		}
		if len(a.Mine) != len(some) {
			return said, errShortReply
		}
		said.cut = said.cut || !a.Uncut
		for i, f := range some {
			said.has[f] = a.Mine[i]
		}
	}
	return said, nil
}

var errShortReply = errors.New("the answer does not have as many flows as the question")

// request asks a node which of the flows it has.
func (q *packetQueue) request(ctx context.Context, name string, flows []spec.Flow) (a protocol.FlowOwnerAnswer, err error) {
	n, known := q.Store.State().Nodes[name]
	if !known {
		return a, fmt.Errorf("%w %q", cluster.ErrUnknownNode, name)
	}
	ctx, cancel := context.WithTimeout(ctx, max(q.Timing.Lease/2, queueLimit/4))
	defer cancel()
	err = q.Peers.Call(ctx, n.Listen, protocol.PathFlowOwner, protocol.FlowOwnerRequest{Flows: flows}, &a)
	return a, err
}
