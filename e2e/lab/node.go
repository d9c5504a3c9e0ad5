package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"earshot/coordinator/api"
)

const (
	runLimit   = 30 * time.Second // of one earshot command
	stopLimit  = 20 * time.Second // for an agent to end after SIGTERM
	drainLimit = 90 * time.Second // the same at a shutdown, when it waits for open connections
	notifyMark = "READY=1"
)

// Node is a host of the cluster. Its agent can be started, stopped and killed while the host stays.
type Node struct {
	*Namespace
	Port    *Port    // in the segment of the service
	Cluster *Port    // in the segment of the agents; the same as Port unless Options.Apart
	Config  Config   // written by Start and WriteConfig
	Env     []string // added to the agent's environment when it starts
	API     *api.Client

	dir   string // has all files of the node
	bin   string
	level string // of the agent's log
	fresh bool   // it has its own /run
	agent *Process
	ready net.PacketConn // receives the agent's sd_notify messages
	began chan struct{}  // closed when it has said that it is ready
}

// newNode builds a node; number counts from 0.
func newNode(l *Lab, number int) (*Node, error) {
	name := fmt.Sprintf("n%d", number+1)
	n := &Node{dir: filepath.Join(l.dir, name), bin: l.options.Bin, level: cmp.Or(l.options.LogLevel, "debug")}
	n.API = api.NewClient(n.Path("sock"))
	if err := os.Mkdir(n.dir, 0o755); err != nil {
		return nil, err
	}
	var err error
	var o owner
	if l.options.UserNamespaces {
		if o, err = newOwner(); err != nil {
			return nil, err
		}
	}
	if n.Namespace, err = newNamespace(name, o); err != nil {
		return nil, err
	}
	host := byte(11 + number)
	if n.Port, err = l.Service.connect(n.Namespace, host); err != nil {
		return nil, errors.Join(err, n.close())
	}
	n.Cluster = n.Port
	if l.Cluster != nil {
		if n.Cluster, err = l.Cluster.connect(n.Namespace, host); err != nil {
			return nil, errors.Join(err, n.close())
		}
	}
	n.Config = n.defaults(l.options)
	return n, nil
}

// defaults is the node's config without peers, which are not known yet.
func (n *Node) defaults(o Options) Config {
	return Config{
		Node: n.Name, Listen: n.Address(), Lease: Duration(o.Lease),
		KeyFile: n.Path("key"), DataDir: n.Path("data"), Socket: n.Path("sock"),
		Services: maps.Clone(o.Services), Mature: o.Mature,
	}
}

// Address is where the node's agent listens.
func (n *Node) Address() string { return n.Cluster.Addr.String() + ":7440" }

func (n *Node) Bin() string { return n.bin }

// SetBin makes the node use another earshot program from the next start of its agent.
func (n *Node) SetBin(path string) { n.bin = path }

// AddAddress adds an address to the node's eth1, "192.168.56.77/24".
func (n *Node) AddAddress(prefix string) error { return n.Port.add(n.Namespace, prefix) }

// Path returns the path of a file in the node's directory.
func (n *Node) Path(name string) string { return filepath.Join(n.dir, name) }

// WriteConfig writes n.Config to the config file.
func (n *Node) WriteConfig() error {
	text, err := n.Config.Bytes()
	if err != nil {
		return fmt.Errorf("encode config of %s: %w", n.Name, err)
	}
	return os.WriteFile(n.ConfigFile(), text, 0o644)
}

func (n *Node) ConfigFile() string { return n.Path("earshot.yaml") }

func (n *Node) WriteKey(key string) error {
	return os.WriteFile(n.Path("key"), []byte(strings.TrimSpace(key)+"\n"), 0o600)
}

// Start writes the config and starts the agent. It does not wait until the agent is ready.
func (n *Node) Start() error {
	if err := n.WriteConfig(); err != nil {
		return err
	}
	return n.StartAgent("--config", n.ConfigFile())
}

// StartAgent starts the agent with these arguments, and does not write the config. It logs at Options.LogLevel.
func (n *Node) StartAgent(args ...string) error {
	if n.agent != nil && n.agent.Alive() {
		return fmt.Errorf("start agent of %s: already running", n.Name)
	}
	if err := n.listenReady(); err != nil {
		return fmt.Errorf("start agent of %s: %w", n.Name, err)
	}
	agent, err := n.Namespace.Start(Command{
		Path: n.bin, Args: append([]string{"agent", "--log-level", n.level}, args...),
		Env: append([]string{"NOTIFY_SOCKET=" + n.Path("notify"), "PATH=" + n.Path("bin") + ":" + os.Getenv("PATH")}, n.Env...),
		Log: n.Path("log"),
	})
	if err != nil {
		return err
	}
	n.agent = agent
	if n.owner.user != nil { // it cannot raise its priority, and the agents of parallel tests would starve it
		agent.Prioritize()
	}
	return nil
}

// listenReady opens a new socket for the agent's notifications.
func (n *Node) listenReady() error {
	n.closeReady()
	path := n.Path("notify")
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	socket, err := net.ListenPacket("unixgram", path)
	if err != nil {
		return err
	}
	n.ready, n.began = socket, make(chan struct{})
	go readNotifications(socket, n.began)
	return nil
}

// readNotifications reads until the socket is closed, as systemd does: its queue is short.
func readNotifications(socket net.PacketConn, began chan<- struct{}) {
	ready := sync.OnceFunc(func() { close(began) })
	buf := make([]byte, 4096)
	for {
		size, _, err := socket.ReadFrom(buf)
		if err != nil {
			return
		}
		if slices.Contains(strings.Split(string(buf[:size]), "\n"), notifyMark) {
			ready()
		}
	}
}

func (n *Node) closeReady() {
	if n.ready != nil {
		_ = n.ready.Close() // nothing is left to send
		n.ready = nil
	}
}

// AwaitReady waits until the agent has reported that it is ready.
func (n *Node) AwaitReady(limit time.Duration) error {
	select {
	case <-n.began:
	case <-time.After(limit):
	}
	select {
	case <-n.began: // also if the limit is over, too
		return nil
	default:
		return fmt.Errorf("wait until %s is ready: %w", n.Name, os.ErrDeadlineExceeded)
	}
}

// Agent is the current or last process of the agent; nil before the first.
func (n *Node) Agent() *Process { return n.agent }

func (n *Node) Running() bool { return n.agent != nil && n.agent.Alive() }

// Stop ends the agent by SIGTERM. An exit status other than 0 is an error.
func (n *Node) Stop() error { return n.stop(stopLimit) }

func (n *Node) stop(limit time.Duration) error {
	if !n.Running() {
		return nil
	}
	status, err := n.agent.Stop(limit)
	if err == nil && status != 0 {
		err = fmt.Errorf("exit status %d", status)
	}
	if err != nil {
		return fmt.Errorf("stop agent of %s: %w", n.Name, err)
	}
	return nil
}

// ShutDown ends the agent as systemd does while the machine shuts down. The agent asks systemctl about
// that.
func (n *Node) ShutDown() error {
	const stopping = "#!/bin/sh\ntest \"$*\" = is-system-running && echo stopping\nexit 1\n"
	if !n.Running() {
		return nil
	}
	root, err := os.OpenRoot(fmt.Sprintf("/proc/%d/root", n.agent.Pid())) // the node may have a /run of its own
	if err != nil {
		return err
	}
	defer root.Close()
	bin := "." + n.Path("bin")
	// A child of a parallel test would hold the file open for writing until its exec, and the agent could not run it.
	syscall.ForkLock.RLock()
	err = errors.Join(root.MkdirAll(bin, 0o755), root.WriteFile(filepath.Join(bin, "systemctl"), []byte(stopping), 0o755))
	syscall.ForkLock.RUnlock()
	if err != nil {
		return err
	}
	err = n.stop(drainLimit)
	_ = root.RemoveAll(bin) // that view may have ended with the agent
	return errors.Join(err, os.RemoveAll(n.Path("bin")))
}

// Kill ends the agent by SIGKILL.
func (n *Node) Kill() error {
	if !n.Running() {
		return nil
	}
	return n.agent.Kill()
}

// Pause stops the agent's process (SIGSTOP). The node's kernel goes on.
func (n *Node) Pause() error { return n.agent.Signal(unix.SIGSTOP) }

// Resume continues a paused agent.
func (n *Node) Resume() error { return n.agent.Signal(unix.SIGCONT) }

// Wipe removes the agent's data, like a new disk.
func (n *Node) Wipe() error { return os.RemoveAll(n.Path("data")) }

// Run runs an earshot command on the node.
func (n *Node) Run(args ...string) (Result, error) {
	return n.run(Command{Path: n.bin, Args: args, Env: []string{"EARSHOT_SOCKET=" + n.Path("sock")}})
}

func (n *Node) run(c Command) (Result, error) {
	ctx, cancel := context.WithTimeout(context.Background(), runLimit)
	defer cancel()
	return n.Namespace.Run(ctx, c)
}

// Command runs an earshot command on the node. An exit status other than 0 is an error.
func (n *Node) Command(args ...string) (stdout string, err error) {
	r, err := n.Run(args...)
	if err == nil && r.Code != 0 {
		err = fmt.Errorf("earshot %s on %s: exit status %d: %s%s",
			strings.Join(args, " "), n.Name, r.Code, r.Stdout, strings.TrimSpace(r.Stderr))
	}
	return r.Stdout, err
}

// Flush removes what an ended agent left in the node's kernel.
func (n *Node) Flush() error {
	_, err := n.Command("flush")
	return err
}

// Log is what an operator would see of the output of all agents of the node so far.
func (n *Node) Log() string { return WithoutDebug(n.DebugLog()) }

// WithoutDebug returns a log as the default level has it.
func WithoutDebug(log string) string {
	var b strings.Builder
	for line := range strings.Lines(log) {
		_, afterTime, _ := strings.Cut(line, " ")
		if !strings.HasPrefix(afterTime, "level=DEBUG ") {
			b.WriteString(line)
		}
	}
	return b.String()
}

// DebugLog is Log with the steps of the protocol.
func (n *Node) DebugLog() string {
	text, err := os.ReadFile(n.Path("log"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err.Error()
	}
	return string(text)
}

// Armed waits until each node would answer for the others, too. Its log says so.
func Armed(ctx context.Context, nodes []*Node) error {
	said := regexp.MustCompile(`(?:is|are) (not |un)?(?:heard|reachable) on the clients' network`) // releases say "heard"
	return Poll(ctx, time.Minute, func() error {
		for _, n := range nodes {
			if all := said.FindAllStringSubmatch(n.Log(), -1); len(all) == 0 || all[len(all)-1][1] != "" {
				return fmt.Errorf("%s would not answer for the others", n.Name)
			}
		}
		return nil
	})
}

// close kills all processes of the node and removes its namespace.
func (n *Node) close() error {
	n.KillUnit()
	n.closeReady()
	n.Close()
	if n.agent != nil {
		<-n.agent.Done()
	}
	return nil
}
