package raftstore

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

// A node that cannot read its weight joins with the one that the cluster knows.
func TestUnknownWeightIsTheOneThatTheClusterKnows(t *testing.T) {
	s := &Store{options: Options{Name: "a"}}
	s.state.Store(cluster.NewState())
	s.SetWeight(-1)
	if got := s.ownWeight(); got != 1 {
		t.Errorf("a new node has weight %d", got)
	}
	state := cluster.NewState()
	state.Nodes["a"] = cluster.Node{Name: "a", Weight: 4}
	s.state.Store(state)
	if got := s.ownWeight(); got != 4 {
		t.Errorf("a known node has weight %d", got)
	}
	s.SetWeight(0)
	if got := s.ownWeight(); got != 0 {
		t.Errorf("a last resort has weight %d", got)
	}
}

func TestAProcessStartsAboveTheNumberThatWasSavedV1(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := openNew(t)
		first, id := s.Process(), s.ServerID()
		s = reopen(t, s) // at the same time
		if first < time.Now().UnixNano() || s.Process() <= first || s.ServerID() != id {
			t.Errorf("server %s has process %d, and then server %s has %d", id, first, s.ServerID(), s.Process())
		}
		taken := first + int64(24*time.Hour)
		err := s.SaveProcess(taken)
		s.Close()
		if err != nil || s.SaveProcess(taken+1) == nil {
			t.Errorf("a write fails with %v, or one to a closed store does not", err)
		}
		if got := reopen(t, s).Process(); got <= taken {
			t.Errorf("process %d after %d", got, taken)
		}
	})
}

func TestOptionsSetRoleWeightAndJoinOnlyI1(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := openNew(t)
		s.options.JoinOnly, s.options.Witness, s.options.Weight = true, true, 7
		s = reopen(t, s)
		if !s.joinOnly || s.ownJoin().Weight != 7 {
			t.Errorf("it only joins: %v, with weight %d", s.joinOnly, s.ownJoin().Weight)
		}
		err := errors.Join(os.WriteFile(filepath.Join(s.options.DataDir, LeaveToForm), nil, 0o600), s.disk.bootstrap(s.Listen()))
		s = reopen(t, s)
		if err != nil || s.joinOnly {
			t.Errorf("it only joins, although it may form a cluster: %v", err)
		}
		s.Close()
		s.options.Witness = false
		_, err = Open(s.options)
		assert.ErrorIs(t, err, ErrOtherRole, "a witness becomes a node")
	})
}

func TestOnlyANodeWithAPortInvitesI7(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := openNew(t)
		defer s.Close()
		i := transport.Invitation{Until: time.Now().Add(time.Minute)}
		if code, err := s.Invite(i); err != nil || code == (transport.Code{}) {
			t.Errorf("code %v: %v", code, err)
		}
		simulated := Store{network: fakeNetwork{}}
		_, err := simulated.Invite(i)
		assert.Error(t, err, "a simulated node invites")
	})
}

// signalled takes the signal of Changed, if there is one.
func signalled(changed <-chan struct{}) bool {
	select {
	case <-changed:
		return true
	default:
		return false
	}
}

func TestEachListenerHearsOfANewStateP3(t *testing.T) {
	asVoter(t, "until it leaves", func(v *loneVoter) {
		first, _ := v.Changed()
		second, leave := v.Changed()
		third, _ := v.Changed()
		heard := func() [3]bool { return [3]bool{signalled(first), signalled(second), signalled(third)} }
		assert.Equal(v.t, [3]bool{}, heard(), "at first")
		v.commit(joinEntry("c"))
		v.commit(joinEntry("d"))
		assert.Equal(v.t, [3]bool{true, true, true}, heard(), "after two changes")
		assert.Equal(v.t, [3]bool{}, heard(), "a second signal")
		leave()
		v.commit(joinEntry("e"))
		assert.Equal(v.t, [3]bool{true, false, true}, heard(), "after one has left")
	})
}

// follow returns the leadership that a listener of the node has read at its last signal.
func (n *node) follow() func() cluster.Leadership {
	changed, leave := n.Changed()
	s, ctx := n.Store, n.t.Context()
	seen := make(chan cluster.Leadership)
	go func() {
		defer leave()
		for last := s.Leadership(); ctx.Err() == nil; {
			select {
			case <-changed:
				last = s.Leadership()
			case seen <- last:
			case <-ctx.Done():
			}
		}
	}()
	return func() cluster.Leadership {
		synctest.Wait()
		return <-seen
	}
}

func TestEveryNodeTellsWhoLeadsP2P6(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, old := newCluster(t, 3)
		told := map[*node]func() cluster.Leadership{}
		for _, n := range nodes {
			told[n] = n.follow()
		}
		time.Sleep(testLease)
		began, oldTerm := time.Now(), old.Term()
		require.NoError(t, old.Transfer(t.Context()))
		leader := settle(t, nodes)
		elected := time.Now()
		time.Sleep(testLease)
		for _, n := range nodes {
			got := told[n]()
			want := cluster.Leadership{Term: oldTerm + 1, Addr: leader.Listen(), ServerID: leader.ServerID()}
			if n == leader && !got.Since.Before(began) && !got.Since.After(elected) {
				want.Self, want.Since = true, got.Since
			}
			if got != want || n.Term() != want.Term {
				t.Errorf("%s tells %+v in term %d, want %+v", n.options.Name, got, n.Term(), want)
			}
			server := cluster.Server{ID: n.ServerID(), Addr: n.options.Listen, Voter: true}
			if !slices.Contains(old.Servers(), server) {
				t.Errorf("%+v is not among %+v", server, old.Servers())
			}
		}

		for _, n := range nodes {
			if n != old {
				n.stop()
			}
		}
		if got := told[leader](); got != (cluster.Leadership{}) || leader.Term() != 0 || leader.Servers() != nil {
			t.Errorf("a stopped leader tells %+v in term %d, of %v", got, leader.Term(), leader.Servers())
		}
		stopped := time.Now()
		testenv.Eventually(t, "no leader", func() bool { return told[old]() == cluster.Leadership{Term: old.Term()} })
		if heard := old.LeaderHeard(); !heard.After(elected) || heard.After(stopped) {
			t.Errorf("the leader was heard at %v, but led from %v to %v", heard, elected, stopped)
		}
	})
}

// Raft changes its role and its term a moment before the store learns of that.
func TestOnlyTheLeaderOfTheTermSaysThatItLeadsP2(t *testing.T) {
	inComparison(t, "it led an earlier term", nil, func(f *compareFixture) {
		f.leads.Store(&cluster.Leadership{Self: true, Term: f.Term() - 1})
		assert.Equal(f.t, cluster.Leadership{Term: f.Term()}, f.Leadership(), "leadership")
	})
	asVoter(t, "it has stepped down", func(v *loneVoter) {
		v.leads.Store(&cluster.Leadership{Self: true, Term: v.Term()})
		assert.Equal(v.t, cluster.Leadership{Term: v.Term()}, v.Leadership(), "leadership")
	})
}
