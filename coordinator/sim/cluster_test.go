package sim

import (
	"bytes"
	"cmp"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// simCluster is one cluster and all that surrounds it.
type simCluster struct {
	renewals atomic.Int64 // that no heartbeat has carried
	setting
	timing       protocol.Timing
	random       *random // for the models
	faultRandom  *random // for the schedule
	checker      *checker
	counter      coverageCounter
	log          *eventLog
	network      *network
	lan          clientLAN
	ports        portHistory
	handshakes   handshakeModel
	fabric       unicastFabric
	writers      writerChecker
	views        viewTracker
	roleFaults   roleFaults
	database     database
	apart        bool          // the nodes do not hear each other on the clientLAN, and clients hear all
	healsIn      time.Duration // how long two nodes may answer after that LAN has healed, if no beacon is delayed
	operator     *operator
	traffic      *trafficModel
	sendsPackets bool          // packets are sent
	drain        time.Duration // the limit of a drain
	logLevel     slog.Level
	randomFaults bool          // no script makes the faults
	calm         atomic.Bool   // no random fault has begun since the cluster was at rest
	burst        atomic.Bool   // several have, at once
	lossesSeen   atomic.Int32  // by the operator, in the warning history_lost
	olderDisks   atomic.Bool   // two nodes boot from a backup at once
	fencing      atomic.Bool   // see fenceForAWhile
	keepsSize    time.Duration // no node joins amid faults before the run is that old
	hit          atomic.Uint64 // see fault.hits

	machines     []*node
	clone        atomic.Pointer[node] // the last one; it is not among the machines
	warnedBefore []string             // by the status, before a random fault from the past
	backups      []backup
	barred       bool // a script keeps a stale primary running
	first        int  // nodes that form the cluster
	wiped        bool // a disk was emptied since the cluster was at rest
	processes    sync.WaitGroup
	timers       sync.WaitGroup
	faults       int
	active       atomic.Int32 // faults that still last
	clock        atomic.Int64 // the bubble's time, seen from outside
	restedAt     atomic.Int64 // when the cluster was last at rest
	delayed      atomic.Int64 // until when the last long delay of a disk, a kernel or a proposal lasts

	mu    sync.Mutex
	ended chan struct{}

	portOrder sync.Mutex // the checkers get the changes of ports in their order
}

// setting is what a run is to be like.
type setting struct {
	seed      uint64
	nodes     int
	lease     time.Duration
	debug     bool
	until     time.Duration
	noClients bool // no client sends anything
	clients   bool // they do. With neither, the seed decides
	checks    bool // servers fail, and the services have on_fail: move_udp and move_when: idle
	unicast   bool // the mac_mode of all services
	one       bool // there is also a service with one active node
	fencedDB  bool // that one has quorum_loss: fence in any case
	asInit    bool // the services have the keys that init writes, and only dns gets UDP
	// joined: the cluster is made by init and join, so no config has a service of its own.
	joined bool
	// commanded: the cluster begins with one small service, and commands make the others.
	commanded bool
	// quorumLoss is that of all services; empty: fence.
	quorumLoss string
	// lastNode gives web and dns last_node in place of survive.
	lastNode bool
	// grace is that of all services, as a config file has it.
	grace time.Duration
	// dbGrace is that of db with role_by: hook or database; 0: the seed decides.
	dbGrace time.Duration
	// manager makes db a database with role_by: database.
	manager databaseManager
	// schedule is that of random faults; empty: mostlySingle.
	schedule schedule
}

func (sim *simCluster) twoSurvive() bool {
	return len(sim.all()) == 2 && sim.quorumLoss == cluster.QuorumLossSurvive
}

func newSimCluster(s setting) *simCluster {
	s.quorumLoss = cmp.Or(s.quorumLoss, cluster.QuorumLossFence)
	s.grace = cmp.Or(s.grace, cluster.DefaultGrace)
	timing, err := protocol.NewTiming(s.lease, jiffy, 10*time.Second)
	if err != nil {
		panic(err)
	}
	clients := (s.clients || s.seed%4 == 1) && !s.noClients
	if !clients {
		timing.AskNewBuckets = 0 // without packets there is nothing to ask about
	}
	sim := &simCluster{
		setting: s, timing: timing, random: newRandom(s.seed, 1), faultRandom: newRandom(s.seed, 2),
		log: newEventLog(), first: s.nodes, ended: make(chan struct{}), logLevel: slog.LevelInfo,
	}
	if s.debug {
		sim.logLevel = slog.LevelDebug
	}
	sim.healsIn = timing.Renew / 4
	sim.checker = newChecker(sim)
	sim.network = newNetwork(sim)
	sim.fabric = unicastFabric{sim: sim, neighbor: map[string]destination{}}
	sim.operator = newOperator(sim)
	sim.traffic, sim.sendsPackets, sim.drain = &trafficModel{sim: sim, random: newRandom(s.seed, 3)}, clients, 5*time.Second
	if clients { // UDP flows last as long as the drain
		sim.drain = min(sim.drain, 7*sim.timing.Lease)
	}
	sim.database.servers[0].primary = true
	sim.database.recovery = time.Duration(s.seed%4) * 500 * time.Millisecond
	if s.checks {
		sim.traffic.servers.define = withChecks
	}
	for i := range s.nodes {
		sim.add(s.seed%4 == 3 && i == s.nodes-1 && s.nodes > 2) // I2 needs a second node that serves
	}
	sim.lan.survive = sim.twoSurvive()
	return sim
}

// add adds a machine.
func (sim *simCluster) add(witness bool) *node {
	n := newNode(sim, len(sim.machines))
	n.witness = witness
	sim.checker.update(n.i, func(*opening) {})
	sim.mu.Lock()
	sim.machines = append(sim.machines, n)
	sim.mu.Unlock()
	return n
}

// all lists the machines.
func (sim *simCluster) all() []*node {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	return sim.machines
}

// peers are the addresses in every node's config.
func (sim *simCluster) peers() []string {
	var all []string
	for _, n := range sim.all()[:sim.first] {
		all = append(all, n.addr)
	}
	return all
}

// at is the machine that has the address.
func (sim *simCluster) at(addr string) *node {
	for _, n := range sim.onNetwork() {
		if n.addr == addr {
			return n
		}
	}
	return nil
}

// over reports whether the run is ending.
func (sim *simCluster) over() bool {
	select {
	case <-sim.ended:
		return true
	default:
		return false
	}
}

// after does something later, or at the end of the run.
func (sim *simCluster) after(d time.Duration, f func()) {
	sim.timers.Go(func() {
		_ = wait(d, sim.ended)
		f()
	})
}

// deliverLater delivers a message from the buffer of a connection that was given up, as soon as the
// link and the receiver are free.
func (sim *simCluster) deliverLater(from, to *node, f func()) {
	sim.timers.Go(func() {
		giveUp := make(chan struct{})
		timer := time.AfterFunc(5*time.Second, func() { close(giveUp) })
		defer timer.Stop()
		if sim.network.carry(from.i, to.i, giveUp) == nil && !sim.over() {
			f()
		}
	})
}

// leader is the node that leads in the newest term; nil if none does.
func (sim *simCluster) leader() *node {
	var found *node
	term := uint64(0)
	for _, n := range sim.all() {
		p := n.running()
		if p == nil {
			continue
		}
		if l := p.store.Leadership(); l.Self && l.Term > term {
			found, term = n, l.Term
		}
	}
	return found
}

// everything is every bucket.
const everything = 1<<(webBuckets+dnsBuckets) - 1

// startCluster starts the nodes and waits until they answer for all buckets.
func (sim *simCluster) startCluster() bool {
	for _, n := range sim.all() {
		sim.after(sim.faultRandom.upTo(2*time.Second), n.start)
	}
	sim.checker.require(everything)
	if sim.one {
		sim.checker.require(everything | dbBucket)
	}
	if sim.roles() {
		sim.timers.Go(sim.watchHooks)
	}
	if sim.manager != "" {
		sim.timers.Go(sim.runDatabase)
	}
	sim.timers.Go(sim.judgeStatus)
	sim.timers.Go(sim.fabric.run)
	if sim.sendsPackets {
		sim.timers.Go(sim.traffic.run)
	}
	return sim.settle("start", 60*time.Second+30*sim.timing.Lease)
}

// end ends everything. synctest panics if a goroutine is left in the bubble.
func (sim *simCluster) end() {
	sim.checker.setBound("end", 0)
	close(sim.ended)
	for _, n := range sim.onNetwork() {
		n.kill()
	}
	sim.processes.Wait()
	sim.timers.Wait()
	// Calls that nobody waits for end by themselves. They need time, which stands still when the
	// bubble's first goroutine has ended.
	time.Sleep(time.Minute)
}

// settle waits until the cluster is at rest: all nodes live and have the newest state, and each
// bucket has an owner and no former owner.
func (sim *simCluster) settle(after string, limit time.Duration) bool {
	deadline := time.Now().Add(limit)
	for sim.checker.ok() {
		synctest.Wait()
		sim.judgeRecovery()
		sim.followRouteHints()
		why := sim.unsettled()
		if why == "" {
			sim.lan.change(func(lan *clientLAN) { lan.survive = sim.twoSurvive() })
			sim.burst.Store(false)
			sim.database.rest()
			sim.roleFaults.rest()
			sim.restedAt.Store(time.Now().UnixNano())
			return true
		}
		if time.Now().After(deadline) {
			sim.checker.fail("I2: not at rest %v after %s: %s", limit, after, why)
			return false
		}
		time.Sleep(sim.timing.Lease / 2)
		sim.checker.findGaps()
	}
	return false
}

// unsettled says why the cluster is not at rest, or nothing.
func (sim *simCluster) unsettled() string {
	if n := sim.active.Load(); n > 0 {
		return fmt.Sprintf("%d faults last", n)
	}
	leader := sim.leader()
	if leader == nil {
		return "no leader"
	}
	st := leader.running().store.State()
	for _, n := range sim.all() {
		p := n.running()
		switch {
		case p == nil:
			return n.name + " does not run"
		case p.stopped():
			return n.name + " is stopped"
		case n.kernel.answersAll():
			return n.name + " answers for all"
		case st.Nodes[n.name].ServerID != p.store.ServerID():
			return n.name + " is no member"
		case st.Nodes[n.name].Failed:
			return n.name + " is failed"
		case st.Nodes[n.name].RestartLease > 0:
			return n.name + " is restarting"
		case len(st.Nodes[n.name].NotReady) > 0 && strings.Contains(fmt.Sprint(st.Nodes[n.name].NotReady), "handshakes on"):
			return n.name + " waits for a trial"
		case len(st.Nodes[n.name].NotReady) != sim.replicasOn(n):
			return n.name + " cannot serve"
		}
		if p.store.State().Epoch != st.Epoch {
			return n.name + " has an older state"
		}
	}
	if votes := voters(leader.running().store.Servers()); votes < min((len(sim.all())+1)/2*2-1, cluster.MaxVoters) {
		// If a vote is missing, the cluster may not survive the next lost disk.
		return fmt.Sprintf("%d nodes vote", votes)
	}
	if len(st.Services) != len(services(sim)) {
		return "services are not defined"
	}
	if why := unowned(st); why != "" {
		return why
	}
	if ownerless := sim.checker.findGaps(); ownerless != 0 {
		return fmt.Sprintf("nobody opens %016x", ownerless)
	}
	if why := sim.writers.unsettled(sim, st); why != "" {
		return why
	}
	if why := sim.database.unsettled(sim, st); sim.manager != "" && why != "" {
		return why
	}
	if why := sim.operator.findMismatch(st); why != "" {
		sim.checker.fail("I5: %s", why)
	}
	sim.compare(leader.name, st)
	sim.checker.rest(st)
	return ""
}

// replicasOn is how many services a node does not serve at rest.
func (sim *simCluster) replicasOn(n *node) int {
	if sim.manager == "" || n.witness || sim.database.server(n).primary {
		return 0
	}
	return 1
}

func voters(servers []cluster.Server) (n int) {
	for _, s := range servers {
		if s.Voter {
			n++
		}
	}
	return n
}

// compare demands that all nodes have the same state after the same log.
func (sim *simCluster) compare(leader string, st *cluster.State) {
	want, err := st.Encode()
	for _, n := range sim.all() {
		got := n.running().store.State()
		if got.Index != st.Index {
			continue
		}
		have, err2 := got.Encode()
		if err != nil || err2 != nil || !bytes.Equal(want, have) {
			sim.checker.fail("I5: %s and %s have different states of index %d:\n%s\n%s", leader, n.name, st.Index, want, have)
		}
	}
}

// unowned names a bucket without an owner that can serve, or with former owners.
func unowned(st *cluster.State) string {
	for _, name := range st.ServiceNames() {
		for b, slot := range st.Services[name].Map.All() {
			if !st.Nodes[slot.Owner].Serves(name) {
				return fmt.Sprintf("%s/%d is owned by %q, which does not serve", name, b, slot.Owner)
			}
			if len(slot.FormerOwners)+len(slot.Fenced) > 0 {
				return fmt.Sprintf("%s/%d of %s is still draining at %v %v", name, b, slot.Owner, slot.FormerOwners, slot.Fenced)
			}
		}
	}
	return ""
}
