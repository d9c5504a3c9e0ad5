package e2e

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// startReadBy starts a node's agent with its log in a pipe, and returns the end to read from.
func startReadBy(t *testing.T, n *lab.Node) *os.File {
	t.Helper()
	reader, writer, err := os.Pipe()
	require.NoError(t, err)
	t.Cleanup(func() { reader.Close() })
	defer writer.Close()
	_, err = unix.FcntlInt(writer.Fd(), unix.F_SETPIPE_SZ, os.Getpagesize())
	require.NoError(t, err)
	require.NoError(t, n.WriteConfig())
	_, err = n.Namespace.Start(lab.Command{Path: n.Bin(), Args: []string{"agent", "--config", n.ConfigFile()}, Stdout: writer, Stderr: writer})
	require.NoError(t, err)
	answersAlone(t, n)
	return reader
}

// answersAlone waits until the only node of a cluster has a lease and all buckets.
func answersAlone(t *testing.T, n *lab.Node) {
	t.Helper()
	lab.Eventually(t, formLimit, "the node has a lease", func() error {
		s, err := statusOf(n)
		if err == nil && (s.node(n.Name).LeaseMS <= 0 || s.service("web").owned(n.Name) == 0) {
			err = fmt.Errorf("%+v", s.Nodes)
		}
		return err
	})
}

// inNode runs a program on a node, with the node's network and mounts.
func inNode(t *testing.T, n *lab.Node, program string, args ...string) {
	t.Helper()
	r, err := n.Namespace.Run(t.Context(), lab.Command{Path: program, Args: args})
	if err != nil || r.Code != 0 {
		t.Fatalf("%s %q on %s: %v, %s", program, args, n.Name, err, r.Stderr)
	}
}

func oneNode(t *testing.T) (*lab.Lab, *lab.Node) {
	t.Helper()
	l := newLab(t, lab.Options{Nodes: 1, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	return l, l.Nodes[0]
}

// The program that reads the agent's log ends or hangs: `earshot agent | tee file`, or a log
// collector. The agent goes on.
func TestAgentSurvivesADeadOrHungLogReader(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*os.File){
		"ends": func(f *os.File) { f.Close() }, "hangs": func(*os.File) {},
	} {
		t.Run(name, func(t *testing.T) {
			_, n := oneNode(t)
			fault(startReadBy(t, n))
			for range 60 { // each writes a line
				command(t, n, "reload")
			}
			answersAlone(t, n)
		})
	}
}

// A program opens connections to the agent's socket and forgets them.
func TestSilentClientsOfTheSocket(t *testing.T) {
	t.Parallel()
	_, n := oneNode(t)
	require.NoError(t, n.WriteConfig())
	_, err := n.Namespace.Start(lab.Command{
		Path: "prlimit", Args: []string{"--nofile=256:256", n.Bin(), "agent", "--config", n.ConfigFile()}, Log: n.Path("log"),
	})
	require.NoError(t, err)
	answersAlone(t, n)
	for i := range 600 {
		conn, err := net.Dial("unix", n.Path("sock"))
		require.NoError(t, err, "connection %d", i)
		defer conn.Close()
	}
	began := time.Now()
	for time.Since(began) < 3*testLease {
		command(t, n, "status")
	}
	answersAlone(t, n)
	if log := n.Log(); strings.Contains(log, "too many open files") {
		t.Errorf("the agent has no file descriptors left:\n%s", log)
	}
}

// A name server that is down must not keep a member from coming back: it knows the others.
func TestAMemberRestartsWithoutNames(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip-sourceport", "tcp/80")}})
	names := l.Nodes[0].Path("hosts")
	text := "127.0.0.1 localhost\n"
	var peers []string
	for _, n := range l.Nodes {
		text += fmt.Sprintf("%s %s.example\n", n.Cluster.Addr, n.Name)
		peers = append(peers, n.Name+".example:7440")
	}
	require.NoError(t, os.WriteFile(names, []byte(text), 0o644))
	for _, n := range l.Nodes {
		n.Config.Peers = peers
		inNode(t, n, "mount", "--bind", names, "/etc/hosts")
	}
	startAgents(t, l)
	require.NoError(t, errors.Join(l.Nodes[1].Stop(), os.WriteFile(names, []byte("127.0.0.1 localhost\n"), 0o644), l.Nodes[1].Start()))
	whole(t, l, formLimit)
}

// A file of another kind is at the socket's path: it stays, and the agent says so.
func TestAFileAtTheSocketsPathStays(t *testing.T) {
	t.Parallel()
	_, n := oneNode(t)
	require.NoError(t, errors.Join(n.WriteConfig(), os.WriteFile(n.Path("sock"), []byte("4711\n"), 0o600)))
	r, err := n.Run("agent", "--config", n.ConfigFile())
	require.NoError(t, err)
	if text, err := os.ReadFile(n.Path("sock")); err != nil || string(text) != "4711\n" || r.Code != 1 || !strings.Contains(r.Stderr, "hint: ") {
		t.Errorf("the file has %q (%v); the agent ends with %d and says\n%s", text, err, r.Code, r.Stderr)
	}
}

// A node moves to another network while its agent runs: its DHCP server gives it another address, and
// the others reach it through a router. They learn the address from the agent's next process. The test
// starts that as systemd does.
func TestANodeMovesToAnotherNetwork(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 3, Apart: true, Services: map[string]lab.Service{"web": web("sourceip-sourceport", "tcp/80")}})
	n := l.Nodes[2]
	device := n.Cluster.Device
	n.Config.Listen = device + ":7440"
	startAgents(t, l)
	for _, other := range l.Nodes[:2] { // these routes stand in for the router
		inNode(t, other, "ip", "route", "add", "192.168.58.0/24", "dev", device)
	}
	inNode(t, n, "ip", "address", "add", "192.168.58.99/24", "dev", device)
	inNode(t, n, "ip", "address", "del", n.Cluster.Addr.String()+"/24", "dev", device)
	inNode(t, n, "ip", "route", "add", "192.168.57.0/24", "dev", device)
	lab.Eventually(t, time.Minute, "the others know the new address", func() error {
		if !n.Running() {
			return n.Start()
		}
		s, err := statusOf(l.Nodes[0])
		if err == nil && s.node(n.Name).Listen != "192.168.58.99:7440" {
			err = fmt.Errorf("%+v", s.node(n.Name))
		}
		return err
	})
	whole(t, l, formLimit)
}

// A service's interface is renamed while the agent runs. The rules for its old name are gone, so the
// node must give the service up: otherwise it answers every client beside the owner.
func TestARenamedInterface(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"echo": web("sourceip-sourceport", "udp/7000")}})
	n := l.Nodes[1]
	w := watch(t, l)
	inNode(t, n, "ip", "link", "set", "eth1", "name", "lan1")
	inStatus(t, l.Nodes[0], "cannot serve echo: interface eth1: no such interface", true)
	// The node cuts its drain short. A datagram that is queued at that moment is dropped, so that none is
	// answered twice (rule P24). Only after the drain must all be answered.
	_, err := generate(t, l, oneRequestEach(l, load.UDP, echoPort)).Wait()
	require.NoError(t, err)
	becomes(t, moveLimit, l.Nodes[0], "the drain is over", func(s status) error {
		for _, share := range s.service("echo").Nodes {
			if share.Waiting+share.Inherit+share.Drain != "" {
				return fmt.Errorf("%+v", share)
			}
		}
		return nil
	})
	allAnswered(t, l, oneRequestEach(l, load.UDP, echoPort))
	inNode(t, n, "ip", "link", "set", "lan1", "name", "eth1")
	whole(t, l, moveLimit)
	allAnswered(t, l, oneRequestEach(l, load.UDP, echoPort))
	answeredOnce(t, w, load.Proto("udp"))
}

// The agent starts before its address is there, as at the first boot of a machine that gets it from
// a slow DHCP server.
func TestTheFirstBootWithoutAnAddress(t *testing.T) {
	t.Parallel()
	l, n := oneNode(t)
	own := n.Port.Addr.String() + "/24"
	inNode(t, n, "ip", "address", "del", own, "dev", n.Port.Device)
	require.NoError(t, n.Start())
	lab.Eventually(t, formLimit, "the agent says what is missing", func() error {
		if log := n.Log(); !strings.Contains(log, "cannot assign requested address") {
			return fmt.Errorf("it says %q", log)
		}
		return nil
	})
	require.NoError(t, errors.Join(n.AddAddress(own), l.SetLink(n, true)))
	answersAlone(t, n)
}
