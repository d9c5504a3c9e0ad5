package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"earshot/coordinator"
	"earshot/coordinator/api"
	"earshot/coordinator/leader/plan"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore"
	"earshot/raftstore/cluster"
)

// node is one machine.
type node struct {
	sim    *simCluster
	i      int
	name   string
	addr   string
	kernel *kernel
	disk   *disk
	limits *drainLimits
	stalls stalls
	facts  machineFacts
	slow   float64 // the part of its time that its clock loses
	// original is set for a clone.
	original *node
	// witness: it votes and never answers.
	witness   bool
	shutsDown atomic.Bool   // its machine does
	wasLast   atomic.Bool   // no other node served when that began
	servedDB  atomic.Uint64 // the last map by which it has
	// maybeForgotten: a forget has timed out, and may still be committed.
	maybeForgotten atomic.Bool
	// wiped: its disk was emptied, and it has got no lease since.
	wiped atomic.Bool
	// listsItself: its config names no other node.
	listsItself atomic.Bool
	// leaderless is when its agent last knew of no leader, or the leader could not commit.
	leaderless atomic.Int64
	// proposing is since when its agent waits for a commit; 0 if it does not.
	proposing atomic.Int64
	// formerStart is when the agent before the newest one started.
	formerStart atomic.Int64

	mu         sync.Mutex
	proc       *process
	clockError time.Duration // of its wall clock
	down       bool          // it does not run, and must not be started
}

func newNode(sim *simCluster, i int) *node {
	n := &node{
		sim: sim, i: i, name: fmt.Sprintf("n%d", i+1), addr: fmt.Sprintf("10.0.0.%d:7440", i+1),
		disk: newDisk(sim), limits: newDrainLimits(), slow: sim.random.float() * 0.01,
	}
	n.kernel = &kernel{node: n}
	return n
}

// slowness is how much longer than d the node's clock takes for d.
func (n *node) slowness(d time.Duration) time.Duration { return time.Duration(float64(d) * n.slow) }

// running is the node's process, or nil.
func (n *node) running() *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.proc == nil || !n.proc.alive() {
		return nil
	}
	return n.proc
}

// services are those of every node's config.
func services(sim *simCluster) []cluster.Definition {
	mode := "multicast"
	if sim.unicast {
		mode = cluster.MACModeUnicast
	}
	one := func(name, address string, buckets int) cluster.Definition {
		return cluster.Definition{
			Name: name, Address: netip.MustParsePrefix(address), Interface: "eth1", Hash: hashmode.SourceIP,
			Buckets: buckets, MAC: "01:00:5e:00:02:14", MACMode: mode, Drain: sim.drain, Grace: sim.grace,
			OnFail: "drain", QuorumLoss: sim.quorumLoss, UDPRepeat: name == "dns" && sim.seed%4 == 1,
		}
	}
	if sim.commanded {
		return []cluster.Definition{firstService(sim)}
	}
	all := []cluster.Definition{one("web", "192.0.2.20/24", webBuckets), one("dns", "192.0.2.21/24", dnsBuckets)}
	if sim.one {
		if all = append(all, oneActive(all[0])); sim.fencedDB {
			all[2].QuorumLoss = cluster.QuorumLossFence
		}
	}
	if sim.lastNode {
		all[0].QuorumLoss, all[1].QuorumLoss = cluster.QuorumLossLastNode, cluster.QuorumLossLastNode
	}
	if sim.asInit {
		giveInitsKeys(all)
	}
	if sim.manager != "" {
		all[2].RoleBy, all[2].Grace = cluster.RoleByDatabase, sim.roleGrace()
	}
	if sim.roles() {
		all = append(all[:2], withRole(sim, all[2])...)
	}
	for i, d := range all {
		if d.RoleBy != "" && d.Grace == 0 { // the bounds go by roleGrace, and not by the key's default
			all[i].Grace = cluster.NoGrace
		}
	}
	return all
}

// giveInitsKeys gives web, dns and db the keys that earshot init and service add write for such servers.
func giveInitsKeys(all []cluster.Definition) {
	for i := range all {
		d := &all[i]
		switch d.Name {
		case "web":
			d.Ports = []string{"tcp/80"}
			d.OnFail = cluster.OnFailMoveUDP
		case "dns":
			d.Ports = []string{"tcp/80", "udp/80"} // the models know one port
			d.OnFail = cluster.OnFailMoveUDP
			d.UDPRepeat, d.UDPTimeout = true, 2*time.Second
		case "db":
			d.RoleBy = cluster.RoleByEarshot
			d.Ports = []string{"tcp/80-81"} // for a single port, the agent would look at this machine's sockets
		}
	}
}

func (n *node) peers() []string {
	if n.listsItself.Load() {
		return []string{n.addr}
	}
	return n.sim.peers()
}

// start starts the agent, unless it runs.
func (n *node) start() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.down = false
	if n.proc != nil && n.proc.alive() || n.sim.over() {
		return
	}
	sim := n.sim
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{node: n, started: time.Now(), cancel: cancel, gone: make(chan struct{}), ended: make(chan struct{}), control: make(chan net.Conn)}
	p.disk = &diskPort{process: p, disk: n.disk}
	var err error
	p.store, err = raftstore.Assemble(raftstore.Options{
		Name: n.name, Listen: n.addr, Peers: n.peers(), Weight: 1, Witness: n.witness, Lease: sim.timing.Lease,
		Log: slog.New(gatedLog{sim.log.logOf(n, sim.logLevel+4).Handler(), p}),
	}, raftstore.Parts{
		Disk: p.disk, Snapshots: snapshotStore{p.disk}, Network: storeNetwork{p}, ClockError: n.clockError,
	})
	if err != nil {
		sim.checker.fail("start of %s: %v", n.name, err)
		cancel()
		return
	}
	cfg := coordinator.Config{Node: n.name, Version: "sim", Timing: sim.timing, Witness: n.witness}
	cfg.Services, cfg.Initial = n.file()
	cfg.Load = idleLoad{}
	sim.traffic.configure(n, &cfg)
	sim.configureOne(p, &cfg)
	sim.configureFirewall(p, &cfg)
	// Short times, so that every fault meets nodes on probation, and the cluster comes to rest
	// between two faults.
	cfg.Damping = plan.Damping{Probation: sim.timing.Lease / 4, Round: sim.timing.Lease, MovesPerRound: 5}
	if n.wiped.Load() || sim.checker.mask(n.i)&dbBucket == 0 { // the agent cannot know who has served meanwhile (rule O2)
		sim.roleFaults.note(n.name)
	}
	n.kernel.adopt()
	kernel := coordinator.Kernel(kernelPort{p, n.kernel})
	cfg.Wire, cfg.BeaconKey = &wirePort{process: p, news: make(chan struct{}, 1)}, []byte("key")
	p.wire = cfg.Wire.(*wirePort)
	cfg.Segment, cfg.Network, cfg.Handshakes = p.wire, p.wire, p.wire
	// With a long lease, the looks at an empty queue would take most of a run's time.
	if !n.witness && (sim.sendsPackets || sim.lease <= time.Second) {
		cfg.Successor, cfg.KeepSYNs = keptPort{p}, 2000
	}
	if n.witness { // as cmd/earshot has it
		cfg.Services, kernel, cfg.Wire, cfg.Segment, cfg.Network, cfg.Handshakes = nil, nil, nil, nil, nil, nil
	}
	p.agent = coordinator.New(cfg, storePort{p, p.store}, kernel, api.NewPeers(p.store.Client()), sim.log.logOf(n, sim.logLevel))
	if n.proc != nil {
		n.formerStart.Store(n.proc.started.UnixNano())
	}
	n.proc = p
	sim.log.note(n, "started")
	sim.processes.Go(func() { n.supervise(ctx, p) })
}

// idleLoad is no load, instead of the real machine's.
type idleLoad struct{}

func (idleLoad) RunQueue(time.Time) float64 { return 0 }

func (idleLoad) Buckets([]spec.Service) (map[string]map[hashmode.Bucket]float64, error) {
	return nil, nil
}

// supervise runs a process, and starts another when it ends by itself, as
// systemd does.
func (n *node) supervise(ctx context.Context, p *process) {
	err := p.run(ctx)
	p.kill()
	close(p.ended)
	if !n.shouldRestart(p) {
		return
	}
	n.sim.log.note(n, "ended: %v", err)
	if errors.Is(err, raftstore.ErrRolledBack) { // the agent opens its store again
		n.limits.rewind()
		n.start()
		return
	}
	if errors.Is(err, raftstore.ErrCopied) { // its exit code tells systemd to leave it
		return
	}
	if errors.Is(err, raftstore.ErrForgotten) && n.maybeForgotten.Swap(false) {
		n.wipe() // the operator does what the error says
	}
	n.sim.after(time.Second, func() {
		if n.shouldRestart(p) {
			n.start()
		}
	})
}

// shouldRestart reports whether a process has to be started again when it ends.
func (n *node) shouldRestart(p *process) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.proc == p && !n.down
}

// kill ends the agent at once, and keeps it from being started.
func (n *node) kill() {
	n.mu.Lock()
	n.down = true
	p := n.proc
	n.mu.Unlock()
	if p != nil {
		p.kill()
	}
}

// stop ends the agent in order: it asks for a restart lease.
func (n *node) stop() { n.end(3*time.Second, (*coordinator.Coordinator).Leave) }

// halt is systemctl stop.
func (n *node) halt() {
	n.sim.roleFaults.note(n.name)
	n.end(time.Minute, (*coordinator.Coordinator).Stop)
}

// shutDown switches the machine off in order.
func (n *node) shutDown() {
	p := n.running()
	n.wasLast.Store(p != nil && n.isLast(p.store.State(), "web"))
	n.shutsDown.Store(true)
	n.sim.roleFaults.note(n.name)
	n.sim.timers.Go(func() { n.sim.traffic.watchShutdown(n) })
	n.end(time.Minute, (*coordinator.Coordinator).Retire)
	n.shutsDown.Store(false)
	n.kernel.reboot()
}

// end ends the agent in one of these ways.
func (n *node) end(limit time.Duration, prepare func(*coordinator.Coordinator, context.Context)) {
	n.mu.Lock()
	n.down = true
	p := n.proc
	n.mu.Unlock()
	if p == nil || !p.alive() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	defer n.stalls.begin()() // an agent that ends sends no beacon
	prepare(p.agent, ctx)
	p.cancel()
	<-p.ended
}

// wipe empties the disk of a node that does not run.
func (n *node) wipe() {
	n.wiped.Store(true)
	n.load(newContent())
}
