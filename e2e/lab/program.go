package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"earshot/internal/devtools/testenv"
)

const (
	rolePrefix = "earshot-lab:" // argv[0] of a process in a role
	inside     = "inside"       // the role of the main program inside its namespaces

	// exitFailed is the exit status after an error.
	exitFailed = 1
)

// Role is the work of a child process: the same executable, started with another argv[0].
type Role func(args []string) int

// Program is an executable that uses the lab, such as a test or the demo.
type Program struct {
	// Before runs outside the namespaces, with the user's own network and file system. Programs can
	// be built or installed there. May be nil.
	Before func() error
	// Run is the main program, inside the namespaces.
	Run func() int
	// Roles are the other programs in this executable.
	Roles map[string]Role
	// NoAgents says that the program loads none of Earshot's rules, so a user namespace is enough.
	NoAgents bool
	// ManyLabs says that the program does the work of many labs at a time, as tests do.
	ManyLabs bool
}

// Main runs the program and returns its exit status. Call it first in main.
func (p Program) Main() int {
	role, isRole := strings.CutPrefix(os.Args[0], rolePrefix)
	switch {
	case !isRole:
		return p.enter()
	case role == inside:
		if err := mountOwn(); err != nil {
			return printError("set up namespaces", err)
		}
		if p.hasOwnShare() {
			// One process reads the captures of all parallel labs. Where the kernel divides CPU time
			// among sessions, it needs more than the share of one generator.
			_ = os.WriteFile("/proc/self/autogroup", []byte("-10"), 0)
		}
		return p.Run()
	case role == roleTry:
		return tryNamespaces()
	case p.Roles[role] == nil:
		return printError("start", fmt.Errorf("no role %q", role))
	}
	return p.Roles[role](os.Args[1:])
}

func (p Program) hasOwnShare() bool { return p.ManyLabs || testing.Testing() }

// enter starts this executable again inside new namespaces, forwards signals to it, and returns its
// exit status.
func (p Program) enter() int {
	if err := preflight(!p.NoAgents); err != nil {
		if testing.Testing() {
			return testenv.SkipPackage(strings.ReplaceAll(err.Error(), "\n", " "))
		}
		return printError("start", err)
	}
	if p.Before != nil {
		if err := p.Before(); err != nil {
			return printError("prepare", err)
		}
	}
	// Pdeathsig kills the child when this thread ends, so the thread must stay.
	runtime.LockOSThread()
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Args[0] = rolePrefix + inside
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = namespaceAttr()
	if p.hasOwnShare() { // see Main
		cmd.SysProcAttr.Setpgid, cmd.SysProcAttr.Setsid = false, true
	}

	signals := make(chan os.Signal, 8)
	signal.Notify(signals, unix.SIGINT, unix.SIGTERM, unix.SIGHUP, unix.SIGQUIT)
	defer signal.Stop(signals)
	if err := cmd.Start(); err != nil {
		return printError("make namespaces", err)
	}
	go func() {
		for s := range signals {
			_ = cmd.Process.Signal(s) // fails only if it has ended
		}
	}()
	return exitStatus(cmd.Wait())
}

// namespaceAttr asks for new namespaces. If we are not root, this includes a user namespace in
// which we are. The process gets a group of its own, so that it receives ^C only once, from us.
func namespaceAttr() *syscall.SysProcAttr {
	attr := &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWNET | unix.CLONE_NEWNS | unix.CLONE_NEWPID,
		Pdeathsig:  unix.SIGKILL,
		Setpgid:    true,
	}
	if os.Geteuid() != 0 {
		attr.Cloneflags |= unix.CLONE_NEWUSER
		attr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}}
		attr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}}
	}
	return attr
}

// mountOwn mounts /proc, /sys and an empty /run that belong to the new namespaces.
func mountOwn() error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make mounts private: %w", err)
	}
	// A container may forbid these two. The lab itself uses /proc/self and /proc/thread-self, which
	// also work in the old /proc.
	_ = unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "")
	_ = unix.Mount("sysfs", "/sys", "sysfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "")
	if err := unix.Mount("tmpfs", "/run", "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=0755"); err != nil {
		return fmt.Errorf("mount tmpfs on /run: %w", err)
	}
	// Nodes have mounts of their own. They must see disks that are mounted there later.
	if err := unix.Mount("", "/run", "", unix.MS_SHARED, ""); err != nil {
		return fmt.Errorf("share mounts on /run: %w", err)
	}
	tmp := filepath.Join("/run", "tmp")
	if err := os.Mkdir(tmp, 0o755); err != nil {
		return err
	}
	return errors.Join(os.Setenv("TMPDIR", tmp), forbidBridgeFilter())
}

// forbidBridgeFilter keeps firewalls and container engines in the lab from loading br_netfilter. It would send the
// frames of the host's bridges through the host's firewall.
func forbidBridgeFilter() error {
	if err := os.Mkdir("/run/modprobe.d", 0o755); err != nil {
		return err
	}
	return os.WriteFile("/run/modprobe.d/earshot-lab.conf", []byte("install br_netfilter /bin/false\n"), 0o644)
}

// exitStatus turns the result of Wait into an exit status of a shell.
func exitStatus(err error) int {
	var exit *exec.ExitError
	switch {
	case err == nil:
		return 0
	case !errors.As(err, &exit):
		return printError("wait", err)
	}
	if ws, ok := exit.Sys().(syscall.WaitStatus); ok && ws.Signaled() {
		return 128 + int(ws.Signal())
	}
	return exit.ExitCode()
}

func printError(doing string, err error) int {
	fmt.Fprintf(os.Stderr, "lab: %s: %v\n", doing, err)
	return exitFailed
}

// endWithParent makes the kernel send SIGTERM to this process when its parent ends. `go run` and
// make end without passing a signal on. Call it before the namespaces are entered.
func endWithParent() error {
	// The setting belongs to this thread, so the thread must stay.
	runtime.LockOSThread()
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGTERM), 0, 0, 0); err != nil {
		return fmt.Errorf("end with parent: %w", err)
	}
	return nil
}
