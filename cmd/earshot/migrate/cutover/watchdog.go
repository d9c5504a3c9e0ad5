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
	"earshot/internal/text/plain"
	"earshot/raftstore/cluster"
)

// watchdogName is the name under which the program runs as a watchdog.
const watchdogName = "earshot-watchdog"

// IsWatchdog reports whether these are the arguments of a watchdog.
func IsWatchdog(args []string) bool { return len(args) == 1 && args[0] == watchdogName }

// Changes say what a command has changed on its machine, or is about to.
type Changes struct {
	Node, Config, Socket, DataDir string
	// Services have the addresses that keepalived moves, with this machine's interfaces.
	Services []cluster.Definition
	// Advert is keepalived's interval.
	Advert time.Duration
	// Stopped: keepalived must be started again. Serves are the addresses whose clients are on this machine.
	Stopped bool
	Serves  []netip.Addr
	// Preempted are the addresses that this machine's keepalived takes back after an outage.
	Preempted []netip.Addr
	// Made are files that were not there before.
	Made []string
	// Committed: the command has seen the commit.
	Committed bool
	// Rollback: the migration was complete long ago. IsFirst: this node has drawn the clients to itself, so if its
	// keepalived fails, the cluster goes on with the shares of Before.
	Rollback, IsFirst bool
	Before            Shares
	// IsFinal: Earshot could not serve on this machine either, so a keepalived that runs need not take the addresses.
	IsFinal bool
	// Draining: that rollback still waits for the other nodes, so it is given up.
	Draining bool
}

// A Watchdog is a process that completes or undoes the last changes that it was sent, as soon as the command ends or calls Release.
type Watchdog struct {
	Changes
	process *exec.Cmd
	updates io.WriteCloser
	failure bytes.Buffer
}

// StartWatchdog starts a watchdog, which reports to out.
func StartWatchdog(changes Changes, out io.Writer) (*Watchdog, error) {
	w := &Watchdog{Changes: changes}
	// In a session of its own, it gets no signal of the terminal.
	// It outlives this process, so it needs the file itself, and no pipe.
	w.process = &exec.Cmd{Path: "/proc/self/exe", Args: []string{watchdogName}, Stdout: plain.Raw(out), Stderr: &w.failure, SysProcAttr: &syscall.SysProcAttr{Setsid: true}}
	var err error
	w.updates, err = w.process.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := w.process.Start(); err != nil {
		return nil, fmt.Errorf("start the process that undoes a failed migration: %w", err)
	}
	return w, w.Update()
}

// Update sends the changes again, after an edit.
func (w *Watchdog) Update() error {
	if err := json.NewEncoder(w.updates).Encode(w.Changes); err != nil {
		return fmt.Errorf("the process that undoes a failed migration has ended: %w", err)
	}
	return nil
}

// ErrCommitted is the result of Release if the watchdog has found the migration complete, although its changes did not say so.
var ErrCommitted = errors.New("the migration is complete")

// exitCommitted is the watchdog's exit status for ErrCommitted.
const exitCommitted = 3

// Release has the watchdog complete or undo the changes, and waits for that.
func (w *Watchdog) Release() error {
	w.updates.Close()
	err := w.process.Wait()
	text, next, _ := strings.Cut(strings.TrimSpace(w.failure.String()), "\nhint: ")
	switch {
	case w.process.ProcessState.ExitCode() == exitCommitted:
		return ErrCommitted
	case err != nil && text != "":
		return hint.Add(errors.New(text), next)
	}
	return err
}

// Serve is the watchdog's main function. It reads updates until the command is gone, acts on the last one, and returns
// the exit status.
func Serve(updates io.Reader, stderr io.Writer, carryOut func(Changes) error) int {
	var last *Changes
	for decoder := json.NewDecoder(updates); ; {
		var next Changes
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
