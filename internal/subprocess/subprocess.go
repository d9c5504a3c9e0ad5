// Package subprocess runs programs for the agent: health checks and hooks.
//
// The agent has a high priority and must never wait for a disk. So it does not start a
// program itself: it starts a copy of itself, from memory that it has. This helper gives
// up the priority and then becomes the program (ExecHelper).
//
// Be aware:
//   - When a program ends, its whole process group is killed. What must live longer needs
//     a session of its own (setsid, systemd-run).
//   - SIGKILL does not end a process that hangs in the kernel. Run returns without it.
//     Too many of them let no other program start.
package subprocess

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"time"

	"earshot/internal/text/secret"

	"golang.org/x/sys/unix"
)

// Why a program has no result. An exit status is no error.
var (
	errStart   = errors.New("cannot start")
	errTimeout = errors.New("timed out")
	errStuck   = errors.New("was killed and does not end")
	errBusy    = errors.New("too many programs hang")
)

const (
	// killTime is how long a killed process may take to end.
	killTime = time.Second
	// pipeTime is how long a process outside the group may keep the output open.
	pipeTime = 100 * time.Millisecond
	// maxStuck limits the processes that hang in the kernel. Each blocks a thread of the agent.
	maxStuck = 16
)

// Runner starts programs; several at once, if need be. The zero value starts them
// directly, with the priority of the caller. It must not be copied.
type Runner struct {
	helper string // the program that becomes the one to run, or ""
	stuck  atomic.Int32
}

// NewRunner returns a Runner that starts programs through a helper. The main function
// must ask IsHelper first.
func NewRunner() *Runner { return &Runner{helper: self} }

// Command is a program to run.
type Command struct {
	// Args are the program and its arguments.
	Args []string
	// Env has more variables, as "NAME=value".
	Env   []string
	Stdin []byte
	// Timeout is how long the program may run. Zero: until the context ends.
	Timeout time.Duration
	// MaxOutput is how many bytes of the output are kept.
	MaxOutput int
}

// Result is how a program ended.
type Result struct {
	// Exit is the exit status, or -1 if a signal ended the program.
	Exit   int
	Signal syscall.Signal
	// Output has stdout and stderr in the order of writing.
	Output []byte
	// Cut: there was more output than is kept.
	Cut bool
}

// OK reports exit status 0.
func (r Result) OK() bool { return r.Exit == 0 }

func (r Result) String() string {
	if r.Signal != 0 {
		return "killed by signal " + unix.SignalName(r.Signal)
	}
	return fmt.Sprintf("exit status %d", r.Exit)
}

// Run runs the program until it ends, its time is over or the context ends, and then
// kills its process group. It returns at most a second late. The result has the output
// even if there is an error.
func (r *Runner) Run(ctx context.Context, c Command) (Result, error) {
	if len(c.Args) == 0 || c.Args[0] == "" {
		return Result{Exit: -1}, fmt.Errorf("%w: no program is named", errStart)
	}
	name := secret.Program(c.Args[0])
	if r.stuck.Load() >= maxStuck {
		return Result{Exit: -1}, fmt.Errorf("%w: %s is not started", errBusy, name)
	}
	parent := ctx
	if c.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.Timeout)
		defer cancel()
	}
	out := newOutput(c.MaxOutput)
	ended := make(chan outcome, 1)
	go func() { ended <- r.run(ctx, c, out) }()
	o := r.await(ctx, ended)
	result := Result{Exit: o.exit, Signal: o.signal}
	result.Output, result.Cut = out.kept()
	switch {
	case o.err != nil:
		return result, fmt.Errorf("%s: %w", name, o.err)
	case o.killed && parent.Err() != nil:
		return result, fmt.Errorf("%s: %w", name, context.Cause(parent))
	case o.killed:
		return result, fmt.Errorf("%s: %w after %s", name, errTimeout, c.Timeout)
	}
	return result, nil
}

// await waits for the outcome. It gives up on a process that survives its kill.
func (r *Runner) await(ctx context.Context, ended <-chan outcome) outcome {
	select {
	case o := <-ended:
		return o
	case <-ctx.Done():
	}
	select {
	case o := <-ended:
		return o
	case <-time.After(killTime):
	}
	r.stuck.Add(1)
	go func() {
		<-ended
		r.stuck.Add(-1)
	}()
	return failed(errStuck)
}
