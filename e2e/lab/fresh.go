package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// standIn is a systemctl for one unit, whose program is the agent. Nobody reaps the agent in the end. Its first thread is
// a zombie while others still hold its sockets.
const standIn = `#!/bin/sh
case "$1 $2" in
start*) setsid BIN agent --log-level debug >>/run/agent.log 2>&1 </dev/null & echo $! >/run/agent.pid ;;
disable*) kill "$(cat /run/agent.pid)" && while grep -q '^State:.[^Z]' "/proc/$(cat /run/agent.pid)"/task/*/status; do sleep 0.05; done ;;
esac 2>/dev/null
exit 0
`

// OwnFolders gives the node's processes a copy of /etc, and an empty /var/lib and /var/log. They are no
// overlays: those stack only two deep, and a container and Need may have used both levels.
func (n *Node) OwnFolders() error {
	if out, err := exec.Command("cp", "-a", "/etc", n.Path("etc")).CombinedOutput(); err != nil {
		return fmt.Errorf("copy /etc: %w: %s", err, LastLine(out))
	}
	return n.onThread(func() error {
		for _, path := range []string{"/etc", "/var/lib", "/var/log"} {
			own := n.Path(strings.ReplaceAll(path[1:], "/", "-"))
			if err := os.MkdirAll(own, 0o755); err != nil {
				return err
			}
			if err := unix.Mount(own, path, "", unix.MS_BIND, ""); err != nil {
				return fmt.Errorf("mount own %s: %w", path, err)
			}
		}
		return nil
	})
}

// Refresh makes the host a machine on which nobody has set up anything: with its own name, /etc, /run
// and /var/lib, and with a stand-in for systemd that knows the agent. Use Type from then on.
func (n *Node) Refresh() error {
	if err := n.OwnFolders(); err != nil {
		return err
	}
	bin, err := filepath.Abs(n.bin)
	if err != nil {
		return err
	}
	return n.onThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWUTS); err != nil {
			return fmt.Errorf("unshare: %w", err)
		}
		if err := unix.Sethostname([]byte(n.Name)); err != nil {
			return fmt.Errorf("set host name: %w", err)
		}
		if err := os.RemoveAll("/etc/earshot"); err != nil { // this machine may be a node
			return err
		}
		if err := unix.Mount("tmpfs", "/run", "tmpfs", 0, "mode=0755"); err != nil {
			return fmt.Errorf("mount own /run: %w", err)
		}
		n.fresh = true
		if err := os.MkdirAll("/run/systemd/system", 0o755); err != nil {
			return err
		}
		if err := os.WriteFile("/run/journalctl", []byte("#!/bin/sh\ngrep -v level=DEBUG /run/agent.log | tail -5\n"), 0o755); err != nil {
			return err
		}
		return os.WriteFile("/run/systemctl", []byte(strings.Replace(standIn, "BIN", bin, 1)), 0o755)
	})
}

// KillUnit kills the agent that the stand-in for systemd has started. It would outlive its lab.
func (n *Node) KillUnit() {
	if !n.fresh {
		return
	}
	_ = n.onThread(func() error { // it fails if no agent runs
		text, _ := os.ReadFile("/run/agent.pid")
		pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
		if err != nil {
			return err
		}
		return errors.Join(unix.Kill(pid, unix.SIGKILL), os.Remove("/run/agent.pid"))
	})
}

// Type runs an earshot command on a fresh machine, as somebody types it there.
func (n *Node) Type(args ...string) (Result, error) { return n.run(n.typed(args)) }

// BeginToType does not wait for the command's end. Its output goes to a file.
func (n *Node) BeginToType(log string, args ...string) (*Process, error) {
	c := n.typed(args)
	c.Log = log
	return n.Namespace.Start(c)
}

func (n *Node) typed(args []string) Command {
	return Command{Path: n.bin, Args: args, Env: []string{"PATH=/run:" + os.Getenv("PATH")}}
}

// Exists reports whether a fresh machine has a file or folder.
func (n *Node) Exists(path string) bool {
	err := n.onThread(func() error {
		_, err := os.Stat(path)
		return err
	})
	return err == nil
}
