package subprocess

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// outcome is how a process ended.
type outcome struct {
	exit   int
	signal syscall.Signal
	killed bool // by Run
	err    error
}

func failed(err error) outcome { return outcome{exit: -1, err: err} }

func cannotStart(err error) outcome { return failed(fmt.Errorf("%w: %w", errStart, withoutName(err))) }

// run starts the process and waits for its end. It keeps its thread until then: the kernel
// kills the process when the thread that started it ends.
func (r *Runner) run(ctx context.Context, c Command, out *output) outcome {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	// A disk that hangs blocks this goroutine only.
	path, err := exec.LookPath(c.Args[0])
	if err != nil {
		return cannotStart(err)
	}
	cmd := c.exec(path, out)
	var reason io.Reader = strings.NewReader("")
	if r.helper != "" {
		ours, theirs, err := os.Pipe()
		if err != nil {
			return cannotStart(err)
		}
		defer ours.Close()
		defer theirs.Close()
		cmd.Path, cmd.Args = r.helper, append([]string{helperName, path}, c.Args...)
		cmd.ExtraFiles, reason = []*os.File{theirs}, ours
	}
	if ctx.Err() != nil {
		return cannotStart(context.Cause(ctx))
	}
	if err := cmd.Start(); err != nil {
		return cannotStart(err)
	}
	for _, f := range cmd.ExtraFiles {
		f.Close() // else reading the reason would never end
	}
	killed := awaitEnd(ctx, cmd.Process.Pid)
	waited := cmd.Wait() // a process outside the group may keep the output open
	if text, err := io.ReadAll(io.LimitReader(reason, 1<<10)); err == nil && len(text) > 0 {
		return cannotStart(errors.New(string(text)))
	}
	if cmd.ProcessState == nil {
		return failed(waited)
	}
	o := outcome{exit: cmd.ProcessState.ExitCode(), killed: killed}
	if status, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		o.signal = status.Signal()
	}
	return o
}

func (c Command) exec(path string, out *output) *exec.Cmd {
	cmd := &exec.Cmd{
		Path: path, Args: c.Args, Env: append(environ(os.Environ()), c.Env...), Dir: "/",
		Stdout: out, Stderr: out, WaitDelay: pipeTime,
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL},
	}
	if len(c.Stdin) > 0 {
		cmd.Stdin = bytes.NewReader(c.Stdin)
	}
	return cmd
}

// awaitEnd waits for the end of a process and kills its group, at the end of the context
// at the latest. It leaves the process a zombie, so that the group keeps its ID.
func awaitEnd(ctx context.Context, pid int) (killed bool) {
	var watching sync.WaitGroup
	done := make(chan struct{})
	watching.Go(func() {
		select {
		case <-ctx.Done():
			killed = true
			_ = unix.Kill(-pid, unix.SIGKILL)
		case <-done:
		}
	})
	for errors.Is(unix.Waitid(unix.P_PID, pid, nil, unix.WEXITED|unix.WNOWAIT, nil), unix.EINTR) {
	}
	close(done)
	watching.Wait()
	_ = unix.Kill(-pid, unix.SIGKILL)
	return killed
}

// environ returns the variables for a program. It leaves out those that configure the
// agent, and those with which a process can speak for the agent to systemd.
func environ(all []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return strings.HasPrefix(name, "EARSHOT_") || strings.HasPrefix(name, "LISTEN_") ||
			name == "NOTIFY_SOCKET" || name == "WATCHDOG_USEC" || name == "WATCHDOG_PID"
	})
}

// withoutName takes the name of a program out of an error. Run adds the one that its
// caller knows.
func withoutName(err error) error {
	if lookup, ok := errors.AsType[*exec.Error](err); ok {
		err = lookup.Err
	}
	if path, ok := errors.AsType[*os.PathError](err); ok {
		err = path.Err
	}
	return err
}
