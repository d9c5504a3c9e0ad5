package raftstore

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/mutants/switches"
	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

// storeDone is how long a test waits for what should take far less.
const storeDone = 5 * time.Minute

// testLease lets a leader keep its lead on a busy machine: Raft's timeouts are a quarter of it.
const testLease = 3 * time.Second

// logger writes the log of a test to standard error, if RAFTSTORE_LOG names a level.
func logger(name string) *slog.Logger {
	var least slog.Level
	if os.Getenv("RAFTSTORE_LOG") == "" || least.UnmarshalText([]byte(os.Getenv("RAFTSTORE_LOG"))) != nil {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: least})).With("store", name)
}

// given has the addresses that freeAddress has returned.
var given sync.Map

// freeAddress returns an unused address of this host, each only once. Its port is below those that the
// kernel gives to connections: one of them could take it while a node is stopped.
func freeAddress(t testing.TB) string {
	t.Helper()
	if m := socketsOf(t); m != nil {
		return m.freeAddress()
	}
	for range 1000 {
		address := fmt.Sprintf("127.0.0.1:%d", 10000+rand.IntN(20000))
		l, err := net.Listen("tcp", address)
		if err != nil {
			continue
		}
		l.Close()
		if _, again := given.LoadOrStore(address, true); !again {
			return address
		}
	}
	t.Fatal("no port is free")
	return ""
}

// TestMain keeps the nodes' data in memory, if it can. Elections are short here, and another program's
// writes to the disk would outlast them.
func TestMain(m *testing.M) {
	_, mutated := os.LookupEnv(switches.Variable) // a mutant may crash, and make mutants cleans only its own TMPDIR
	if info, err := os.Stat("/dev/shm"); err == nil && info.IsDir() && !mutated {
		_ = os.Setenv("TMPDIR", "/dev/shm") // it never fails
	}
	os.Exit(m.Run())
}

// fakeCoordinator is the coordinator of a store under test.
type fakeCoordinator struct {
	api     http.Handler
	answers bool                                                // its node serves clients
	file    []cluster.Definition                                // the services of its config file
	refuses error                                               // what Admit returns
	admits  func(cluster.Join) (settled func(error), err error) // if set, it is Admit
	grows   func() error                                        // if set, it is MayGrow
	// confirms is ConfirmedBy. Nil: all voters confirm.
	confirms func(term uint64, voters []cluster.Server) error
}

func (c fakeCoordinator) PeerAPI() http.Handler {
	if c.api == nil {
		return http.NotFoundHandler()
	}
	return c.api
}

func (c fakeCoordinator) Admit(_ context.Context, j cluster.Join) (func(error), error) {
	if c.admits != nil {
		return c.admits(j)
	}
	return func(error) {}, c.refuses
}

func (c fakeCoordinator) MayGrow() error {
	if c.grows == nil {
		return nil
	}
	return c.grows()
}

func (c fakeCoordinator) ConfirmedBy(term uint64, voters []cluster.Server) error {
	if c.confirms == nil {
		return nil
	}
	return c.confirms(term, voters)
}

func (c fakeCoordinator) HasLease() bool { return c.answers }

func (c fakeCoordinator) FileServices() []cluster.Definition { return c.file }

func (c fakeCoordinator) GiveUp(*cluster.State) []byte { return nil }

func (c fakeCoordinator) Confirm(uint64, string) bool { return true }

func (c fakeCoordinator) Confirmed(uint64, string, time.Time, []byte) {}

func (c fakeCoordinator) MessageTo(string, uint64) []byte { return nil }

func (c fakeCoordinator) Answer(uint64, string, []byte) []byte { return nil }

// node is a store under test that can be stopped and started again.
type node struct {
	t       testing.TB
	options Options
	agent   fakeCoordinator
	alone   bool // the store runs without the agent

	*Store
	cancel context.CancelFunc
	mu     sync.Mutex
	err    error
	ended  chan struct{}
}

// newNode describes a node. start starts it.
func newNode(t testing.TB, key transport.Key, name, listen string, peers ...string) *node {
	n := &node{t: t, options: Options{
		Name: name, Listen: listen, Peers: peers, Key: key, Weight: 1,
		DataDir: filepath.Join(t.TempDir(), name), Lease: testLease, Log: logger(name),
	}}
	if m := socketsOf(t); m != nil {
		n.options.sockets = m
	}
	t.Cleanup(n.stop)
	return n
}

func (n *node) start() *node {
	n.t.Helper()
	s, err := Open(n.options)
	require.NoError(n.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	n.Store, n.cancel, n.ended = s, cancel, make(chan struct{})
	go func() {
		defer close(n.ended)
		var agent Coordinator
		if !n.alone {
			agent = n.agent
		}
		err := s.Run(ctx, agent)
		n.mu.Lock()
		defer n.mu.Unlock()
		n.err = err
	}()
	return n
}

// stop ends Run, if it runs.
func (n *node) stop() {
	if n.cancel == nil {
		return
	}
	n.cancel()
	_ = n.wait() // a test that wants to know asks itself
	n.cancel = nil
}

// wait returns the error of Run.
func (n *node) wait() error {
	n.t.Helper()
	select {
	case <-n.ended:
	case <-time.After(storeDone):
		n.t.Fatalf("%s does not end", n.options.Name)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.err
}

// testCluster makes nodes that list each other, and starts none.
func testCluster(t testing.TB, n int) []*node {
	key := transport.GenerateKey()
	var all []string
	for range n {
		all = append(all, freeAddress(t))
	}
	var nodes []*node
	for i, listen := range all {
		nodes = append(nodes, newNode(t, key, fmt.Sprintf("n%d", i+1), listen, all...))
	}
	return nodes
}

// giveVotes does what the coordinator does: it gives up to five servers a vote.
func giveVotes(leader *node) {
	votes := 0
	for _, server := range leader.Servers() {
		if server.Voter {
			votes++
		}
	}
	for _, server := range leader.Servers() {
		if !server.Voter && votes < cluster.MaxVoters {
			votes++
			_ = leader.Vote(context.Background(), server, true) // the next look tries it again
		}
	}
}

// settle waits until all nodes know each other and agree about the leader. Each has also written down that
// it has joined: a disk without that counts as new, and is not refused as replaced or forgotten.
func settle(t testing.TB, nodes []*node) *node {
	t.Helper()
	var leader *node
	testenv.Eventually(t, "a settled cluster", func() bool {
		leader = nil
		for _, n := range nodes {
			if len(n.State().Nodes) != len(nodes) || len(n.Servers()) != len(nodes) {
				return false
			}
			if n.Leadership().Self {
				leader = n
				giveVotes(n)
			}
		}
		if leader == nil {
			return false
		}
		for _, n := range nodes {
			if n.Leadership().ServerID != leader.ServerID() || !n.disk.record().Joined {
				return false
			}
		}
		return true
	})
	return leader
}

func TestThreeNodesFormOneCluster(t *testing.T) {
	t.Parallel()
	nodes := testCluster(t, 3)
	for _, n := range nodes {
		n.start()
	}
	leader := settle(t, nodes)
	index, err := leader.Propose(t.Context(), cluster.Command{SetOut: &cluster.SetOut{Node: "n2", Out: true}})
	require.NoError(t, err)
	assert.Equal(t, index, leader.LastCommand())
	for _, n := range nodes {
		testenv.Eventually(t, "the command on "+n.options.Name, func() bool { return n.State().Nodes["n2"].Out })
		assert.Equal(t, index, n.State().Index, "the state of %s", n.options.Name)
	}
}
