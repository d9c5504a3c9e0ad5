package sim

import (
	"context"
	"time"

	"earshot/coordinator"
	"earshot/coordinator/health"
	"earshot/coordinator/protocol"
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
func (v *traffic) configure(n *node, cfg *coordinator.Config) {
	if v.servers.define == nil {
		return
	}
	for _, all := range [][]cluster.Definition{cfg.Services, cfg.Initial} {
		for i := range all {
			v.servers.define(&all[i])
		}
	}
	cfg.Health = serverCheck{v, n}
}

// setServer changes the state of a node's server. Its check has the result at once.
func (v *traffic) setServer(n *node, closed, failing bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	s := v.servers.of(n)
	if s.closed {
		s.closedUntil = time.Now()
	}
	if s.failing {
		s.failedUntil = time.Now()
	}
	s.closed, s.failing = closed, failing
	v.world.log.note(n, "server: closed %v, failing %v", closed, failing)
	protocol.Signal(s.changed)
}

// withChecks gives the services the keys that go by their servers' checks and flows.
func withChecks(d *cluster.Definition) {
	if d.OnFail = cluster.OnFailMoveUDP; d.Name == "web" {
		whenIdle(d)
	}
}

// serverFails is a server that ends or hangs.
func serverFails(w *world, n *node, _ time.Duration) func() {
	w.traffic.setServer(n, w.faultRandom.chance(0.5), true)
	return func() { w.traffic.setServer(n, false, false) }
}

// deliver gives a packet to a node's server. It checks that no other server got the same datagram (rule
// P31), and that a data connection reaches the server of its session (rule P32). The caller holds the lock.
func (v *traffic) deliver(n *node, p packet) {
	v.servers.of(n)
	switch {
	case p.serial > 0:
		if first, twice := v.servers.datagrams[p.serial]; twice {
			v.world.checker.fail("P31: %s and %s both got datagram %d of %v", first.node.name, n.name, p.serial, p.flow)
		}
		v.servers.datagrams[p.serial] = delivery{n, time.Now()}
	case p.control != spec.Flow{}:
		v.deliverData(n, p)
	case p.tcp() && v.servers.sessions:
		for _, after := range []time.Duration{time.Millisecond, v.random.upTo(50 * time.Millisecond), v.random.upTo(p.life)} {
			data := v.syn(p.service, p.bucket)
			data.control, data.life = p.flow, 20*time.Millisecond
			time.AfterFunc(after, func() { v.send(data, nil) })
		}
	}
}

func (v *traffic) deliverData(n *node, p packet) {
	for i, t := range v.tables {
		switch other := v.world.machine(i); {
		case !t.flows[p.control].alive(time.Now()):
		case other == n:
			v.servers.data++
		case other.limits.met(t.flows[p.control], v.world.drain):
			v.world.excuse(sessionLimit)
		default:
			v.world.checker.fail("P32: %s gets a data connection in %s/%d, and %s has the session", n.name, p.service, p.bucket, other.name)
		}
	}
}

// serverCheck is the health check of a node's server.
type serverCheck struct {
	traffic *traffic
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
	return map[string]health.Verdict{"web": v, "dns": v, "db": c.node.world.writers.verdict(c.node, v)}
}

func (serverCheck) Measure() map[string]health.Measured { return nil }
