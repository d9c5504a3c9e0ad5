package raftstore

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/jsonhttp"
	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

// A meeting is a lone voter that leads in term 2, and a scripted peer at the address b with the same log.
type meeting struct {
	*loneVoter
	testAgent
	peer        history
	failures    map[int]error // by the number of the request, from 1
	before      func()        // each answer
	requests    []string
	told        compareRequest
	reconnected bool    // the idle connections were closed before the first request
	served      summary // the last answer of this node
	gaveUp      []*cluster.State
}

// A twist changes a meeting before it begins.
type twist func(*meeting)

func inMeeting(t *testing.T, name string, twists []twist, test func(*meeting)) {
	asVoter(t, name, func(v *loneVoter) {
		m := &meeting{loneVoter: v, peer: historyOf("b", "a", "ab").at(2, 2), failures: map[int]error{}, before: func() {}}
		m.peer.Entries, m.peer.Term = []entrySum{v.sumOf(2)}, 2
		v.revert(0, "")
		v.histories.init()
		v.network, v.client, v.agent = fixedNetwork{}, &http.Client{Transport: m}, m
		v.options.Name, v.options.Lease, v.limit = "a", testLease, transport.NewLogLimit(v.log)
		m.leadWith(raft.Nonvoter)
		for _, change := range twists {
			change(m)
		}
		test(m)
	})
}

// leadWith starts a Raft that keeps its lead, though b never answers.
func (m *meeting) leadWith(b raft.ServerSuffrage) {
	config := raft.DefaultConfig()
	config.LocalID, config.Logger = "a", newRaftLog(m.log)
	config.HeartbeatTimeout, config.ElectionTimeout = time.Hour, time.Hour
	config.LeaderLeaseTimeout, config.CommitTimeout, config.SnapshotInterval = time.Hour, time.Hour, time.Hour
	log, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	_, wire := raft.NewInmemTransport("a")
	require.ErrorIs(m.t, m.raft().Shutdown().Error(), nil)
	require.ErrorIs(m.t, raft.BootstrapCluster(config, log, log, snapshots, wire, configuration("a")), nil)
	r, err := raft.NewRaft(config, fsm{m.Store}, log, log, snapshots, wire)
	require.ErrorIs(m.t, err, nil)
	m.t.Cleanup(func() { require.ErrorIs(m.t, r.Shutdown().Error(), nil) })
	<-r.LeaderCh()
	if b == raft.Voter {
		r.AddVoter("b", "b", 0, 0)
	} else {
		r.AddNonvoter("b", "b", 0, 0)
	}
	synctest.Wait()
	m.running = &runningRaft{raft: r}
	m.leads.Store(&cluster.Leadership{Self: true, Term: r.CurrentTerm(), Addr: "a", ServerID: "a"})
}

func (m *meeting) GiveUp(lost *cluster.State) []byte {
	m.gaveUp = append(m.gaveUp, lost)
	return []byte("its next roles")
}

func (m *meeting) CloseIdleConnections() { m.reconnected = len(m.requests) == 0 }

func (m *meeting) RoundTrip(q *http.Request) (*http.Response, error) {
	if q.URL.Host != "b" {
		<-q.Context().Done()
		return nil, errSilent
	}
	m.requests = append(m.requests, path.Base(q.URL.Path))
	m.before()
	err := errors.Join(m.failures[len(m.requests)], q.Context().Err())
	if err != nil {
		return nil, err
	}
	w := httptest.NewRecorder()
	var answer any
	switch q.URL.Path {
	case pathHello:
		answer = nodeInfo{Name: m.peer.Name, ServerID: m.peer.ServerID, Listen: "b", Index: m.peer.state.Index}
	case pathCompare:
		err = jsonhttp.ReadRequest(w, q, &m.told)
	default:
		m.peer.State, err = m.peer.state.Encode()
		answer = m.peer.summary
	}
	jsonhttp.Respond(w, http.StatusOK, answer)
	return w.Result(), err
}

// wantEnd checks what Run would return, and that the lease has ended with the history.
func (m *meeting) wantEnd(want error) {
	m.t.Helper()
	var e ending
	select {
	case e = <-m.histories.ending:
	default:
	}
	require.ErrorIs(m.t, e.err, want)
	assert.Equal(m.t, want != nil, len(m.gaveUp) == 1, "gave up once")
	assert.Equal(m.t, want != nil, string(e.roles) == "its next roles", "keeps its next roles")
	for _, lost := range m.gaveUp {
		assert.Equal(m.t, m.Newest().Sum(), lost.Sum(), "what it has lost")
	}
	assert.Equal(m.t, want != nil, m.serve(pathLog, logRequest{}) != http.StatusOK, "hides its history")
}

func (m *meeting) serve(path string, request any) (status int) {
	q, err := jsonhttp.NewRequest(m.t.Context(), http.MethodPost, "https://a"+path, request)
	require.ErrorIs(m.t, err, nil)
	w := httptest.NewRecorder()
	map[string]http.HandlerFunc{pathLog: m.serveLog, pathCompare: m.serveCompare, pathGone: m.serveGone}[path](w, q)
	m.served = summary{}
	require.ErrorIs(m.t, json.Unmarshal(w.Body.Bytes(), &m.served), nil)
	return w.Code
}

func peerIs(h history) twist {
	return func(m *meeting) {
		m.peer = h
		m.peer.Entries, m.peer.Term = []entrySum{{Index: h.state.Index, Term: 1}}, 2
	}
}

func failing(request int, err error) twist { return func(m *meeting) { m.failures[request] = err } }

func peerAhead(m *meeting)     { peerIs(historyOf("b", "a", "ab"))(m) }
func peerRecovered(m *meeting) { peerIs(historyOf("B", "B", "B").recovered("a").from("ab"))(m) }
func peerLoses(m *meeting)     { peerIs(historyOf("b", "b", "ab").at(3, 1))(m) }
func notLeading(m *meeting)    { m.leads.Store(nil) }
func hasEnded(m *meeting)      { require.ErrorIs(m.t, m.end(ending{err: ErrCopied}), ErrRolledBack) }

func bothVote(m *meeting) {
	m.leadWith(raft.Voter)
	if m.peer.leavesVoteTo("a") {
		m.peer.Servers = configuration("ab")
	}
}

func TestWhatComesOfAMeetingP39(t *testing.T) {
	olderRelease, retired := failing(1, errNoSuchPath), failing(1, transport.ErrRetiredKey)
	overtakes := func(m *meeting) {
		m.before = func() {
			if m.histories.yielding.Load() {
				peerLoses(m)
			}
		}
	}
	unstamped := func(m *meeting) { m.publish(cluster.NewState()) }
	original := func(m *meeting) { m.peer.ServerID, m.peer.Servers = "a", onlyServer("a", "b") }
	for name, c := range map[string]struct {
		twists    []twist
		requests  string
		want, end error
	}{
		"the same log":             {nil, "log", nil, nil},
		"an empty disk":            {[]twist{peerIs(historyOf("B", "", "").at(0, 0))}, "log", nil, nil},
		"no entries":               {[]twist{func(m *meeting) { m.peer.Entries = nil }}, "log", nil, nil},
		"no answer":                {[]twist{failing(1, errSilent)}, "log", errSilent, nil},
		"a longer log":             {[]twist{peerAhead}, "log log log", ErrRolledBack, ErrRolledBack},
		"before its election":      {[]twist{peerAhead, notLeading}, "log log log", ErrRolledBack, ErrRolledBack},
		"no state":                 {[]twist{peerAhead, failing(2, errSilent)}, "log log", errSilent, nil},
		"the peer yields, too":     {[]twist{peerAhead, failing(3, errSilent)}, "log log log", errSilent, nil},
		"it wins the second look":  {[]twist{peerAhead, overtakes}, "log log log meet", errPeerYields, nil},
		"the peer loses":           {[]twist{peerLoses}, "log log meet", errPeerYields, nil},
		"and does not yield":       {[]twist{peerLoses, failing(3, errSilent)}, "log log meet", errUnsettled, nil},
		"one of several voters":    {[]twist{peerAhead, bothVote}, "log log log", ErrRolledBack, ErrRolledBack},
		"a follower lags":          {[]twist{peerAhead, bothVote, notLeading}, "log", nil, nil},
		"the peer awaits its vote": {[]twist{bothVote, peerAhead, notLeading}, "log log log", ErrRolledBack, ErrRolledBack},
		"the vote has left it":     {[]twist{peerIs(historyOf("b", "bcd", "abcd")), notLeading}, "log log log", ErrRolledBack, ErrRolledBack},
		"a deposed leader lags":    {[]twist{peerAhead, bothVote, func(m *meeting) { m.peer.Term++ }}, "log", nil, nil},
		"several beside 0.5.0":     {[]twist{peerIs(historyOf("b", "ab", "ab").ofOlderRelease()), bothVote}, "log", nil, nil},
		"a recovery":               {[]twist{peerRecovered, bothVote, notLeading}, "log log log", ErrRolledBack, ErrRolledBack},
		"a log without stamps":     {[]twist{peerRecovered, bothVote, notLeading, unstamped}, "log log log", ErrRolledBack, ErrRolledBack},
		"another cluster":          {[]twist{peerIs(historyOf("B", "B", "AB"))}, "log log", errApart, nil},
		"it is forgotten":          {[]twist{peerIs(historyOf("b", "cde", "bcde"))}, "log log log", ErrRolledBack, ErrForgotten},
		"it has ended":             {[]twist{peerLoses, hasEnded}, "log log", ErrRolledBack, ErrCopied},
		"it ends once":             {[]twist{retired, hasEnded}, "log", ErrRolledBack, ErrCopied},
		"its key is retired":       {[]twist{retired}, "log", ErrRolledBack, ErrKeyReplaced},
		"it may get the new key":   {[]twist{retired, notLeading}, "log", transport.ErrRetiredKey, nil},
		"it is a clone":            {[]twist{original}, "log hello", ErrRolledBack, ErrCopied},
		"it has moved":             {[]twist{original, failing(2, errSilent)}, "log hello", nil, nil},
		"0.4 is a member":          {[]twist{olderRelease, peerIs(historyOf("b", "", "").recovered(""))}, "log hello", nil, nil},
		"0.4 was recovered":        {[]twist{olderRelease, peerRecovered}, "log hello", ErrRolledBack, ErrForgotten},
		"0.4 has gone":             {[]twist{olderRelease, failing(2, errSilent)}, "log hello", errSilent, nil},
		"0.4 has another disk":     {[]twist{olderRelease, peerIs(historyOf("B", "", ""))}, "log hello", nil, nil},
		"0.4 is a stranger":        {[]twist{olderRelease, peerIs(historyOf("x", "", "").recovered(""))}, "log hello", nil, nil},
	} {
		inMeeting(t, name, c.twists, func(m *meeting) {
			_, err := m.compare(m.t.Context(), "b", false)
			require.ErrorIs(m.t, err, c.want)
			assert.Equal(m.t, c.requests, strings.Join(m.requests, " "), "requests")
			assert.Equal(m.t, errors.Is(err, errPeerYields), m.told.Forked, "tells of a fork")
			m.wantEnd(c.end)
		})
	}
}

func TestANodeThatOnlyLagsKeepsItsLogP39(t *testing.T) {
	lags := []twist{peerAhead, bothVote, notLeading}
	forked := compareRequest{Address: "b", Forked: true}
	for name, c := range map[string]struct {
		twists  []twist
		request any
		end     error
	}{
		"a refused node asks":    {lags, compareRequest{Address: "b"}, nil},
		"it asks the only voter": {[]twist{peerAhead}, compareRequest{Address: "b"}, ErrRolledBack},
		"the sender has a fork":  {lags, forked, ErrRolledBack},
		"it lacks nothing":       {nil, forked, nil},
		"it has no log":          {[]twist{peerAhead, func(m *meeting) { m.logs.used.Store(false) }}, forked, nil},
		"a garbled request":      {[]twist{peerAhead}, map[string]string{"address": "b", "forked": "?"}, nil},
	} {
		inMeeting(t, name, c.twists, func(m *meeting) {
			assert.Equal(m.t, c.end != nil, m.serve(pathCompare, c.request) == http.StatusOK, "yields")
			m.wantEnd(c.end)
		})
	}
	for leader, want := range map[string]bool{"": true, "self": true, "loser": true, "another": false} {
		lead := cluster.Leadership{ServerID: leader, Self: leader == "self"}
		if (compareRequest{Loser: "loser"}).showsFork(lead) != want {
			t.Errorf("told by a loser, with the leader %q: want %v", leader, want)
		}
	}
}

func TestARefusalStandsUnlessAHistoryEndsP40(t *testing.T) {
	for name, c := range map[string]struct {
		twists        []twist
		refusal, want error
	}{
		"the peer yields":  {nil, ErrForgotten, nil},
		"this node yields": {[]twist{peerRecovered}, ErrReplaced, nil},
		"neither does":     {[]twist{failing(3, errSilent)}, ErrForgotten, ErrForgotten},
		"another refusal":  {nil, ErrNameTaken, ErrNameTaken},
	} {
		inMeeting(t, name, c.twists, func(m *meeting) {
			require.ErrorIs(m.t, m.compareAfterRefusal(m.t.Context(), c.refusal), c.want)
			assert.False(m.t, m.told.Forked, "tells of a fork")
		})
	}
}

func TestWhenRaftWaitsForAMeetingP40(t *testing.T) {
	followed := func(m *meeting) { m.histories.mayBeStale.Store(false) }
	voted := func(m *meeting) { contacts{m.Store}.Voted("b", m.Term()) }
	votedEarlier := func(m *meeting) { contacts{m.Store}.Voted("b", m.Term()-1) }
	broke := func(m *meeting) { contacts{m.Store}.Broke("b") }
	asked := func(m *meeting) { _ = m.approve("b", "b") } // the next answer counts
	waited := func(*meeting) { time.Sleep(checkPause) }
	failed := func(m *meeting) { m.State().Nodes["b"] = cluster.Node{ServerID: "b", Failed: true} }
	slow := func(m *meeting) { m.before = func() { time.Sleep(transport.DialTimeout(testLease) + testLease/2) } }
	unknown := func(m *meeting) { delete(m.State().Nodes, "b") }
	for name, c := range map[string]struct {
		twists   []twist
		requests int
		approved bool
	}{
		"an ordinary election":   {[]twist{bothVote, followed, voted}, 0, true},
		"a cold start":           {[]twist{bothVote, voted}, 1, true},
		"no vote in this term":   {[]twist{bothVote, followed, votedEarlier}, 1, true},
		"a broken connection":    {[]twist{bothVote, followed, voted, asked, broke}, 1, true},
		"a failed node":          {[]twist{bothVote, followed, voted, failed}, 1, true},
		"an unknown server":      {[]twist{bothVote, followed, voted, unknown}, 1, true},
		"a meeting has failed":   {[]twist{bothVote, voted, failing(1, errSilent), asked, followed}, 2, true},
		"a follower":             {[]twist{bothVote, notLeading}, 0, true},
		"the only voter":         {[]twist{followed, notLeading}, 1, true},
		"an approval lasts":      {[]twist{asked}, 1, true},
		"but not beyond the end": {[]twist{asked, hasEnded}, 1, false},
		"a slow answer":          {[]twist{slow}, 1, true},
		"an older release":       {[]twist{failing(1, errNoSuchPath)}, 2, true},
		"another server":         {[]twist{peerIs(historyOf("c", "", "").at(0, 0))}, 1, false},
		"Raft does not run":      {[]twist{func(m *meeting) { m.running = nil }}, 0, false},
		"nothing was settled":    {[]twist{peerIs(historyOf("x", "", "xb").leaderless()), failing(3, errSilent), asked}, 3, false},
		"another cluster":        {[]twist{peerIs(historyOf("x", "x", "x")), asked}, 2, false},
		"a second later":         {[]twist{peerLoses, failing(3, errSilent), asked, waited}, 6, false},
	} {
		inMeeting(t, name, c.twists, func(m *meeting) {
			assert.Equal(m.t, c.approved, m.approve("b", "b") == nil, "approved")
			assert.Equal(m.t, c.requests, len(m.requests), "requests")
		})
	}
	inMeeting(t, "a node without a vote", []twist{followed}, func(m *meeting) {
		m.raftSees("acd")
		assert.False(m.t, m.needsComparison("b", approval{}), "needs a meeting")
	})
}

func TestALeaderMeetsAllBeforeItsFirstGrantP40(t *testing.T) {
	confirm := func(m *meeting, limit time.Duration) error {
		ctx, cancel := context.WithTimeout(m.t.Context(), limit)
		defer cancel()
		return m.ConfirmVote(ctx)
	}
	silentNode := func(m *meeting) { m.State().Nodes["c"] = cluster.Node{Listen: "c"} }
	inMeeting(t, "once to the end", []twist{silentNode}, func(m *meeting) {
		m.noteLeader() // itself
		notLeading(m)
		m.noteLeader() // none
		require.ErrorIs(m.t, confirm(m, testLease/2), context.DeadlineExceeded)
		for range 2 {
			require.ErrorIs(m.t, confirm(m, 2*testLease), nil)
			assert.Equal(m.t, 2, len(m.requests), "requests")
		}
	})
	inMeeting(t, "it has followed another leader", nil, func(m *meeting) {
		m.leads.Store(&cluster.Leadership{Term: m.Term(), Addr: "b"})
		m.noteLeader()
		require.ErrorIs(m.t, confirm(m, testLease), nil)
		assert.Equal(m.t, 0, len(m.requests), "requests")
	})
	inMeeting(t, "a store without an agent loses", []twist{peerAhead}, func(m *meeting) {
		m.agent = nil
		require.ErrorIs(m.t, confirm(m, testLease), context.DeadlineExceeded)
	})
	inMeeting(t, "a silent node does not undo a loss", []twist{silentNode, peerRecovered}, func(m *meeting) {
		require.ErrorIs(m.t, confirm(m, 2*testLease), context.DeadlineExceeded)
		m.wantEnd(ErrRolledBack)
	})
}

func TestWhoLooksForOtherHistoriesP40(t *testing.T) {
	diskOfB := func(id string) twist {
		return func(m *meeting) { m.State().Nodes["b"] = cluster.Node{ServerID: id, Listen: "b"} }
	}
	silence := func(m *meeting) { contacts{m.Store}.Silent() }
	for name, c := range map[string]struct {
		twists   []twist
		requests int
	}{
		"a cluster at rest":            {[]twist{diskOfB("b")}, 0},
		"a leader after a recovery":    {[]twist{diskOfB("")}, 1},
		"its follower":                 {[]twist{diskOfB(""), notLeading}, 0},
		"the only voter hears nothing": {[]twist{silence, silence}, 1},
		"one of several voters":        {[]twist{bothVote, silence}, 0},
	} {
		inMeeting(t, name, c.twists, func(m *meeting) {
			ctx, cancel := context.WithTimeout(m.t.Context(), time.Second)
			defer cancel()
			m.compareGivenUp(ctx)
			givenUp := len(m.requests)
			require.ErrorIs(m.t, m.compareSilent(ctx), nil)
			assert.Equal(m.t, c.requests, len(m.requests), "requests")
			assert.Equal(m.t, c.requests > givenUp, m.reconnected, "new connections after a silence")
		})
	}
}

func TestOnlyAnotherMachineIsAnOriginalP40(t *testing.T) {
	asVoter(t, "it is no clone", func(v *loneVoter) {
		original := nodeInfo{ServerID: "a", Listen: "old"}
		v.network = fixedNetwork{}
		v.client = &http.Client{Transport: neighbours{"a": original, "alias": {ServerID: "a", Listen: "a"}}}
		require.ErrorIs(v.t, v.checkOriginal(v.t.Context(), onlyServer("a", "alias")), nil)
		require.ErrorIs(v.t, v.checkOriginal(v.t.Context(), onlyServer("a", "a")), nil) // it asks nobody
	})
}

func TestAnEmptyDiskHasNoHistoryToLoseP39(t *testing.T) {
	inMeeting(t, "beside its former one", []twist{peerIs(historyOf("b", "b", "Ab")), notLeading}, func(m *meeting) {
		m.peer.state.Nodes["a"] = cluster.Node{Name: "a", ServerID: "A"}
		m.logs.newest.Store(0)
		m.publish(cluster.NewState())
		m.serve(pathCompare, compareRequest{Address: "b"})
		m.wantEnd(nil)
	})
}
