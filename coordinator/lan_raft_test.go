package coordinator

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/raftstore"
	"earshot/raftstore/cluster"
)

// The machines of a lanCluster share one log. Each has as much of it as has reached it by TCP.

// lanDisk is what a machine's store keeps.
type lanDisk struct {
	logged    *cluster.State
	term      uint64
	armed     bool
	saved     []byte // the roles
	process   int64
	pendingIn bool
	losses    []raftstore.Loss
	fenced    map[string]uint64 // since which index, by service
}

const (
	// lanBeat is the time between two heartbeats, and lanElection the silence after which a leader is lost.
	lanBeat     = lanLease / 12
	lanElection = lanLease / 3
)

// reaches reports whether TCP passes between two agents. The caller holds the lock.
func (m *lanMachine) reaches(to *lanMachine) bool {
	return m.agent != nil && to.agent != nil && (m == to || !m.noTCP && !to.noTCP)
}

// hasMajority is for a caller that holds the lock.
func (m *lanMachine) hasMajority() bool {
	lead := 0
	for _, v := range m.lan.machines {
		switch {
		case v.voter && m.reaches(v):
			lead++
		case v.voter:
			lead--
		}
	}
	return lead > 0
}

// runRaft elects leaders and sends their heartbeats until ctx ends.
func (l *lanCluster) runRaft(ctx context.Context) {
	for protocol.Pause(ctx, lanBeat) {
		var beats []func()
		l.locked(func() {
			l.keepLeader()
			for _, m := range l.machines {
				if l.leader != nil && m != l.leader && l.leader.reaches(m) {
					beats = append(beats, l.heartbeat(m))
				}
			}
			l.replicate()
		})
		for _, beat := range beats {
			beat()
		}
	}
}

// keepLeader elects the first voter that can win, once it misses the leader. The caller holds the lock.
func (l *lanCluster) keepLeader() {
	if l.leader != nil && l.leader.hasMajority() {
		return
	}
	l.leader = nil
	for _, m := range l.machines {
		if m.voter && m.hasMajority() && time.Since(m.agent.store.heard) > lanElection {
			l.elect(m)
			return
		}
	}
}

// elect is for a caller that holds the lock.
func (l *lanCluster) elect(m *lanMachine) {
	l.history.Term++
	l.leader, l.elected = m, time.Now()
}

// replicate tells all agents what they can know of the log and its leader. The caller holds the lock.
func (l *lanCluster) replicate() {
	for _, m := range l.machines {
		if m.agent == nil {
			continue
		}
		s := m.agent.store
		lead, applied := s.lead, s.applied
		switch {
		case l.leader != nil && l.leader.reaches(m):
			m.term = l.history.Term
			s.lead = cluster.Leadership{Term: m.term, Addr: l.leader.name + ":7440", ServerID: "id-" + l.leader.name}
			if m == l.leader {
				s.lead.Self, s.lead.Since = true, l.elected
			} else {
				s.heard = time.Now()
			}
			if m.diskHangs == 0 {
				m.logged, s.applied = l.history.State, l.history.State
			}
		case s.lead.Self || time.Since(s.heard) > lanElection:
			s.lead = cluster.Leadership{Term: m.term}
		}
		if lead != s.lead || applied != s.applied {
			s.signal()
		}
	}
}

// heartbeat returns what package transport does for one. The caller holds the lock, but not for that.
func (l *lanCluster) heartbeat(m *lanMachine) func() {
	leader, follower, term, late := l.leader.agent, m.agent, l.history.Term, m.lateGrants
	from, to := "id-"+l.leader.name, "id-"+m.name
	return func() {
		asked, message := time.Now(), leader.MessageTo(to, term)
		if !follower.Confirm(term, from) {
			return
		}
		var answer []byte
		if !late {
			answer = follower.Answer(term, from, message)
		}
		m.noteRenewal(answer)
		leader.Confirmed(term, to, asked, answer)
	}
}

// lanPeers reaches the agents of the other machines through their PeerAPI.
func lanPeers(m *lanMachine) protocol.Peers {
	return api.NewPeers(&http.Client{Transport: lanTransport{m}})
}

var errNoTCP = errors.New("connection refused")

// lanTransport carries a machine's HTTP requests to the other agents.
type lanTransport struct{ m *lanMachine }

func (c lanTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	m, to := c.m, c.m.lan.node(strings.TrimSuffix(r.URL.Host, ":7440"))
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	var peer *lanAgent
	m.lan.locked(func() {
		m.calls = append(m.calls, r.URL.Path)
		if m.reaches(to) {
			peer = to.agent
		}
	})
	if peer == nil {
		return nil, errNoTCP
	}
	renews := r.URL.Path == protocol.PathRenew
	if renews {
		m.noteRenewal(body)
	}
	answer := httptest.NewRecorder()
	peer.PeerAPI().ServeHTTP(answer, httptest.NewRequestWithContext(r.Context(), r.Method, r.URL.Path, bytes.NewReader(body)))
	if renews && read(m, &m.lateGrants) {
		protocol.Pause(r.Context(), lanLease/2)
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return answer.Result(), nil
}

// A lanStore is the Store of one agent. The cluster's lock guards it.
type lanStore struct {
	m       *lanMachine
	applied *cluster.State
	lead    cluster.Leadership
	heard   time.Time
	changed []chan struct{}
	weight  int
	halted  error
	// meanwhile happens once, while the node makes its next request for a lease.
	meanwhile func()
}

func (s *lanStore) State() *cluster.State          { return read(s.m, &s.applied) }
func (s *lanStore) Newest() *cluster.State         { return read(s.m, &s.m.logged) }
func (s *lanStore) LastCommand() uint64            { return s.Newest().Index }
func (s *lanStore) LastChange() uint64             { return s.Newest().Index }
func (s *lanStore) Leadership() cluster.Leadership { return read(s.m, &s.lead) }
func (s *lanStore) LeaderHeard() time.Time         { return read(s.m, &s.heard) }
func (s *lanStore) Term() uint64                   { return read(s.m, &s.m.term) }
func (s *lanStore) Applied() (index, term uint64)  { return s.State().Index, s.Term() }
func (s *lanStore) ServerID() string               { return "id-" + s.m.name }
func (s *lanStore) Listen() string                 { return s.m.name + ":7440" }
func (s *lanStore) Armed() bool                    { return read(s.m, &s.m.armed) }
func (s *lanStore) Roles() []byte                  { return read(s.m, &s.m.saved) }
func (s *lanStore) Halted() error                  { return read(s.m, &s.halted) }
func (s *lanStore) Copied(index uint64) bool       { return index <= s.m.lan.state().Index }

func (s *lanStore) SetRoles(roles []byte) error     { return s.write(func() { s.m.saved = roles }) }
func (s *lanStore) SaveProcess(process int64) error { return s.write(func() { s.m.process = process }) }
func (s *lanStore) SetWeight(weight int)            { s.m.lan.locked(func() { s.weight = weight }) }

func (s *lanStore) Process() int64 {
	s.m.lan.locked(func() { s.m.process = max(s.m.process+1000, time.Now().UnixNano()) })
	return read(s.m, &s.m.process)
}

// The log of a lanCluster has no entries to compare, so Propose settles a pending in.
func (s *lanStore) SetPendingIn() error {
	return s.write(func() {
		s.m.pendingIn = true
		s.signal()
	})
}

func (s *lanStore) PendingIn() bool                { return read(s.m, &s.m.pendingIn) }
func (s *lanStore) FencedSince() map[string]uint64 { return read(s.m, &s.m.fenced) }

func (s *lanStore) Losses() []raftstore.Loss { return read(s.m, &s.m.losses) }

func (s *lanStore) AwaitLeadersLog(context.Context) error {
	if read(s.m, &s.m.logLags) {
		return errors.New("the log lags")
	}
	return nil
}

func (s *lanStore) SetArmed(armed bool) error {
	if read(s.m, &s.m.diskHangs) > 0 {
		return errors.New("the disk hangs")
	}
	return s.write(func() { s.m.armed = armed })
}

func (s *lanStore) write(change func()) error {
	s.m.lan.locked(change)
	return nil
}

// signal is for a caller that holds the lock.
func (s *lanStore) signal() {
	for _, changed := range s.changed {
		protocol.Signal(changed)
	}
}

func (s *lanStore) Changed() (<-chan struct{}, func()) {
	ch := make(chan struct{}, 1)
	s.m.lan.locked(func() { s.changed = append(s.changed, ch) })
	return ch, func() {
		s.m.lan.locked(func() { s.changed = slices.DeleteFunc(s.changed, func(c chan struct{}) bool { return c == ch }) })
	}
}

func (s *lanStore) Propose(ctx context.Context, c cluster.Command) (uint64, error) {
	if !protocol.Await(ctx, lanLease, func() bool { return read(s.m, &s.m.diskHangs) == 0 }) {
		return 0, cluster.ErrOutcomeUnknown
	}
	l := s.m.lan
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leader != s.m || !s.m.hasMajority() {
		return 0, cluster.ErrNotLeader
	}
	if l.onCommit != nil {
		l.onCommit(l.history.State, c)
	}
	err := l.history.Apply(c)
	if err == nil && c.SetOut != nil {
		l.node(c.SetOut.Node).pendingIn = false
	}
	l.replicate()
	return l.history.State.Index, err
}

func (s *lanStore) Servers() (all []cluster.Server) {
	s.m.lan.locked(func() {
		for _, m := range s.m.lan.machines {
			all = append(all, cluster.Server{ID: "id-" + m.name, Addr: m.name + ":7440", Voter: m.voter})
		}
	})
	return all
}

func (s *lanStore) Vote(_ context.Context, server cluster.Server, vote bool) error {
	return s.write(func() { s.m.lan.node(strings.TrimPrefix(server.ID, "id-")).voter = vote })
}

func (s *lanStore) Transfer(context.Context) error {
	l := s.m.lan
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range l.machines {
		if m != s.m && m.voter && s.m.reaches(m) {
			l.elect(m)
			l.replicate()
			return nil
		}
	}
	return errors.New("no other voter")
}

func (s *lanStore) Disk() raftstore.DiskState {
	return raftstore.DiskState{Waiting: read(s.m, &s.m.diskHangs)}
}

// Promise is for a voter that knows the node, and the same voters.
func (s *lanStore) Promise(n cluster.Node, voters uint64) bool {
	known := s.Newest().Nodes[n.Name]
	return !known.Failed && known.Changed == n.Changed && voters == cluster.VotersSum(s.Servers())
}

func (s *lanStore) CatchUp(index, term uint64) {
	s.m.lan.locked(func() {
		if s.applied.Index < s.m.logged.Index && index >= s.m.logged.Index && term >= s.m.term {
			s.applied = s.m.logged
			s.signal()
		}
	})
}

func (s *lanStore) Outlook(context.Context) raftstore.Outlook {
	o := raftstore.Outlook{Member: true}
	s.m.lan.locked(func() {
		for _, m := range s.m.lan.machines {
			if !s.m.reaches(m) {
				o.Contacts = append(o.Contacts, raftstore.Contact{Address: m.name + ":7440", Err: errNoTCP})
			}
		}
	})
	return o
}

// No scenario depends on the rest.

func (s *lanStore) Digest() cluster.Digest {
	event := take(s.m, &s.meanwhile)
	if event != nil {
		s.m.lan.locked(event)
	}
	return cluster.Digest{}
}

func (s *lanStore) FetchState(context.Context) error         { return nil }
func (s *lanStore) ConfirmVote(context.Context) error        { return nil }
func (s *lanStore) TestDisk(context.Context) error           { return nil }
func (s *lanStore) SharesHistory(context.Context) bool       { return true }
func (s *lanStore) ClearLosses() error                       { return s.unexpected("ClearLosses", "") }
func (s *lanStore) Resign()                                  {}
func (s *lanStore) Expel(_ context.Context, id string) error { return s.unexpected("Expel", id) }
func (s *lanStore) Reach(_ context.Context, at string) error { return s.unexpected("Reach", at) }

func (s *lanStore) Reads(_ context.Context, n cluster.Node) (int, error) { return n.Reads, nil }

func (s *lanStore) unexpected(method, argument string) error {
	s.m.lan.t.Errorf("%s calls %s(%s)", s.m.name, method, argument)
	return errors.ErrUnsupported
}
