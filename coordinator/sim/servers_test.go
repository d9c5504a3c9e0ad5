package sim

import (
	"context"
	"time"

	"earshot/coordinator"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness/health"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// servers are the programs behind the services, and what they get. The lock of traffic guards them.
type servers struct {
	// define changes the services of all nodes, and gives them health checks. Nil: neither.
	define func(*cluster.Definition)
	// sessions: each connection opens data connections while it lasts, as FTP does.
	sessions bool

	all       map[*node]*server
	datagrams map[int]delivery // by serial
	data      int              // data connections that reached the node of their session
}

// server is one node's.
type server struct {
	closed  bool // no socket is bound
	failing bool // its check fails
	alive   bool // the check finds it alive all the same
	// closedUntil and failedUntil are when these states last ended.
	closedUntil, failedUntil time.Time
	changed                  chan struct{}
	// rests: after a slow list of its flows, the agent makes no other one before this time.
	rests time.Time
}

// delivery says which node's kernel accepted a packet.
type delivery struct {
	node *node
	at   time.Time
}

func (s *servers) of(n *node) *server {
	if s.all == nil {
		s.all, s.datagrams = map[*node]*server{}, map[int]delivery{}
	}
	if s.all[n] == nil {
		s.all[n] = &server{changed: make(chan struct{}, 1)}
	}
	return s.all[n]
}

// configure completes the config of a node's agent.
func (tm *trafficModel) configure(n *node, cfg *coordinator.Config) {
	if tm.servers.define == nil {
		return
	}
	for _, all := range [][]cluster.Definition{cfg.Services, cfg.Initial} {
		for i := range all {
			tm.servers.define(&all[i])
		}
	}
	cfg.Health = serverCheck{tm, n}
}

// setServer changes the state of a node's server. Its check has the result at once.
func (tm *trafficModel) setServer(n *node, closed, failing bool) {
	tm.mu.Lock()
	defer tm.mu.Unlock()
	s := tm.servers.of(n)
	if s.closed {
		s.closedUntil = time.Now()
	}
	if s.failing {
		s.failedUntil = time.Now()
	}
	s.closed, s.failing = closed, failing
	tm.sim.log.note(n, "server: closed %v, failing %v", closed, failing)
	protocol.Signal(s.changed)
}

// withChecks gives the services the keys that go by their servers' checks and flows.
func withChecks(d *cluster.Definition) {
	if d.OnFail = cluster.OnFailMoveUDP; d.Name == "web" {
		whenIdle(d)
	}
}

// serverFails is a server that ends or hangs.
func serverFails(sim *simCluster, n *node, _ time.Duration) func() {
	sim.traffic.setServer(n, sim.faultRandom.chance(0.5), true)
	return func() { sim.traffic.setServer(n, false, false) }
}

// deliver gives a packet to a node's server. It checks that no other server got the same datagram (rule
// P31), and that a data connection reaches the server of its session (rule P32). The caller holds the lock.
func (tm *trafficModel) deliver(n *node, p packet) {
	tm.servers.of(n)
	switch {
	case p.serial > 0:
		if first, twice := tm.servers.datagrams[p.serial]; twice {
			tm.sim.checker.fail("P31: %s and %s both got datagram %d of %v", first.node.name, n.name, p.serial, p.flow)
		}
		tm.servers.datagrams[p.serial] = delivery{n, time.Now()}
	case p.control != spec.Flow{}:
		tm.deliverData(n, p)
	case p.tcp() && tm.servers.sessions:
		for _, after := range []time.Duration{time.Millisecond, tm.random.upTo(50 * time.Millisecond), tm.random.upTo(p.life)} {
			data := tm.syn(p.service, p.bucket)
			data.control, data.life = p.flow, 20*time.Millisecond
			time.AfterFunc(after, func() { tm.send(data, nil) })
		}
	}
}

func (tm *trafficModel) deliverData(n *node, p packet) {
	for i, t := range tm.tables {
		switch other := tm.sim.machine(i); {
		case !t.flows[p.control].alive(time.Now()):
		case other == n:
			tm.servers.data++
		default:
			tm.sim.checker.fail("P32: %s gets a data connection in %s/%d, and %s has the session", n.name, p.service, p.bucket, other.name)
		}
	}
}

// serverCheck is the health check of a node's server.
type serverCheck struct {
	traffic *trafficModel
	node    *node
}

func (c serverCheck) server() server {
	c.traffic.mu.Lock()
	defer c.traffic.mu.Unlock()
	return *c.traffic.servers.of(c.node)
}

func (c serverCheck) Run(ctx context.Context, changed func()) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.server().changed:
			changed()
		}
	}
}

func (c serverCheck) Verdicts() map[string]health.Verdict {
	v := health.Verdict{State: health.Passing}
	if s := c.server(); s.failing {
		v = health.Verdict{State: health.Failing, Reason: "no answer", Alive: s.alive}
	}
	return map[string]health.Verdict{"web": v, "dns": v, "db": c.node.sim.writers.verdict(c.node, v)}
}

func (serverCheck) Measure() map[string]health.Measured { return nil }
