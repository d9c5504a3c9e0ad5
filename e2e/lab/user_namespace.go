package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

// owner is a user namespace with a network namespace that belongs to it, as an unprivileged container has them.
type owner struct{ user, net *os.File }

// newOwner has a process make both: a program with threads cannot enter a user namespace.
func newOwner() (o owner, err error) {
	root := []syscall.SysProcIDMap{{Size: 1}}
	cmd := exec.Command("sleep", "60")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWUSER | unix.CLONE_NEWNET, UidMappings: root, GidMappings: root}
	if err := cmd.Start(); err != nil {
		return o, fmt.Errorf("make a user namespace: %w", err)
	}
	o, err = ownerOf(cmd.Process.Pid)
	err = errors.Join(err, cmd.Process.Kill())
	_ = cmd.Wait() // it says that the process was killed
	return o, err
}

func ownerOf(pid int) (o owner, err error) {
	if o.user, err = os.Open(fmt.Sprintf("/proc/%d/ns/user", pid)); err != nil {
		return o, err
	}
	o.net, err = os.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	return o, err
}

// enter has a command run in the user namespace, if there is one.
func (o owner) enter(c Command) Command {
	if o.user != nil && c.Path != "" {
		user := fmt.Sprintf("-U/proc/%d/fd/%d", os.Getpid(), o.user.Fd())
		c.Path, c.Args = "nsenter", append([]string{user, "--preserve-credentials", "--", c.Path}, c.Args...)
	}
	return c
}

func (o owner) close() {
	if o.user != nil {
		o.user.Close()
		o.net.Close()
	}
}
