package cutover

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"earshot/cmd/earshot/hint"
	"earshot/raftstore/cluster"
)

// guardName is the name under which the program runs as a guard.
const guardName = "earshot-guard"

// IsGuard reports whether these are the arguments of a guard.
func IsGuard(args []string) bool { return len(args) == 1 && args[0] == guardName }

// An Order says what a command has changed on its machine, or is about to.
type Order struct {
	Node, Config, Socket, DataDir string
	// Services have the addresses that keepalived moves, with this machine's interfaces.
	Services []cluster.Definition
	// Advert is keepalived's interval.
	Advert time.Duration
	// Stopped: keepalived must be started again. Serves are the addresses whose clients are on this machine.
	Stopped bool
	Serves  []netip.Addr
	// Made are files that were not there before.
	Made []string
	// Committed: the command has seen the commit.
	Committed bool
	// Rollback: the migration was complete long ago. If keepalived fails, the cluster goes on with the services of Before.
	Rollback bool
	Before   []cluster.Definition
}

// A Guard is a process that carries out the last order it got, as soon as the command ends or calls Release.
type Guard struct {
	Order
	process *exec.Cmd
	orders  io.WriteCloser
	failure bytes.Buffer
}

// StartGuard starts a guard, which reports to out.
func StartGuard(order Order, out io.Writer) (*Guard, error) {
	g := &Guard{Order: order}
	// In a session of its own, it gets no signal of the terminal.
	g.process = &exec.Cmd{Path: "/proc/self/exe", Args: []string{guardName}, Stdout: out, Stderr: &g.failure, SysProcAttr: &syscall.SysProcAttr{Setsid: true}}
	var err error
	g.orders, err = g.process.StdinPipe()
	if err == nil {
		err = g.process.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("start the process that undoes a failed migration: %w", err)
	}
	return g, g.Update()
}

// Update sends the order again, after a change of it.
func (g *Guard) Update() error {
	if err := json.NewEncoder(g.orders).Encode(g.Order); err != nil {
		return fmt.Errorf("the process that undoes a failed migration has ended: %w", err)
	}
	return nil
}

// ErrCommitted is the result of Release if the guard has found the migration complete, although its order did not say so.
var ErrCommitted = errors.New("the migration is complete")

// exitCommitted is the guard's exit status for ErrCommitted.
const exitCommitted = 3

// Release has the guard carry out its order, and waits for that.
func (g *Guard) Release() error {
	g.orders.Close()
	err := g.process.Wait()
	text, next, _ := strings.Cut(strings.TrimSpace(g.failure.String()), "\nhint: ")
	switch {
	case g.process.ProcessState.ExitCode() == exitCommitted:
		return ErrCommitted
	case err != nil && text != "":
		return hint.Add(errors.New(text), next)
	}
	return err
}

// Serve is the guard's main function. It reads orders until the command is gone, carries the last one out, and returns
// the exit status.
func Serve(orders io.Reader, stderr io.Writer, carryOut func(Order) error) int {
	var last *Order
	for decoder := json.NewDecoder(orders); ; {
		var next Order
		if decoder.Decode(&next) != nil {
			break
		}
		last = &next
	}
	if last == nil {
		return 0
	}
	err := carryOut(*last)
	switch {
	case errors.Is(err, ErrCommitted):
		return exitCommitted
	case err != nil:
		fmt.Fprintf(stderr, "%v\nhint: %s\n", err, hint.For(err))
		return 1
	}
	return 0
}
