package sim

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"earshot/coordinator"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// With setting.one, the service db has one active node, beside the two of equal peers.

// dbBucket is its bucket in a mask.
const dbBucket = 1 << (webBuckets + dnsBuckets)

// roleBuckets are that one, and the bucket of its second address.
const roleBuckets = dbBucket | dbBucket<<1

func oneActive(like cluster.Definition) cluster.Definition {
	like.Name, like.Address, like.Active = "db", netip.MustParsePrefix("192.0.2.22/24"), cluster.ActiveOne
	like.Grace = 0
	return like.Settled()
}

// writerChecker checks invariant I8, and rules O1, R1 and R4. Clients connect to each kernel whenever it accepts them, and
// keep their connections until these are reset.
type writerChecker struct {
	mu    sync.Mutex
	nodes [mostNodes]writerState
	turns int // how often another node has begun to serve
	last  *node
	hooks int // runs that have ended
}

// writerState is what the writerChecker knows of one node.
type writerState struct {
	connected     bool     // it has connections
	openedBy      uint64   // the map by which it has accepted the first of them
	stale         bool     // and another node has served since one of them was opened
	staleBy       servedBy // that node
	holds         bool     // the address
	started       bool     // on_role has begun to start its server, and has not stopped it
	agent         *process // the newest
	hook          *process // whose run is under way
	told          string   // by the last run of the newest agent
	delays        bool     // its server is slow in that run, or has refused to stop
	stops, resets int
	serverBehavior
}

// servedBy says how another node has last served.
type servedBy struct {
	at                time.Time
	claim, byOldState bool
}

// isUnlogged reports that it was a claim which no log takes in: the claimant had missed a change, or fence has ended
// the claim.
func (s servedBy) isUnlogged(sim *simCluster) bool {
	return s.byOldState || s.claim && sim.views.fencedAround(s.at, sim.timing.Lease)
}

// serve notes that a kernel accepts the clients of db. The caller holds the checker's lock.
func (ws *writerChecker) serve(n *node, kernels []opening) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	sim := n.sim
	if sim.excusedIf(n.original != nil && sim.cloneJustConnected(), cloneConnected) {
		return
	}
	split := sim.maySplit(dbBucket, sim.healsIn)
	byOldState := kernels[n.i].claims && sim.views.hasMissed(n, dbBucket, sim.nextBeacon())
	switch me := &ws.nodes[n.i]; {
	case me.stale && split:
		sim.excuse(splitWriters)
		me.stale = false
	case me.stale && sim.followsFromOverlap(dbBucket, n):
		me.stale = false
	case me.stale && byOldState && ws.last != n && sim.excusesOverlap(n, ws.last, dbBucket): // on guard it opens no bucket
		me.stale = false
	case me.stale && sim.excusedIf(me.staleBy.isUnlogged(sim), connectionsAfterOldState):
		me.stale = false
	case me.stale:
		sim.checker.violate("I8: %s serves a connection of db again, and another node has served meanwhile", n.name)
	}
	for i, k := range kernels {
		servesToo := k.offered()&dbBucket != 0 && time.Now().Before(k.until)
		switch {
		case i == n.i || !ws.nodes[i].connected:
		case servesToo && split:
			sim.excuse(splitWriters)
		case servesToo && sim.followsFromOverlap(dbBucket, n, sim.machine(i)):
		default:
			ws.nodes[i].stale = true
			ws.nodes[i].staleBy = servedBy{time.Now(), kernels[n.i].claims, byOldState}
		}
	}
	if !ws.nodes[n.i].connected {
		ws.nodes[n.i].openedBy = kernels[n.i].index
	}
	if ws.nodes[n.i].connected = true; ws.last != n {
		ws.turns, ws.last = ws.turns+1, n
	}
}

func (ws *writerChecker) change(n *node, do func(*writerState)) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	do(&ws.nodes[n.i])
}

// reboot ends a node's server. If faults overlap, the next agent may run already, and that one's stays.
func (ws *writerChecker) reboot(n *node) {
	var runs bool
	ws.change(n, func(w *writerState) {
		runs = w.agent != nil && w.agent.alive()
		w.connected, w.stale, w.holds, w.started = false, false, false, w.started && runs
	})
	n.sim.database.change(n, func(s *dbServer) { s.off = !runs })
}

// follow takes in a kernel's new rules.
func (ws *writerChecker) follow(n *node, rs spec.Ruleset) {
	holds := slices.ContainsFunc(rs.Services, func(s spec.Service) bool { return s.Single && !s.Absent })
	ws.change(n, func(w *writerState) { w.holds = holds })
}

func (k kernelPort) ResetFlows(_ []spec.Service, buckets map[string]hashmode.Set) (map[string]int, error) {
	ended := map[string]int{}
	for service, some := range buckets {
		n, err := k.resetFlows(service, some)
		if err != nil {
			return ended, err
		}
		ended[service] = n
	}
	return ended, nil
}

// resetFlows knows only the connections of db. It takes as long as a large table may.
func (k kernelPort) resetFlows(service string, buckets hashmode.Set) (int, error) {
	n := k.node()
	if tm := n.sim.traffic; service != "db" && service != "db6" {
		if !k.pass() {
			return 0, errGone
		}
		tm.mu.Lock()
		defer tm.mu.Unlock()
		tm.judgeClosed(n, service, buckets)
		return 0, nil
	}
	if !k.pass() || !k.sleep(n.sim.random.around(5*time.Millisecond)) || !k.pass() {
		return 0, errGone
	}
	if service == "db6" {
		return 0, nil
	}
	open := n.sim.checker.mask(n.i)&dbBucket != 0
	var before writerState
	n.sim.writers.change(n, func(w *writerState) {
		before = *w
		w.connected, w.stale, w.resets = open, false, w.resets+1
	})
	if before.connected {
		n.sim.judgeRoleCut(n, k.store.State(), before.openedBy)
	}
	return 0, nil
}

// roleHook is on_role. It mostly takes a moment.
type roleHook struct{ *process }

func (roleHook) HasRole() bool { return true }

func (roleHook) Limit(string) time.Duration { return 2 * time.Second }

func (h roleHook) Role(_ context.Context, _ string, active bool) bool {
	if !h.pass() {
		return false
	}
	n, sim := h.node, h.node.sim
	if sim.lan.isApart(n.i) || sim.excusedIf(n.original != nil && sim.cloneJustConnected(), cloneConnected) {
		return true
	}
	role := map[bool]string{true: "active", false: "standby"}[active]
	sim.log.note(n, "on_role %s", role)
	if why := sim.writers.begin(h.process, active); why != "" {
		sim.checker.fail("%s", why)
	}
	var behavior serverBehavior
	sim.writers.change(n, func(me *writerState) { behavior, me.delays = me.serverBehavior, me.slow > 0 })
	if !h.sleep(behavior.slow + sim.random.upTo(sim.timing.Lease/10)) { // it ends with the agent
		return false
	}
	failover := h.store.State().Nodes[n.name].Cause("db").Row().Fault
	ok := true
	sim.writers.change(n, func(me *writerState) {
		ok = active || !me.stubborn || !me.started
		me.hook, me.started, me.told = nil, active || !ok, role
		me.crashed, me.failed = false, !ok && (me.failed || failover)
		me.delays = !ok
		sim.writers.hooks++
	})
	return ok
}

// begin notes the start of a run, and says which rule it breaks. Only a node that was declared dead may still run its server.
func (ws *writerChecker) begin(p *process, active bool) (broken string) {
	n, st := p.node, p.store.State()
	claims := n.kernel.answersAll() && n.sim.claimable(dbBucket)
	staleClaimants := slices.DeleteFunc(slices.Clone(n.sim.all()), func(m *node) bool { return !m.claimsRoleByOldState() })
	deadClaimants := slices.DeleteFunc(n.sim.allBut(n), func(other *node) bool { return !other.diedInClaim() })
	ws.mu.Lock()
	defer ws.mu.Unlock()
	me := &ws.nodes[n.i]
	if me.hook == p {
		return fmt.Sprintf("R1: %s runs on_role twice at a time", n.name)
	}
	if me.hook = p; !active {
		me.stops++
		return ""
	}
	me.started = true
	for _, other := range n.sim.all() {
		switch o := ws.nodes[other.i]; {
		case other == n || !o.started && !o.holds:
		case declaredDead(st, other, other.servedDB.Load()), claims, slices.Contains(deadClaimants, other):
			n.sim.excuse(deadRole)
		case slices.Contains(staleClaimants, n), slices.Contains(staleClaimants, other):
			n.sim.excuse(missedChange)
		case n.sim.followsFromOverlap(dbBucket, n, other):
		case o.failed && !o.holds:
			n.sim.excuse(failedStop)
		case n.sim.maySplit(dbBucket, n.sim.healsIn):
			n.sim.excuse(splitRole)
		default:
			return fmt.Sprintf("R4: %s starts its server, and %s has not stopped: %+v", n.name, other.name, o)
		}
	}
	return ""
}

// diedInClaim reports that the node's agent has ended or is stopped during a claim, and that its lease is over. No log
// has that claim, so no leader declares the node dead first.
func (n *node) diedInClaim() bool {
	p := n.running()
	return n.kernel.answersAll() && (p == nil || p.stopped()) && n.sim.checker.leaseLeft(n.i) == 0
}

// unsettled says what is not as it must be at rest.
func (ws *writerChecker) unsettled(sim *simCluster, st *cluster.State) string {
	if !sim.one {
		return ""
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, n := range sim.all() {
		me, active := ws.nodes[n.i], st.Services["db"].Map.At(0).Owner == n.name
		if open := sim.roles() && st.Services["db6"].Map.At(0).Owner == n.name; sim.roles() && (open != active || me.crashed) {
			return fmt.Sprintf("db6 is on %s: %v, and %+v", n.name, open, me)
		}
		if !n.witness && (me.holds != active || me.connected != active || me.started != active || me.told == "") {
			return fmt.Sprintf("db is active on %s: %v, but %+v", n.name, active, me)
		}
	}
	return ""
}

// activeFaults adds faults that move db. A firewall moves nothing, because no standby can show that it does better.
func (sim *simCluster) activeFaults(all []fault) []fault {
	all = slices.DeleteFunc(all, func(f fault) bool { return f.name == "mode changes" || strings.HasPrefix(f.name, "firewall") })
	if sim.manager != "" {
		return append(all, databaseFaults()...)
	}
	moves := func(sim *simCluster, n *node, _ time.Duration) func() {
		if leader := sim.leader(); leader != nil {
			sim.operator.propose(leader, cluster.Command{Pin: &cluster.Pin{Service: "db", Buckets: "0", Node: n.name}}, nil)
		}
		return func() {}
	}
	fails := func(sim *simCluster, n *node, _ time.Duration) func() {
		sim.traffic.setServer(n, false, true)
		return func() { sim.traffic.setServer(n, false, false) }
	}
	return append(all, slices.Repeat([]fault{{"db moves", bounded(1), moves}, {"check fails", bounded(1), fails}}, 3)...)
}

// configureOne gives an agent the health check and the hook.
func (sim *simCluster) configureOne(p *process, cfg *coordinator.Config) {
	if sim.one && !p.node.witness {
		cfg.Health, cfg.RoleHook = serverCheck{sim.traffic, p.node}, roleHook{p}
		sim.writers.change(p.node, func(me *writerState) { me.agent, me.told = p, "" })
		if sim.manager != "" {
			cfg.Health = &databaseCheck{process: p}
			sim.database.change(p.node, func(s *dbServer) { s.off, sim.database.wasAway[p.node.i] = false, true })
		}
	}
}

// TestOneActiveNodeUnderFaults makes some hundred faults, or as many as -sim.faults says.
func TestOneActiveNodeUnderFaults(t *testing.T) {
	skipIfShort(t)
	wanted, faults, turns, hooks := max(option[int]("faults"), 150), 0, 0, 0
	for seed := max(option[uint64]("seed"), 1); faults < wanted && !t.Failed(); seed++ {
		s := setting{seed: seed, nodes: 3 + int(seed%5/3), lease: 300 * time.Millisecond, one: true, noClients: true, joined: seed%3 == 0}
		if seed%7 == 6 {
			s.nodes, s.quorumLoss = 2, cluster.QuorumLossSurvive
		}
		o := bubble(t, s, func(sim *simCluster) {
			sim.run(3 * time.Minute)
			turns, hooks = turns+sim.writers.turns, hooks+sim.writers.hooks
		})
		o.report(t)
		faults += o.faults
	}
	t.Logf("%d faults, %d changes of the active node, %d runs of on_role", faults, turns, hooks)
	if turns < faults/10 || hooks < turns {
		t.Error("the faults have hardly met the active node")
	}
}

// ResetRedirected finds nothing: the model has no local clients.
func (kernelPort) ResetRedirected([]spec.Service, string, netip.Addr) (int, bool, error) {
	return 0, false, nil
}
