package lab

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"time"
)

// Options describe a lab. The zero value is a lab without nodes.
type Options struct {
	Nodes   int
	Clients int
	// Apart gives the agents a segment of their own, 192.168.57.0/24, so that it can fail alone.
	Apart bool
	// Snooping makes the switches watch IGMP and MLD, and gives them a querier.
	Snooping bool
	// Strict gives the clients' segment a switch on which no cluster MAC works. See Segment.SetStrict.
	Strict bool
	// UserNamespaces makes each node an unprivileged container: its programs are root only in a user namespace.
	UserNamespaces bool
	// Services of every node's config.
	Services map[string]Service
	// Lease of every node's config; default 300 ms.
	Lease time.Duration
	// Mature of every node's config: how long a node that came back gets no buckets.
	Mature string
	// LogLevel of the agents; default: debug.
	LogLevel string
	// Bin is the earshot program. Without it, nodes cannot run agents.
	Bin string
	// Dir has the nodes' files; default: a private tmpfs.
	Dir string
}

// Lab is a running network.
type Lab struct {
	Nodes   []*Node
	Clients []*Client
	Service *Segment // 192.168.56.0/24
	Cluster *Segment // 192.168.57.0/24, or nil
	Key     string   // the cluster key, from `earshot keygen`; empty without Bin

	switches *Namespace // holds the switches
	routers  []*Router
	dir      string
	options  Options
	cuts     map[cut]bool
}

const defaultLease = 300 * time.Millisecond

// New builds a lab. Call Close at the end.
func New(o Options) (*Lab, error) {
	if o.Lease == 0 {
		o.Lease = defaultLease
	}
	dir, err := os.MkdirTemp(o.Dir, "lab")
	if err != nil {
		return nil, err
	}
	l := &Lab{dir: dir, options: o, cuts: map[cut]bool{}}
	if err := l.build(); err != nil {
		return nil, errors.Join(fmt.Errorf("build lab: %w", err), l.Close())
	}
	return l, nil
}

func (l *Lab) build() error {
	var err error
	if l.switches, err = NewNamespace("switch"); err != nil {
		return err
	}
	if l.Service, err = l.segment("service", "eth1", 56); err != nil {
		return err
	}
	l.Service.strict = l.options.Strict
	if l.options.Apart {
		if l.Cluster, err = l.segment("cluster", "eth2", 57); err != nil {
			return err
		}
	}
	for i := range l.options.Clients {
		c, err := newClient(l.Service, i)
		if err != nil {
			return err
		}
		l.Clients = append(l.Clients, c)
	}
	for range l.options.Nodes {
		if _, err := l.AddNode(); err != nil {
			return err
		}
	}
	l.setPeers()
	return l.makeKey()
}

// segment creates the switch of 192.168.<number>.0/24.
func (l *Lab) segment(name, device string, number byte) (*Segment, error) {
	return newSegment(l.switches, Segment{
		Name: name, device: device, number: number,
		Prefix: netip.PrefixFrom(netip.AddrFrom4([4]byte{192, 168, number, 0}), 24),
		IPv6:   netip.PrefixFrom(netip.AddrFrom16([16]byte{0: 0xfd, 3: number}), 64),
	}, l.options.Snooping)
}

// AddNode adds a node with the cluster's key. Its config has all nodes as peers. The configs of the
// others stay as they are.
func (l *Lab) AddNode() (*Node, error) {
	n, err := newNode(l, len(l.Nodes))
	if err != nil {
		return nil, err
	}
	l.Nodes = append(l.Nodes, n)
	n.Config.Peers = l.peers()
	if err := l.routes(n); err != nil {
		return nil, err
	}
	if l.Key == "" {
		return n, nil
	}
	return n, n.WriteKey(l.Key)
}

func (l *Lab) peers() []string {
	var peers []string
	for _, n := range l.Nodes {
		peers = append(peers, n.Address())
	}
	return peers
}

// setPeers writes the addresses of all nodes into every node's config.
func (l *Lab) setPeers() {
	for _, n := range l.Nodes {
		n.Config.Peers = l.peers()
	}
}

// makeKey creates a cluster key and gives it to all nodes.
func (l *Lab) makeKey() error {
	if l.options.Bin == "" || len(l.Nodes) == 0 {
		return nil
	}
	r, err := l.Nodes[0].Run("keygen", "-")
	if err != nil {
		return err
	}
	if l.Key = strings.TrimSpace(r.Stdout); r.Code != 0 || l.Key == "" {
		return fmt.Errorf("earshot keygen: exit status %d: %s", r.Code, r.Stderr)
	}
	for _, n := range l.Nodes {
		if err := n.WriteKey(l.Key); err != nil {
			return err
		}
	}
	return nil
}

// Node returns the node of that name, or nil.
func (l *Lab) Node(name string) *Node {
	for _, n := range l.Nodes {
		if n.Name == name {
			return n
		}
	}
	return nil
}

// StartAll starts all agents that do not run.
func (l *Lab) StartAll() error {
	for _, n := range l.Nodes {
		if n.Running() {
			continue
		}
		if err := n.Start(); err != nil {
			return err
		}
	}
	return nil
}

// KillAll kills all agents at once.
func (l *Lab) KillAll() error {
	for _, n := range l.Nodes {
		if n.Running() {
			if err := n.agent.cmd.Process.Kill(); err != nil {
				return fmt.Errorf("kill agent of %s: %w", n.Name, err)
			}
		}
	}
	for _, n := range l.Nodes {
		if n.agent != nil {
			<-n.agent.Done()
		}
	}
	return nil
}

// LogTails returns the last lines of each agent's log.
func (l *Lab) LogTails(lines int) string {
	var b strings.Builder
	for _, n := range l.Nodes {
		log := strings.Split(strings.TrimSpace(n.Log()), "\n")
		log = log[max(0, len(log)-lines):]
		fmt.Fprintf(&b, "\nlog of %s:\n  %s", n.Name, strings.Join(log, "\n  "))
	}
	return b.String()
}

// Close kills all processes of the lab and removes it.
func (l *Lab) Close() error {
	var errs []error
	for _, n := range l.Nodes {
		errs = append(errs, n.close())
	}
	for _, c := range l.Clients {
		c.Close()
	}
	for _, r := range l.routers {
		r.close()
	}
	if l.switches != nil {
		l.switches.Close()
	}
	return errors.Join(append(errs, os.RemoveAll(l.dir))...)
}

// Start builds a lab for a test. If the test fails, it shows the agents' logs and the counters of
// their rules.
func Start(t TestingT, o Options) *Lab {
	t.Helper()
	l, err := New(o)
	if err != nil {
		t.Fatalf("%v", err)
	}
	t.Cleanup(func() {
		for _, n := range l.Nodes {
			if strings.Contains(n.Log(), "WARNING: DATA RACE") { // an agent that was built with -race
				t.Errorf("the agent of %s has a data race: see its log", n.Name)
			}
		}
		if t.Failed() {
			for _, n := range l.Nodes {
				counters, err := n.Counters()
				t.Logf("rules of %s: %v\n%slog of %s:\n%s", n.Name, err, counters, n.Name, n.DebugLog())
			}
		}
		if err := l.Close(); err != nil {
			t.Errorf("close lab: %v", err)
		}
	})
	return l
}
