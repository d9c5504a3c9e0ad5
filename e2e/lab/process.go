package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Command describes a process to start in a namespace.
type Command struct {
	Path   string    // the executable; empty: this one, in the Role
	Role   string    // see Program.Roles
	Args   []string  // without argv[0]
	Env    []string  // added to this process's own
	Stdin  io.Reader // nil: /dev/null
	Stdout io.Writer // nil: the log
	Stderr io.Writer // nil: the log
	// Unprivileged makes the process root of a new user namespace, so that it cannot change the
	// network.
	Unprivileged bool
	Log          string // file to which all other output is appended; empty: none
}

// Process is a running child in a namespace. It ends with the namespace.
type Process struct {
	cmd  *exec.Cmd
	log  *os.File
	done chan struct{}
	err  error // from Wait; valid when done is closed
}

func (n *Namespace) Start(c Command) (*Process, error) {
	p := &Process{done: make(chan struct{})}
	if err := p.prepare(n.owner.enter(c)); err != nil {
		return nil, fmt.Errorf("start %s in %s: %w", c.name(), n.Name, err)
	}
	if err := n.onThread(p.cmd.Start); err != nil {
		p.closeLog()
		return nil, fmt.Errorf("start %s in %s: %w", c.name(), n.Name, err)
	}
	if !n.addProcess(p) {
		_ = p.cmd.Process.Kill() // the namespace was closed in the meantime
	}
	go func() {
		p.err = p.cmd.Wait()
		n.removeProcess(p)
		p.closeLog()
		close(p.done)
	}()
	return p, nil
}

func (c Command) name() string {
	if c.Path == "" {
		return c.Role
	}
	return c.Path
}

func (p *Process) prepare(c Command) error {
	path := c.Path
	if path == "" {
		path = "/proc/self/exe"
	}
	p.cmd = exec.Command(path, c.Args...)
	if c.Path == "" {
		p.cmd.Args[0] = rolePrefix + c.Role
	}
	p.cmd.Env = append(environment(), c.Env...)
	// A session of its own, like a service of systemd. Kernels share CPU time among sessions first,
	// and use priorities only within a session.
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: unix.SIGKILL, Setsid: true}
	if c.Unprivileged {
		self := []syscall.SysProcIDMap{{Size: 1}}
		p.cmd.SysProcAttr.Cloneflags = unix.CLONE_NEWUSER
		p.cmd.SysProcAttr.UidMappings, p.cmd.SysProcAttr.GidMappings = self, self
	}
	// Wait must not wait for a grandchild that keeps the pipes open.
	p.cmd.WaitDelay = time.Second
	p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr = c.Stdin, c.Stdout, c.Stderr
	if c.Log == "" {
		return nil
	}
	f, err := os.OpenFile(c.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	p.log = f
	if c.Stdout == nil {
		p.cmd.Stdout = f
	}
	if c.Stderr == nil {
		p.cmd.Stderr = f
	}
	return nil
}

// environment leaves out variables for the agent that the user has set.
func environment() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "EARSHOT_") })
}

func (p *Process) closeLog() {
	if p.log != nil {
		p.log.Close()
	}
}

// Pid is the process id inside the lab.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Prioritize does what the unit's Nice does: an agent has its priority while it starts, and where it may not raise it
// itself. On a machine that does not allow that, the agent is only slower.
func (p *Process) Prioritize() {
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/autogroup", p.Pid()), fmt.Append(nil, agentNice), 0)
	_ = unix.Setpriority(unix.PRIO_PGRP, p.Pid(), agentNice)
}

// Done is closed when the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

func (p *Process) Alive() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Wait waits for the end and returns the exit status, 128+n after signal n.
func (p *Process) Wait(ctx context.Context) (int, error) {
	select {
	case <-p.done:
		if errors.Is(p.err, exec.ErrWaitDelay) {
			return 0, p.err
		}
		return exitStatus(p.err), nil
	case <-ctx.Done():
		return 0, fmt.Errorf("wait for process %d: %w", p.Pid(), ctx.Err())
	}
}

// Signal sends a signal. It is no error if the process has ended.
func (p *Process) Signal(s os.Signal) error {
	if err := p.cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("signal process %d: %w", p.Pid(), err)
	}
	return nil
}

// Stop ends the process by SIGTERM and returns its exit status. After the limit it kills the
// process and returns an error.
func (p *Process) Stop(limit time.Duration) (int, error) {
	if err := p.Signal(unix.SIGTERM); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	status, err := p.Wait(ctx)
	if err != nil {
		return 0, errors.Join(fmt.Errorf("stop: %w", err), p.Kill())
	}
	return status, nil
}

// Kill ends the process by SIGKILL and waits until it is gone.
func (p *Process) Kill() error {
	if err := p.Signal(unix.SIGKILL); err != nil {
		return err
	}
	<-p.done
	return nil
}

// Result is the output and exit status of a command.
type Result struct {
	Stdout, Stderr string
	Code           int
}

// Run runs a command in the namespace and waits for its end.
func (n *Namespace) Run(ctx context.Context, c Command) (Result, error) {
	var stdout, stderr bytes.Buffer
	c.Stdout, c.Stderr = &stdout, &stderr
	p, err := n.Start(c)
	if err != nil {
		return Result{}, err
	}
	code, err := p.Wait(ctx)
	if err != nil {
		return Result{}, errors.Join(fmt.Errorf("run %s in %s: %w", c.name(), n.Name, err), p.Kill())
	}
	return Result{Stdout: stdout.String(), Stderr: stderr.String(), Code: code}, nil
}
