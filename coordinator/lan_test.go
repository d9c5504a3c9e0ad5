package coordinator

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/coordtest"
	"earshot/coordinator/lease/survivor"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness/health"
	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// lanCluster is a cluster of a few whole agents, for the tests of what connects their parts. Unlike coordinator/sim it has
// no Raft and no random faults, so a scenario is cheap. lan_raft_test.go and lan_machine_test.go have its fakes.
// The names of its tests begin with TestWired, by which the list of mutants selects them.
type lanCluster struct {
	t        *testing.T
	timing   protocol.Timing
	machines []*lanMachine
	running  sync.WaitGroup

	mu      sync.Mutex // guards what follows, and the fields of all machines
	history *coordtest.History
	// onCommit is called with each command and the state before it. It may be nil.
	onCommit func(*cluster.State, cluster.Command)
	leader   *lanMachine
	elected  time.Time
	journal  bytes.Buffer
}

const (
	lanLease = 300 * time.Millisecond
	// lanBuckets can be shared evenly by two or three nodes.
	lanBuckets = 6
	// witnessName is the node that only votes, if a lanCluster has it.
	witnessName = "w"
)

// A machine outlasts its agents.
type lanMachine struct {
	lan    *lanCluster
	name   string
	kernel *lanKernel
	// configure changes the config of each further agent.
	configure func(*Config)

	lanFaults
	lanDisk
	voter    bool
	agent    *lanAgent // nil while none runs
	verdict  map[string]health.Verdict
	measured map[string]health.Measured
	gateway  spec.GatewayState

	// What the agents have done.
	renewals []protocol.Renewal
	calls    []string // the paths of their requests
	roles    []string // the runs of on_role
}

// lanFaults are what is wrong with one machine.
type lanFaults struct {
	noTCP     bool
	noBeacons bool // no frame passes between it and other nodes
	deaf      bool // none reaches it
	// lateGrants: the leader's answers take half a lease.
	lateGrants bool
	// diskHangs is how long the oldest write has waited, if none ends.
	diskHangs time.Duration
	noLeases  bool // its kernel takes none
	// The firewall closes all ports, the servers reset new connections, or something drops those that are open.
	portsClosed, refusesClients, dropsSegments bool
	wrongSource                                bool // replies leave from another address
	noClients                                  bool
	noUplink                                   bool // the segment test sees neither a client nor a gateway
	logLags                                    bool // it cannot make sure that it has all of the leader's log
}

// lanAgent is one process.
type lanAgent struct {
	*Coordinator
	store   *lanStore
	wire    *lanWire
	control *lanSocket
	end     context.CancelFunc
	ended   chan struct{}
	err     error // of Run
}

// service returns a definition with an address of its own.
func service(name, quorumLoss string, changes ...func(*cluster.Definition)) cluster.Definition {
	d := coordtest.Definition(name, lanBuckets)
	d.Address = netip.PrefixFrom(netip.AddrFrom4([4]byte{192, 0, 2, name[0]}), 24)
	d.MAC, d.Ports, d.QuorumLoss = fmt.Sprintf("01:00:5e:00:02:%02x", name[0]), []string{"tcp/80"}, quorumLoss
	for _, change := range changes {
		change(&d)
	}
	return d.Settled()
}

func only(nodes ...string) func(*cluster.Definition) {
	return func(d *cluster.Definition) { d.Nodes = nodes }
}

func oneActive(roleBy string) func(*cluster.Definition) {
	return func(d *cluster.Definition) { d.Active, d.RoleBy = cluster.ActiveOne, roleBy }
}

// onLAN plays a scenario with a node for each letter. No agent runs yet. Of two nodes, the first one has the vote.
func onLAN(t *testing.T, names string, services []cluster.Definition, play func(*testing.T, *lanCluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		timing, err := protocol.NewTiming(lanLease, 4*time.Millisecond, 10*time.Second)
		require.NoError(t, err)
		l := &lanCluster{t: t, timing: timing, history: coordtest.NewHistory(t)}
		for i, name := range strings.Split(names, "") {
			l.history.Must(cluster.Command{Join: &cluster.Join{
				Name: name, ServerID: "id-" + name, Listen: name + ":7440", Weight: 1, Witness: name == witnessName,
				Reads: cluster.NewestFormat, Lease: lanLease,
			}})
			m := &lanMachine{lan: l, name: name, voter: i == 0 || len(names) > 2, verdict: map[string]health.Verdict{}}
			m.kernel = newLANKernel(m)
			l.machines = append(l.machines, m)
		}
		for _, d := range services {
			l.history.Must(cluster.Command{Define: &cluster.Define{Seed: 7, Definition: d}})
		}
		l.history.Replan()
		l.history.Formed()
		for _, m := range l.machines {
			m.logged = l.history.State
		}
		ctx, end := context.WithCancel(t.Context())
		l.running.Go(func() { l.runRaft(ctx) })
		defer l.close(end)
		play(t, l)
	})
}

func (l *lanCluster) close(endRaft func()) {
	for _, m := range l.machines {
		m.kill()
	}
	endRaft()
	l.running.Wait()
	time.Sleep(time.Minute) // calls that nobody waits for end by themselves
	if l.t.Failed() {
		l.t.Log(l.journal.String())
	}
}

// Write keeps the agents' logs.
func (l *lanCluster) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.journal.Write(line)
}

func (l *lanCluster) node(name string) *lanMachine {
	return l.machines[slices.IndexFunc(l.machines, func(m *lanMachine) bool { return m.name == name })]
}

// locked reads or changes the fields of the cluster and its machines.
func (l *lanCluster) locked(do func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do()
}

// read returns a field of a machine.
func read[T any](m *lanMachine, field *T) T {
	m.lan.mu.Lock()
	defer m.lan.mu.Unlock()
	return *field
}

// state is the committed one.
func (l *lanCluster) state() *cluster.State {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.history.State
}

// commit is an operator's command.
func (l *lanCluster) commit(c cluster.Command) {
	l.t.Helper()
	_, err := read(l.machines[0], &l.leader).agent.store.Propose(l.t.Context(), c)
	require.NoError(l.t, err)
}

// lanPoll is the time between two looks at a condition.
const lanPoll = 10 * time.Millisecond

func (l *lanCluster) await(what string, holds func() bool) {
	l.t.Helper()
	l.within(40*lanLease, what, holds)
}

func (l *lanCluster) within(limit time.Duration, what string, holds func() bool) {
	l.t.Helper()
	for end := time.Now().Add(limit); ; time.Sleep(lanPoll) {
		synctest.Wait()
		if holds() {
			return
		}
		if time.Now().After(end) {
			l.t.Fatalf("not within %v: %s; web: %s", limit, what, l.shares("web"))
		}
	}
}

func (l *lanCluster) throughout(span time.Duration, what string, holds func() bool) {
	l.t.Helper()
	for end := time.Now().Add(span); time.Now().Before(end); time.Sleep(lanPoll) {
		synctest.Wait()
		if !holds() {
			l.t.Fatalf("not throughout %v: %s; web: %s", span, what, l.shares("web"))
		}
	}
}

// shares says how many buckets each kernel answers for, such as "a3 b3".
func (l *lanCluster) shares(service string) string {
	var all []string
	for _, m := range l.machines {
		left, _ := m.kernel.LeaseLeft()
		s := m.kernel.Service(service)
		if open := s.Own.Union(s.TakenOver).Len(); left > 0 && open > 0 {
			all = append(all, fmt.Sprint(m.name, open))
		}
	}
	return strings.Join(all, " ")
}

func (l *lanCluster) awaitShares(service, want string) {
	l.t.Helper()
	l.await(service+" is served by "+want, func() bool { return l.shares(service) == want })
}

func (l *lanCluster) keepsShares(span time.Duration, service, want string) {
	l.t.Helper()
	l.throughout(span, service+" is served by "+want, func() bool { return l.shares(service) == want })
}

// start starts all agents, and waits until each has a lease and has heard the others.
func (l *lanCluster) start() {
	l.t.Helper()
	for _, m := range l.machines {
		m.start()
	}
	for _, m := range l.machines {
		l.await(m.name+" has a lease", m.facts().HasLease)
	}
	time.Sleep(2 * lanLease)
}

// start starts an agent. It has applied nothing until it hears a leader.
func (m *lanMachine) start() {
	l := m.lan
	ctx, end := context.WithCancel(l.t.Context())
	a := &lanAgent{store: &lanStore{m: m, applied: cluster.NewState()}, wire: newLANWire(m), end: end, ended: make(chan struct{})}
	a.control = &lanSocket{IdleListener: coordtest.NewIdleListener()}
	cfg := Config{Node: m.name, Version: "v-" + m.name, Timing: l.timing, Witness: m.name == witnessName, Load: lanLoad{}}
	var kernel Kernel
	if !cfg.Witness {
		kernel, cfg.BeaconKey, cfg.Health, cfg.RoleHook = m.kernel, []byte("key"), lanHealth{m}, lanRoleHook{m}
		cfg.Wire, cfg.Segment, cfg.Network, cfg.Handshakes, cfg.Firewall = a.wire, a.wire, a.wire, a.wire, lanFirewall{a.wire}
		cfg.Successor, cfg.KeepSYNs = a.wire, 100
	}
	if m.configure != nil {
		m.configure(&cfg)
	}
	a.Coordinator = New(cfg, a.store, kernel, lanPeers(m), slog.New(slog.NewTextHandler(l, nil)).With("on", m.name))
	l.locked(func() { m.agent = a })
	l.running.Go(func() {
		defer close(a.ended)
		a.err = a.Run(ctx, a.control, func() {})
		l.locked(func() { m.agent = nil })
	})
	time.Sleep(time.Microsecond) // so the scenario acts between the agent's steps, and not at the same moment
}

// kill ends the agent at once. The kernel keeps its lease.
func (m *lanMachine) kill() {
	a := read(m, &m.agent)
	if a == nil {
		return
	}
	a.end()
	<-a.ended
	if a.err != nil && !errors.Is(a.err, context.Canceled) {
		m.lan.t.Errorf("the agent of %s ends with: %v", m.name, a.err)
	}
}

// powerOff also empties the kernel.
func (m *lanMachine) powerOff() {
	m.kill()
	k := m.kernel
	k.Mu.Lock()
	defer k.Mu.Unlock()
	k.Index, k.HasIndex, k.Rules, k.LeaseEnd = 0, false, spec.Ruleset{}, time.Time{}
}

// suffer replaces the faults of a machine.
func (m *lanMachine) suffer(f lanFaults) {
	m.lan.locked(func() { m.lanFaults = f })
	if a := read(m, &m.agent); a != nil {
		protocol.Signal(a.wire.rulesChanged)
	}
}

// unchecked is the verdict before the first result.
var unchecked = health.Verdict{State: health.Unknown}

// setVerdict sets the verdict of a health check.
func (m *lanMachine) setVerdict(service string, v health.Verdict) {
	m.lan.locked(func() { m.verdict[service] = v })
}

// suppose gives the agent another state than the log has, and tells none of its parts.
func (m *lanMachine) suppose(change func(*cluster.State)) *cluster.State {
	st, _ := m.lan.state().Apply(m.lan.state().Index, 0, cluster.Command{NoOp: &cluster.NoOp{}})
	change(st)
	m.lan.locked(func() { m.agent.store.applied = st })
	return st
}

// servedOnlyBy changes the nodes of web, and moves no bucket.
func servedOnlyBy(nodes ...string) func(*cluster.State) {
	return func(st *cluster.State) {
		web := st.Services["web"]
		web.Nodes = nodes
		st.Services["web"] = web
	}
}

func changeNode(name string, change func(*cluster.Node)) func(*cluster.State) {
	return func(st *cluster.State) {
		n := st.Nodes[name]
		change(&n)
		st.Nodes[name] = n
	}
}

// noteRenewal keeps a request for a lease, as it has left the machine.
func (m *lanMachine) noteRenewal(message []byte) {
	var r protocol.Renewal
	if json.Unmarshal(message, &r) == nil && r.Node != "" {
		m.lan.locked(func() { m.renewals = append(m.renewals, r) })
	}
}

// The scenarios look into an agent by the methods below.

// facts are what the parts of the agent can learn of their node.
func (m *lanMachine) facts() *thisNode { return read(m, &m.agent).node }

// status is what the node knows without asking another.
func (m *lanMachine) status() api.Status { return read(m, &m.agent).server.Reporter.Local() }

// served is the state that its status shows.
func (m *lanMachine) served() *cluster.State { return read(m, &m.agent).server.Reporter.Store.State() }

// warns returns the subjects of the node's own warnings of a kind.
func (m *lanMachine) warns(kind warning.Kind) (subjects []string) {
	for _, w := range m.facts().Report().Warnings {
		if w.Is(kind) {
			subjects = append(subjects, w.Subject)
		}
	}
	return subjects
}

// view names the facts that hold.
func (m *lanMachine) view() string {
	n := m.facts()
	silent, _ := n.ClaimsFor()
	_, promised := n.Promised()
	waits := !n.MayBegin()
	r := n.Renewal()
	all := []string{
		when(n.HasLease(), "answers"), when(promised, "promised"), when(n.Alone(), "alone"), when(waits, "waits"),
		when(r.Claims, "claims"), when(r.LastNode, "as-last"), when(r.HoldsBack, "holds-back"), when(n.successor.PeerClaims(), "peer-claims"),
		when(silent != "", "survives="+silent), when(n.Claimant() != "", "claimant="+n.Claimant()), when(n.LastNode() != "", "last="+n.LastNode()),
	}
	if x := n.promises; x != nil {
		all = append(all, when(!x.HasLeader(), "leaderless"), when(x.Claims() != r.Claims, "promises-disagree"))
	}
	return strings.Join(slices.DeleteFunc(all, func(s string) bool { return s == "" }), " ")
}

func when(holds bool, word string) string {
	if holds {
		return word
	}
	return ""
}

func (m *lanMachine) assertView(want string) {
	m.lan.t.Helper()
	assert.Equal(m.lan.t, want, m.view(), m.name)
}

// realSurvivor is for tests that call the functions of its config.
func (n *thisNode) realSurvivor() *survivor.Survivor { return n.survivor.(*survivor.Survivor) }
