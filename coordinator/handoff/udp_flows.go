package handoff

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

const (
	// flowtableDelay is how long a flowtable may go on forwarding a flow that conntrack has deleted. The
	// kernel looks once a second.
	flowtableDelay = 1100 * time.Millisecond
	// longestWait is the longest time that a packet waits in a queue, whatever its agent does.
	longestWait = spec.VerdictTimeout * 5 / 4
)

// udpMover gives up UDP flows in draining buckets, so that the new owner serves them (P31). A UDP client never notices
// that its server is gone: it goes on sending, and its flow never ends.
//
// A flow is given up if no socket is bound to its port. Unless on_fail is drain, all are given up while the service's
// check or its clients fail.
type udpMover struct {
	*shared
	progress *progress
	wake     chan struct{}
	found    atomic.Bool // a count has found flows other than TCP in draining buckets

	mu sync.Mutex
	// leaving are flows that conntrack has forgotten, and of which this node still says that it has them: a packet that
	// it has served may wait in another node's queue.
	leaving []*leavingFlows
}

// leavingFlows are flows that were given up together.
type leavingFlows struct {
	flows     map[spec.Flow]bool
	others    map[string]bool // the nodes that may ask about them
	offloaded bool            // one is in a flowtable
}

// wakeUp has the mover look whether a check has failed.
func (m *udpMover) wakeUp() { protocol.Signal(m.wake) }

// flowsFound has the mover look at the ports of the flows, too.
func (m *udpMover) flowsFound() {
	m.found.Store(true)
	m.wakeUp()
}

// run gives up flows until ctx ends.
func (m *udpMover) run(ctx context.Context) error {
	var announcing sync.WaitGroup
	defer announcing.Wait()
	var handled bucketSets // the failing buckets of the last round
	var restUntil time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-m.wake:
		}
		st, began := m.Store.State(), time.Now()
		draining, failing := m.buckets(st)
		news := false
		for service, buckets := range failing {
			news = news || !buckets.Within(handled[service])
		}
		handled = failing
		found := m.found.Swap(false)
		routine := found && !began.Before(restUntil)
		if !news && !routine {
			continue
		}
		leaving, err := m.giveUp(st, draining, failing)
		restUntil = time.Now().Add(restAfter(time.Since(began)))
		if err != nil {
			m.repeats.Warn(m.Log, "cannot move UDP flows: they may stay on this node", "error", err)
		}
		if leaving != nil {
			announcing.Go(func() { m.announceEnd(ctx, st, leaving) })
		}
	}
}

// buckets returns the released buckets that drain, and the part of them whose service fails here while another node can
// do better. Without a packet queue, UDP flows do not drain (P19).
func (m *udpMover) buckets(st *cluster.State) (draining, failing bucketSets) {
	draining, failing = bucketSets{}, bucketSets{}
	if !st.QueuesPackets() {
		return draining, failing
	}
	own := m.progress.own()
	for name, v := range st.Services {
		if !v.Map.Any(func(slot cluster.Slot) bool { return slices.Contains(slot.FormerOwners, m.Node) }) {
			continue
		}
		draining.add(name, v.Map.Where(v.Map.Buckets(), func(slot cluster.Slot) bool {
			return slices.Contains(slot.FormerOwners, m.Node) && hasReleased(m.Node, own, slot)
		}))
		if m.failsUDP(st, name) && !st.Eligible(name)[m.Node] {
			failing.add(name, draining[name])
		}
	}
	return draining, failing
}

// failsUDP reports that the node's UDP clients may get no reply, because of its server, its firewall or its routes.
func (m *udpMover) failsUDP(st *cluster.State, service string) bool {
	logged := st.Nodes[m.Node].Cause(service).Row().Flows == cause.MoveUDP
	lasts := m.Readiness.FlowsAre(service, cause.MoveUDP) // with slow disks, the log may be seconds behind
	return m.serverFails(st, service) || logged && lasts
}

// giveUp deletes the flows that have to move from conntrack. From then on the rules drop their packets
// in both directions. It returns nil if there are none.
func (m *udpMover) giveUp(st *cluster.State, draining, failing map[string]hashmode.Set) (*leavingFlows, error) {
	all, err := m.Kernel.UDPFlows(m.byMap(st).Services, draining)
	if err != nil {
		return nil, err
	}
	l := &leavingFlows{flows: map[spec.Flow]bool{}, others: map[string]bool{}}
	for _, f := range all {
		v := st.Services[f.Service]
		moves := v.OnFail == cluster.OnFailMoveUDP || v.OnFail == cluster.OnFailCut
		if !f.Closed && !(moves && failing[f.Service].Has(f.Bucket)) {
			continue
		}
		l.flows[f.Flow] = true
		l.offloaded = l.offloaded || f.Offloaded
		for _, name := range othersIn(v.Map.At(f.Bucket), m.Node) {
			l.others[name] = true
		}
	}
	if len(l.flows) == 0 {
		return nil, nil
	}
	m.mu.Lock()
	m.leaving = append(m.leaving, l)
	m.mu.Unlock()
	m.Log.Debug("moving UDP flows to the new owners of their buckets", "flows", len(l.flows))
	return l, m.Kernel.RemoveFlows(slices.SortedFunc(maps.Keys(l.flows), spec.Flow.Compare))
}

// announceEnd has the other nodes serve the flows that this node has given up, and no packet of them twice. The first
// message waits for their verdicts on the packets that this node may have served. The second message clears what they
// remember of these verdicts.
func (m *udpMover) announceEnd(ctx context.Context, st *cluster.State, l *leavingFlows) {
	// The last frame that this node accepted may reach the other kernels later.
	lag := m.Timing.Lease / 2
	if l.offloaded {
		lag += flowtableDelay
	}
	err := m.Kernel.Barrier()
	protocol.Pause(ctx, lag)
	safe := time.Now().Add(longestWait)
	err = errors.Join(err, m.sendAskAgain(ctx, st, l))
	if err != nil {
		m.Log.Debug("UDP flows move some seconds later", "error", err)
		protocol.Pause(ctx, time.Until(safe))
	}
	m.mu.Lock()
	m.leaving = slices.DeleteFunc(m.leaving, func(other *leavingFlows) bool { return other == l })
	m.mu.Unlock()
	if err := m.sendAskAgain(ctx, st, l); err != nil {
		m.Log.Debug("UDP flows move when another node asks about them again", "error", err)
	}
}

// sendAskAgain sends PathAskAgain to the nodes that may ask about the flows.
func (m *udpMover) sendAskAgain(ctx context.Context, st *cluster.State, l *leavingFlows) (err error) {
	ctx, cancel := context.WithTimeout(ctx, longestWait)
	defer cancel()
	for _, r := range protocol.AskAll(ctx, slices.Sorted(maps.Keys(l.others)), func(name string) (struct{}, error) {
		return struct{}{}, m.Peers.Call(ctx, st.Nodes[name].Listen, protocol.PathAskAgain, struct{}{}, nil)
	}) {
		err = errors.Join(err, r.Err)
	}
	return err
}

// has reports which of the flows this node has, or is just giving up.
func (m *udpMover) has(flows []spec.Flow) ([]bool, error) {
	// Conntrack comes first: a flow is listed as leaving before its entry is deleted.
	has, err := m.Kernel.HasFlows(flows)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, l := range m.leaving {
		for i, f := range flows {
			has[i] = has[i] || l.flows[f]
		}
	}
	return has, nil
}

// leavingFlows returns the flows that this node is just giving up.
func (m *udpMover) leavingFlows() (all []spec.Flow) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, l := range m.leaving {
		all = slices.AppendSeq(all, maps.Keys(l.flows))
	}
	return all
}

// askAgain waits until all packets that are queued now have their verdicts. Then it has the kernel forget
// which flows are other nodes', so that it queues their next packets.
func (q *packetQueue) askAgain(ctx context.Context) error {
	newest, _ := q.Kernel.Queued()
	ctx, cancel := context.WithTimeout(ctx, longestWait)
	defer cancel()
	decided := protocol.Await(ctx, departingPoll, func() bool {
		u := q.undecided()
		for _, oldest := range u.oldest {
			if oldest <= newest {
				return false
			}
		}
		return u.read >= min(newest, u.newest) // a new reader begins with an empty queue
	})
	err := q.Kernel.ForgetPeerFlows()
	if err != nil || decided {
		return err
	}
	return ctx.Err()
}
