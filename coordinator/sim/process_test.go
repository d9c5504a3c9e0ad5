package sim

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"earshot/coordinator"
	"earshot/raftstore"
	"earshot/raftstore/cluster"
)

// errGone is what a killed process gets.
var errGone = errors.New("process is gone")

// process is one run of a node's agent. All its calls outwards go through pass: a stopped process
// waits there until it goes on, and a killed one has no effect any more. Its goroutines may still
// end by themselves.
type process struct {
	node    *node
	started time.Time
	store   *raftstore.Store
	agent   *coordinator.Coordinator
	disk    *diskPort
	cancel  context.CancelFunc
	gone    chan struct{} // closed when it is killed or has ended
	ended   chan struct{} // closed when no goroutine of it is left
	control chan net.Conn // connections to its control socket

	mu     sync.Mutex
	frozen chan struct{} // closed when the process goes on
	dead   bool
	late   time.Duration                         // the next proposal is delayed for so long
	holder func(cluster.Command) <-chan struct{} // delays a proposal until the channel is closed; nil: no delay
	raft   *raftPort
	wire   *wirePort
	api    handler
}

// pass waits while the process is stopped, and reports whether it lives.
func (p *process) pass() bool { return p.passBy(nil) == nil }

var errLate = errors.New("caller has given up")

// passBy is pass for a caller that gives up.
func (p *process) passBy(giveUp <-chan struct{}) error {
	for {
		p.mu.Lock()
		frozen, dead := p.frozen, p.dead
		p.mu.Unlock()
		switch {
		case dead:
			return errGone
		case frozen == nil:
			return nil
		}
		select {
		case <-frozen:
		case <-p.gone:
		case <-giveUp:
			return errLate
		}
	}
}

// freeze stops the process, and returns what lets it go on.
func (p *process) freeze() (thaw func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.frozen != nil || p.dead {
		return func() {}
	}
	frozen := make(chan struct{})
	p.frozen = frozen
	endStall := p.node.stalls.begin()
	return func() {
		endStall()
		p.mu.Lock()
		defer p.mu.Unlock()
		p.frozen = nil
		close(frozen)
	}
}

// stopped reports whether the process is stopped or gone.
func (p *process) stopped() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.dead || p.frozen != nil
}

// kill ends the process at once: kill -9.
func (p *process) kill() {
	p.mu.Lock()
	if p.dead {
		p.mu.Unlock()
		return
	}
	p.dead = true
	p.mu.Unlock()
	p.node.stalls.add(p.node.sim.checker.leaseLeft(p.node.i))
	p.disk.crash()
	close(p.gone)
	p.cancel()
}

// leads reports whether the process believes to lead.
func (p *process) leads() bool { return p.store.Leadership().Self }

// run does what the main function of cmd/earshot does.
func (p *process) run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		return p.store.Run(ctx, p.agent)
	})
	g.Go(func() error { return p.agent.Run(ctx, controlSocket{p.control, make(chan struct{})}, func() {}) })
	done := make(chan error, 1)
	go func() { done <- g.Wait() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return err
	case <-time.After(5 * time.Second): // cmd/earshot's endTimeout
	}
	p.kill()
	return <-done
}

// holdUp delays one goroutine that is about to propose. The others go on.
func (p *process) holdUp(c cluster.Command) {
	p.mu.Lock()
	late, delay := p.late, p.holder
	p.late = 0
	p.mu.Unlock()
	if late > 0 {
		p.sleep(late)
	}
	if delay == nil {
		return
	}
	if until := delay(c); until != nil {
		select {
		case <-until:
		case <-p.gone:
		}
	}
}

// alive reports whether the process was not killed.
func (p *process) alive() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.dead
}

// sleep waits, and reports whether the process lives then.
func (p *process) sleep(d time.Duration) bool {
	p.node.sim.noteDelay(d)
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-p.gone:
		return false
	}
}

// gatedLog is the log of Raft. Raft logs a step, such as to give up the leadership, before it takes
// it. So a stopped process waits here and does not take the step.
type gatedLog struct {
	slog.Handler
	process *process
}

// Enabled implements slog.Handler; it is asked first.
func (g gatedLog) Enabled(ctx context.Context, at slog.Level) bool {
	g.process.pass()
	return g.Handler.Enabled(ctx, at)
}
