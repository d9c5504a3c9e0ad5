package leader

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// fakeVoters is a store and its peers with three voters, of which this node,
// a, is one. The test says what the others answer.
type fakeVoters struct {
	coordtest.Store
	mu    sync.Mutex
	terms map[string]uint64 // of each voter that can be reached
	// before is how long ago each last answered an earlier term, as it says.
	before map[string]time.Duration
	delay  time.Duration // of each answer, on its way back
	more   []cluster.Server
	probes int
}

func (v *fakeVoters) Servers() []cluster.Server {
	return append([]cluster.Server{
		{ID: "id-a", Addr: "a:7440", Voter: true}, {ID: "id-b", Addr: "b:7440", Voter: true},
		{ID: "id-c", Addr: "c:7440", Voter: true}, {ID: "id-d", Addr: "d:7440"},
	}, v.more...)
}

func (v *fakeVoters) Call(ctx context.Context, addr, _ string, request, answer any) error {
	p := request.(protocol.Probe)
	v.mu.Lock()
	v.probes++
	term, reached := v.terms[addr]
	before, says := v.before[addr]
	delay := v.delay
	v.mu.Unlock()
	select {
	case <-time.After(delay):
	case <-ctx.Done():
		return ctx.Err()
	}
	if !reached || term > p.Term {
		return errors.New("refused")
	}
	a := protocol.ProbeAnswer{Term: p.Term, Nonce: p.Nonce}
	if says {
		a.Before = &before
	}
	*answer.(*protocol.ProbeAnswer) = a
	return nil
}

func (v *fakeVoters) quorum(t *testing.T) *quorum {
	if v.History == nil {
		v.History = coordtest.NewHistory(t)
	}
	return &newLeaderAmong(t, 300*time.Millisecond, v, v).quorum
}

func TestLeaderIsConfirmedByAMajorityOfVotersAlone(t *testing.T) {
	for name, tc := range map[string]struct {
		terms map[string]uint64
		want  error
	}{
		"both others":                {map[string]uint64{"b:7440": coordtest.Term, "c:7440": coordtest.Term}, nil},
		"one other":                  {map[string]uint64{"c:7440": coordtest.Term}, nil},
		"one that lags":              {map[string]uint64{"c:7440": coordtest.Term - 1}, nil},
		"none":                       {nil, errNoQuorum},
		"only one without a vote":    {map[string]uint64{"d:7440": coordtest.Term}, errNoQuorum},
		"another leader was elected": {map[string]uint64{"b:7440": coordtest.Term + 1, "c:7440": coordtest.Term + 1}, errNoQuorum},
	} {
		synctest.Test(t, func(t *testing.T) {
			v := &fakeVoters{terms: tc.terms}
			assert.ErrorIs(t, v.quorum(t).confirm(t.Context(), coordtest.Term), tc.want, name)
		})
	}
}

func TestNoVoterConfirmsNoLeader(t *testing.T) {
	err := new(fakeVoters).quorum(t).probeMajority(nil, protocol.Probe{Term: coordtest.Term}, anyAnswer)
	assert.EqualError(t, err, "no quorum confirms the leader: 0 of 0: no node votes")
}

// TestAnswersUnderWayDoNotConfirmP2: the voters answered before the request
// came in, and elected another leader since.
func TestAnswersUnderWayDoNotConfirmP2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := &fakeVoters{terms: map[string]uint64{"b:7440": coordtest.Term, "c:7440": coordtest.Term}, delay: 50 * time.Millisecond}
		q := v.quorum(t)
		first := make(chan error, 1)
		go func() { first <- q.confirm(t.Context(), coordtest.Term) }()
		time.Sleep(20 * time.Millisecond) // the first round is asked, its answers are under way
		v.mu.Lock()
		v.terms = map[string]uint64{"b:7440": coordtest.Term + 1, "c:7440": coordtest.Term + 1}
		v.mu.Unlock()
		require.ErrorIs(t, q.confirm(t.Context(), coordtest.Term), errNoQuorum, "a request after the election")
		assert.NoError(t, <-first, "a request before the election")
	})
}

func TestRequestsThatWaitShareAProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := &fakeVoters{terms: map[string]uint64{"b:7440": coordtest.Term, "c:7440": coordtest.Term}}
		q := v.quorum(t)
		var asking sync.WaitGroup
		for range 100 {
			asking.Go(func() {
				assert.NoError(t, q.confirm(t.Context(), coordtest.Term))
			})
		}
		asking.Wait()
		synctest.Wait() // one answer makes the majority: the other may come later
		require.Equal(t, 2, v.probes, "probes for requests that came at once")
	})
}
