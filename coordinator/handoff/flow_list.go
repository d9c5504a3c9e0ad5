package handoff

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"sync"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A new owner asks the former owner about each new flow that is not TCP, for as long as the drain lasts. An agent that
// has ended cannot reply. But its kernel opens no flow in a released bucket, so the replies are known beforehand: the
// agent leaves the new owners a list of its flows (P34).

const (
	// fingerprintSize is in bytes. If a new flow has the fingerprint of a listed flow, it loses its packets until the
	// agent is back.
	fingerprintSize = 4
	// maxListedFlows is how many fingerprints fit into a request.
	maxListedFlows = 150_000
)

// fingerprint stands for a flow in a list. Nodes of all versions must compute the same.
func fingerprint(f spec.Flow) uint32 {
	b := []byte{byte(f.Protocol)}
	b = binary.BigEndian.AppendUint16(append(b, f.Client.Addr().AsSlice()...), f.Client.Port())
	b = binary.BigEndian.AppendUint16(append(b, f.Server.Addr().AsSlice()...), f.Server.Port())
	sum := fnv.New32a()
	_, _ = sum.Write(b) // it never fails
	return sum.Sum32()
}

// ListFlows sends the list of flows to the new owners. Without it, they drop the packets of new UDP flows until the
// agent is back.
func (n *Node) ListFlows(ctx context.Context) {
	s := n.shared
	st, released := s.Store.State(), n.progress.own().Released
	if s.Kernel == nil || !st.QueuesPackets() {
		return
	}
	draining, others := map[string]hashmode.Set{}, map[string]bool{}
	for name, v := range st.Services {
		draining[name] = v.Map.Where(v.Map.Buckets(), func(slot cluster.Slot) bool {
			return slices.Contains(slot.FormerOwners, s.Node) && slot.MovedAt <= released
		})
		for run := range v.Map.Of(draining[name]) {
			others[run.Owner] = true
		}
	}
	delete(others, s.Node)
	if len(others) == 0 {
		return
	}
	flows, err := s.Kernel.OtherFlows(s.byMap(st).Services, draining)
	flows = append(flows, n.udp.leavingFlows()...)
	if len(flows) > maxListedFlows {
		err = fmt.Errorf("it drains %d flows, and can list only %d", len(flows), maxListedFlows)
	}
	if err != nil {
		s.Log.Warn("some new UDP flows are dropped until the agent of "+s.Node+" is back", "error", err)
		return
	}
	list := protocol.FlowList{Node: s.Node, Index: st.Index, Released: released}
	for _, f := range flows {
		list.Flows = binary.BigEndian.AppendUint32(list.Flows, fingerprint(f))
	}
	ctx, cancel := context.WithTimeout(ctx, s.Timing.Tick)
	defer cancel()
	for _, r := range protocol.AskAll(ctx, slices.Sorted(maps.Keys(others)), func(name string) (struct{}, error) {
		return struct{}{}, s.Peers.Call(ctx, st.Nodes[name].Listen, protocol.PathFlowList, list, nil)
	}) {
		if r.Err != nil {
			s.Log.Debug("cannot leave a node the list of flows", "node", r.Node, "error", r.Err)
		}
	}
}

// TakeFlowList handles protocol.PathFlowList.
func (n *Node) TakeFlowList(_ context.Context, l protocol.FlowList) (struct{}, error) {
	list := flowList{index: l.Index, released: l.Released}
	for b := l.Flows; len(b) >= fingerprintSize; b = b[fingerprintSize:] {
		list.fingerprints = append(list.fingerprints, binary.BigEndian.Uint32(b))
	}
	slices.Sort(list.fingerprints)
	n.queue.lists.put(n.shared.Store.State(), l.Node, list)
	return struct{}{}, nil
}

// flowLists are the last lists of other nodes.
type flowLists struct {
	mu  sync.Mutex
	all map[string]flowList
}

// flowList is a protocol.FlowList for look-ups.
type flowList struct {
	index, released uint64
	fingerprints    []uint32 // sorted
}

func (l *flowLists) put(st *cluster.State, node string, list flowList) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.all == nil {
		l.all = map[string]flowList{}
	}
	maps.DeleteFunc(l.all, func(name string, old flowList) bool { return st.Index >= old.index && !st.Nodes[name].Restarting() })
	if _, member := st.Nodes[node]; member {
		l.all[node] = list
	}
}

// answer replies to a query in place of a node. A list counts while that node restarts, for the buckets that it had
// released and that have not moved since. Flows that have ended meanwhile still count as that node's.
func (l *flowLists) answer(node string, q flowQuery) (mine, known bool) {
	if q.late || q.Flow.Protocol == spec.TCP || !q.asOf.Nodes[node].Restarting() {
		return false, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	list, has := l.all[node]
	if !has || q.asOf.Services[q.Service].Map.At(q.Bucket).MovedAt > list.released {
		return false, false
	}
	_, mine = slices.BinarySearch(list.fingerprints, fingerprint(q.Flow))
	return mine, true
}
