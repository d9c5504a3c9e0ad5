package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
)

// A machine is a fresh node on which a test works as an admin does: it edits files, starts real servers,
// and runs `earshot init` or `earshot join`.
type machine struct {
	*lab.Node
	t      *testing.T
	root   string // the machine's file system, as the test sees it
	server *lab.Process
}

// newMachines builds a lab of two fresh machines.
func newMachines(t *testing.T) (l *lab.Lab, n1, n2 *machine) {
	t.Helper()
	l = newEmptyLab(t, lab.Options{Nodes: 2})
	return l, newMachine(t, l.Nodes[0]), newMachine(t, l.Nodes[1])
}

func newMachine(t *testing.T, n *lab.Node) *machine {
	t.Helper()
	require.NoError(t, n.Refresh())
	anchor, err := n.Namespace.Start(lab.Command{Path: "sleep", Args: []string{"infinity"}})
	require.NoError(t, err)
	m := &machine{Node: n, t: t, root: fmt.Sprintf("/proc/%d/root", anchor.Pid())}
	m.sh("for dir in /var/spool /var/cache /var/tmp /dev/shm; do mount -t tmpfs tmpfs $dir; done")
	m.sh("rm -f /etc/resolv.conf; touch /etc/resolv.conf") // the name servers of the real machine are not in the lab
	n.API = api.NewClient(m.root + "/run/earshot.sock")
	require.NoError(t, os.Symlink(m.root+"/run/agent.log", n.Path("log")))
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("output of the server on %s:\n%s", m.Name, m.read(m.Path("server.log")))
		}
		m.killAll()
	})
	return m
}

// command is a shell command. The agent inherits times that suit a busy test machine.
func (m *machine) command(line string) lab.Command {
	return lab.Command{
		Path: "sh", Args: []string{"-ec", `earshot() { "$BIN" "$@"; }; sudo() { "$@"; }; ` + line},
		Env: []string{
			"BIN=" + m.Bin(), "PATH=/run:" + os.Getenv("PATH") + ":/usr/sbin:/sbin", "TMPDIR=/var/tmp",
			"EARSHOT_LEASE=" + testLease.String(), "EARSHOT_MATURE=0s", "EARSHOT_MOVES_PER_ROUND=0",
		},
	}
}

// try runs a shell command, and returns its output and exit status.
func (m *machine) try(line string) (string, int) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	r, err := m.Namespace.Run(ctx, m.command(line))
	require.NoError(m.t, err, "%s# %s", m.Name, line)
	return r.Stdout + r.Stderr, r.Code
}

// sh runs a shell command that must succeed.
func (m *machine) sh(line string) string {
	m.t.Helper()
	output, code := m.try(line)
	if code != 0 {
		m.t.Fatalf("%s# %s: exit status %d\n%s", m.Name, line, code, output)
	}
	if strings.HasPrefix(line, "earshot ") {
		m.t.Logf("%s# %s\n%s", m.Name, line, output)
	}
	return output
}

// join runs the command that another machine has printed.
func (m *machine) join(invitation string) string {
	m.t.Helper()
	return m.sh("earshot " + strings.Join(nextCommand(m.t, invitation), " "))
}

func (*machine) read(path string) string {
	text, _ := os.ReadFile(path) // a missing file is an empty one
	return string(text)
}

// file returns the text of a file of the machine.
func (m *machine) file(path string) string { return m.read(m.root + path) }

// add appends text to a file of the machine.
func (m *machine) add(path, text string) {
	m.t.Helper()
	require.NoError(m.t, os.WriteFile(m.root+path, []byte(m.file(path)+text), 0o644))
}

// serve starts a server that stays in the foreground, and waits until it listens on a TCP port.
func (m *machine) serve(line string, port int) {
	m.t.Helper()
	c := m.command("exec " + line)
	c.Log = m.Path("server.log")
	var err error
	m.server, err = m.Namespace.Start(c)
	require.NoError(m.t, err)
	lab.Eventually(m.t, formLimit, line+" listens", func() error {
		for line := range strings.Lines(m.read(fmt.Sprintf("/proc/%d/net/tcp", m.server.Pid()))) {
			if strings.Contains(line, fmt.Sprintf(":%04X 00000000:0000 0A", port)) {
				return nil
			}
		}
		return fmt.Errorf("not on port %d", port)
	})
}

// signal sends a signal to all processes of the server.
func (m *machine) signal(s syscall.Signal) {
	m.t.Helper()
	require.NoError(m.t, syscall.Kill(-m.server.Pid(), s))
}

// stopServer ends the server as systemd does.
func (m *machine) stopServer() {
	m.t.Helper()
	m.signal(syscall.SIGTERM)
	ctx, cancel := context.WithTimeout(m.t.Context(), formLimit)
	defer cancel()
	_, err := m.server.Wait(ctx)
	require.NoError(m.t, err)
	// The children of dnsmasq outlive it, and keep its port.
	_ = syscall.Kill(-m.server.Pid(), syscall.SIGKILL)
	lab.Eventually(m.t, formLimit, "the server's children end", func() error { return groupEnded(m.server.Pid()) })
}

// groupEnded returns an error while a process of the group runs. A zombie has closed its sockets.
func groupEnded(group int) error {
	all, err := filepath.Glob("/proc/[0-9]*/stat")
	for _, file := range all {
		text, _ := os.ReadFile(file) // the process may have ended
		stat := string(text)
		fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:]) // state, parent, group
		if len(fields) > 2 && fields[0] != "Z" && fields[2] == strconv.Itoa(group) {
			return fmt.Errorf("still there: %s", stat)
		}
	}
	return err
}

// killAll kills the agent and the server.
func (m *machine) killAll() {
	m.KillUnit()
	if m.server != nil && m.server.Alive() {
		_ = syscall.Kill(-m.server.Pid(), syscall.SIGKILL)
	}
}

// awaitShares waits until exactly these machines own all buckets of the only service.
func awaitShares(t *testing.T, what string, owners ...*machine) {
	t.Helper()
	took := lab.Eventually(t, time.Minute, what, func() error {
		s, err := owners[0].API.Status(t.Context())
		if err != nil || len(s.Services) != 1 {
			return fmt.Errorf("status: %+v, %w", s, err)
		}
		for _, share := range s.Services[0].Nodes {
			wanted := false
			for _, m := range owners {
				wanted = wanted || m.Name == share.Name
			}
			if (share.Own != "") != wanted || len(s.Services[0].Nodes) < len(owners) {
				return fmt.Errorf("the shares are %+v", s.Services[0].Nodes)
			}
		}
		return nil
	})
	t.Logf("%s: %v", what, took.Round(time.Millisecond))
}
