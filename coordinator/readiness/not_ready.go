package readiness

import (
	"cmp"
	"maps"
	"time"

	"earshot/coordinator/health"
	"earshot/coordinator/internal/absence"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// flowsLostAfter is how long a service without a grace must be unreachable before its flows are lost.
// A link goes down for a second or so when its settings change, or when a switch looks for loops. That costs
// no TCP connection anything.
const flowsLostAfter = 2 * time.Second

// unchecked is why a server is not ready before its first check has passed.
const unchecked = "its check has not passed yet"

// NotReady says, by service, why this node cannot serve it. fallback has those of these services
// that the node can still answer for if no node serves them: true if it passes the check for that
// case.
//
// A check that has no result yet changes nothing if the kernel is answering clients: a node whose
// agent restarts keeps its buckets. Otherwise the check has to pass first.
func (n *Node) NotReady() (reasons map[string]string, fallback map[string]bool) {
	reasons, fallback = n.unfit()
	n.mu.Lock()
	defer n.mu.Unlock()
	for service, why := range n.handshakes { // last: any other reason is nearer to the cause
		reasons[service] = cmp.Or(reasons[service], why)
	}
	return reasons, fallback
}

// unfit is NotReady without the watch over handshakes.
func (n *Node) unfit() (reasons map[string]string, fallback map[string]bool) {
	// They are read before the fields: a reload calls SetAnswering, and then replaces the checks.
	st, verdicts, fallbacks, barred := n.verdicts()
	n.mu.Lock()
	reasons, keeps, leaving := maps.Clone(n.unreachable), !n.started || n.answering, n.leaving
	noRoute, roleFailed := n.noRoute, n.roleFailed
	n.mu.Unlock()
	if reasons == nil {
		reasons = map[string]string{}
	}
	for service, why := range noRoute {
		reasons[service] = cmp.Or(reasons[service], why)
	}
	maps.Copy(reasons, roleFailed)
	maps.Copy(reasons, barred)
	if n.cfg.Health == nil && len(verdicts) == 0 && leaving == "" {
		return reasons, nil
	}
	fallback = map[string]bool{}
	for service, v := range verdicts {
		why, fails := v.Reason, v.State == health.Failing
		if v.State == health.Unknown {
			self := st.Nodes[n.cfg.Node]
			why, fails = self.NotReady[service]
			switch {
			case reasons[service] != "":
			case why == cluster.AwaitsCheck, absence.Planned(why): // the wait for the first result is no failure
				reasons[service] = why
				if passes, known := self.FallbackReady[service]; known {
					fallback[service] = passes
				}
			case !keeps:
				why, fails = unchecked, true
			}
		}
		if _, known := reasons[service]; fails && !known {
			reasons[service], fallback[service] = why, standsIn(st, service, v, fallbacks)
		}
	}
	if leaving != "" {
		markLeaving(st, leaving, reasons, fallback)
	}
	return reasons, fallback
}

// standsIn reports whether a node whose check fails is among the first to serve while all fail. A fallback check
// decides that. Without one, a server that is alive comes before a dead one, unless clients are to be refused.
func standsIn(st *cluster.State, service string, v health.Verdict, fallbacks map[string]health.Verdict) bool {
	if lighter, has := fallbacks[service]; has {
		return lighter.State == health.Passing
	}
	return v.Alive && st.Services[service].Fallback != cluster.FallbackRefuse
}

// markLeaving gives all services the reason of a planned absence. The kernel of a stopped agent still serves, so that
// node stays a fallback: if all agents stop, none may refuse clients.
func markLeaving(st *cluster.State, leaving string, reasons map[string]string, fallback map[string]bool) {
	for service := range st.Services {
		switch why := reasons[service]; {
		case why == cluster.NotInNodes:
			continue
		case leaving == protocol.Shutdown:
			delete(fallback, service)
		case why == "":
			fallback[service] = true
		}
		reasons[service] = leaving
	}
}

// verdicts are those of the file's checks and of the cluster's, under one state. barred says why the node
// cannot serve services whatever a check says.
func (n *Node) verdicts() (st *cluster.State, verdicts, fallbacks map[string]health.Verdict, barred map[string]string) {
	n.stored.mu.Lock()
	defer n.stored.mu.Unlock()
	if st = n.cfg.Store.State(); !n.cfg.Witness {
		n.stored.follow(st)
	}
	verdicts, fallbacks = n.stored.verdicts(st), n.stored.fallbacks.Verdicts()
	if n.cfg.Health != nil {
		maps.Copy(verdicts, n.cfg.Health.Verdicts())
	}
	if n.cfg.Fallback != nil {
		maps.Copy(fallbacks, n.cfg.Fallback.Verdicts())
	}
	return st, verdicts, fallbacks, n.stored.barred
}

// SetAnswering says whether the kernel was answering clients when this process, or its newest
// health checks, began.
func (n *Node) SetAnswering(answering bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.started, n.answering = true, answering
}

// SetUnreachable takes in which services this node's interfaces or rules cannot serve, and why.
func (n *Node) SetUnreachable(reasons map[string]string) {
	n.setNetwork(func() { n.linkDown = reasons })
}

// SetSegment takes in the verdicts of the segment test, as reasons by service. No client reaches a
// node that is cut off. One without a default route, or that only some nodes cannot relay to, keeps its flows.
func (n *Node) SetSegment(cutOff, noRoute map[string]string) {
	n.setNetwork(func() { n.cutOff, n.noRoute = cutOff, noRoute })
}

// SetHandshakes takes in the services whose handshakes fail here and complete on other nodes. Their flows drain.
func (n *Node) SetHandshakes(reasons map[string]string) {
	n.setNetwork(func() { n.handshakes = reasons })
}

// cannotStart is why a node is not ready after its hook could not make it active.
const cannotStart = "its hook on_role failed to make it active"

// SetRoleFailed takes in whether the node waits because of that (rule R5).
func (n *Node) SetRoleFailed(service string, failed bool) {
	n.mu.Lock()
	next := merged(n.roleFailed, map[string]string{service: cannotStart})
	if !failed {
		delete(next, service)
	}
	n.roleFailed = next
	n.mu.Unlock()
	n.changed(time.Now())
}

// LinkDown reports that SetUnreachable has named the service.
func (n *Node) LinkDown(service string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.linkDown[service] != ""
}

// cutOffFor is how long a node has been cut off at least when the segment test finds it.
const cutOffFor = 1500 * time.Millisecond

// merged has the reasons of all maps, and those of the last where several have one.
func merged(each ...map[string]string) map[string]string {
	all := map[string]string{}
	for _, reasons := range each {
		maps.Copy(all, reasons)
	}
	return all
}

// setNetwork changes the facts about the network under the lock, and tells of what is new.
func (n *Node) setNetwork(change func()) {
	now := time.Now()
	n.mu.Lock()
	before := merged(n.handshakes, n.noRoute, n.unreachable)
	change()
	n.unreachable = merged(n.cutOff, n.linkDown)
	since := map[string]time.Time{}
	for service := range n.unreachable {
		switch began, known := n.since[service]; {
		case known:
			since[service] = began
		case n.cutOff[service] != "":
			since[service] = now.Add(-cutOffFor)
		default:
			since[service] = now
		}
	}
	n.since = since
	reasons := merged(n.handshakes, n.noRoute, n.unreachable)
	n.mu.Unlock()
	if maps.Equal(before, reasons) {
		return
	}
	for service := range n.cfg.Store.State().Services {
		switch was, is := before[service], reasons[service]; {
		case is != "" && is != was:
			n.cfg.Log.Warn("cannot serve", "service", service, "reason", is)
		case is == "" && was != "":
			n.cfg.Log.Info("can serve again", "service", service)
		}
	}
	n.changed(now)
}

// changed has the leader told at once. If that was done a moment ago, the next renewal tells it.
func (n *Node) changed(now time.Time) {
	n.mu.Lock()
	soon := now.Sub(n.told) < n.cfg.Pace
	if !soon {
		n.told = now
	}
	n.mu.Unlock()
	if !soon {
		n.cfg.Lease.RenewNow()
	}
}

// Unreachable reports that no packet of the service's clients can reach this node.
func (n *Node) Unreachable(service string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.unreachable[service] != ""
}

// UnreachableSince is when that began, or zero.
func (n *Node) UnreachableSince(service string) time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.since[service]
}

// FlowsLost reports that the node's flows of the service are lost: none of their packets has
// reached it for some time, or will reach it any more.
func (n *Node) FlowsLost(service string) bool {
	grace := n.cfg.Store.State().Services[service].Grace
	n.mu.Lock()
	defer n.mu.Unlock()
	limit := max(grace, flowsLostAfter)
	if n.cutOff[service] != "" { // the segment test notices a repair late
		limit = grace + flowsLostAfter
	}
	began, unreachable := n.since[service]
	return n.flowsLost || unreachable && time.Since(began) >= limit
}

// GiveUpFlows says that all flows of this node are lost.
func (n *Node) GiveUpFlows() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.flowsLost = true
}

// Retire says that this node serves nothing from now on, because its machine shuts down.
func (n *Node) Retire() { n.leave(protocol.Shutdown) }

// Stop says that this node is to get no new flows, because its agent is stopped.
func (n *Node) Stop() { n.leave(absence.Stopped) }

func (n *Node) leave(why string) {
	n.mu.Lock()
	n.leaving = why
	n.mu.Unlock()
	n.cfg.Lease.RenewNow()
}
