package readiness

import (
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
)

// errFirstLook: this process has read the counters for the first time, so it does not know which
// flows have ended in the last round. Only the open ones would make the node look idle.
var errFirstLook = errors.New("the new flows of a round are not counted yet; the next round has them")

// Kernel counts this node's flows, by service and bucket.
type Kernel interface {
	Flows([]spec.Service) (map[string]map[hashmode.Bucket]spec.FlowCount, error)
	// NewFlows reads how many flows have begun, ever or since the bucket came. Services without
	// such a counter are left out.
	NewFlows([]spec.Service) (map[string]map[hashmode.Bucket]uint64, error)
}

// MachineLoad is the load of this machine. A bucket's load is the number of flows that it had in
// the last round: those that are open, and those that ended meanwhile. So long connections and
// short ones count alike.
type MachineLoad struct {
	kernel Kernel
	queue  runQueue

	mu    sync.Mutex
	last  count
	loads map[string]map[hashmode.Bucket]float64 // by the last count; nil if that was the first
}

// NewMachineLoad returns the load of the machine with this kernel.
func NewMachineLoad(kernel Kernel) *MachineLoad { return &MachineLoad{kernel: kernel} }

// RunQueue is the length of the machine's run queue per processor.
func (l *MachineLoad) RunQueue(now time.Time) float64 { return l.queue.look(now) }

// count is what was counted at one time, by service.
type count struct {
	at       time.Time
	services map[string]serviceFlows
}

// serviceFlows are one service's flows by bucket.
type serviceFlows struct {
	hash hashmode.Spec
	open map[hashmode.Bucket]int
	// begun is how many have ever begun; nil if the kernel does not count them.
	begun map[hashmode.Bucket]uint64
}

// Buckets returns the load of the services' buckets, and leaves out idle buckets. A leader that asks again within half
// a round gets the same answer, because a shorter time says nothing.
func (l *MachineLoad) Buckets(services []spec.Service) (map[string]map[hashmode.Bucket]float64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last.at.IsZero() || time.Since(l.last.at) >= protocol.LoadRound/2 {
		if err := l.count(services); err != nil {
			return nil, err
		}
	}
	if l.loads == nil {
		return nil, errFirstLook
	}
	return l.loads, nil
}

// count counts the flows anew. The caller holds the lock.
func (l *MachineLoad) count(services []spec.Service) error {
	now, err := l.read(services)
	if err != nil {
		return err
	}
	before, elapsed := l.last, now.at.Sub(l.last.at)
	l.last, l.loads = now, map[string]map[hashmode.Bucket]float64{}
	first := false
	for service, flows := range now.services {
		was, known := before.services[service]
		if flows.begun != nil && (!known || was.begun == nil || was.hash != flows.hash) {
			first = true
			continue
		}
		l.loads[service] = flowsHad(was, flows, elapsed)
		flows.begun = withMissing(flows.begun, was.begun)
		now.services[service] = flows
	}
	if first {
		l.loads = nil
	}
	return nil
}

// read asks the kernel.
func (l *MachineLoad) read(services []spec.Service) (count, error) {
	now := count{at: time.Now(), services: map[string]serviceFlows{}}
	begun, err := l.kernel.NewFlows(services)
	if err != nil {
		return count{}, fmt.Errorf("count new flows: %w", err)
	}
	open, err := l.kernel.Flows(services)
	if err != nil {
		return count{}, fmt.Errorf("count flows: %w", err)
	}
	for _, s := range services {
		flows := serviceFlows{hash: s.Hash, open: map[hashmode.Bucket]int{}, begun: begun[s.Name]}
		for b, n := range open[s.Name] {
			if sum := n.Active + n.Closing + n.Other; sum > 0 {
				flows.open[b] = sum
			}
		}
		now.services[s.Name] = flows
	}
	return now, nil
}

// flowsHad is how many flows each bucket had in a round, from two counts and the time between
// them. The flows that ended were open before or began since; their number is scaled to a round.
func flowsHad(before, now serviceFlows, elapsed time.Duration) map[hashmode.Bucket]float64 {
	had := map[hashmode.Bucket]float64{}
	for b, n := range now.open {
		had[b] = float64(n)
	}
	if now.begun == nil || elapsed <= 0 {
		return had
	}
	rounds := elapsed.Seconds() / protocol.LoadRound.Seconds()
	addEnded := func(b hashmode.Bucket) {
		ended := float64(before.open[b]) + begunSince(before.begun[b], now.begun[b]) - float64(now.open[b])
		if ended > 0 {
			had[b] = float64(now.open[b]) + ended/rounds
		}
	}
	for b := range before.open {
		addEnded(b)
	}
	for b := range now.begun {
		addEnded(b)
	}
	return had
}

// begunSince is what a counter has counted since it was read last. A counter that has shrunk
// has started anew.
func begunSince(was, is uint64) float64 {
	if is < was {
		was = 0
	}
	return float64(is - was)
}

// withMissing adds to the present counters the earlier ones that are missing. A counter is missing while the rules
// change, or because its bucket is gone. If it were forgotten, all that it has ever counted would look new when it is
// read again.
func withMissing(now, before map[hashmode.Bucket]uint64) map[hashmode.Bucket]uint64 {
	if now == nil {
		return nil
	}
	all := maps.Clone(before)
	if all == nil {
		return now
	}
	maps.Copy(all, now)
	return all
}
