package survivor

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// claimSteps is a lease and a kernel that note what they are asked to do. One step may fail.
type claimSteps struct {
	fakeLease
	fakeKernel
	fails string
	asked []string
}

func (s *claimSteps) do(step string) error {
	s.asked = append(s.asked, step)
	if step == s.fails {
		return errors.ErrUnsupported
	}
	return nil
}

func (s *claimSteps) BeginClaim() bool { return s.do("begin") == nil }
func (s *claimSteps) Revoke() error    { return s.do("revoke") }
func (s *claimSteps) EndClaim()        { s.asked = append(s.asked, "end") }

func (s *claimSteps) AnswerAll(_ context.Context, st *cluster.State) error {
	if st == nil {
		return s.do("close")
	}
	return s.do("open")
}

func TestAClaimIsAnnouncedWhileTheKernelMayHaveItS10(t *testing.T) {
	claim := (*lonely).claim
	for name, c := range map[string]struct {
		do            func(*lonely, context.Context)
		fails, steps  string
		before, after bool // the claim is announced
	}{
		"it begins":               {claim, "", "begin open", false, true},
		"a grant was faster":      {claim, "begin", "begin", false, false},
		"the kernel refuses it":   {claim, "open", "begin open revoke close end", false, false},
		"it is withdrawn":         {(*lonely).withdraw, "", "revoke close end", true, false},
		"its lease stays":         {(*lonely).withdraw, "revoke", "revoke", true, true},
		"its rules stay":          {(*lonely).withdraw, "close", "revoke close", true, true},
		"the log has it":          {(*lonely).enter, "", "close end", true, false},
		"the map cannot be taken": {(*lonely).enter, "close", "close", true, true},
	} {
		l := newLonely(t)
		parts := &claimSteps{fails: c.fails}
		l.Lease, l.Kernel = parts, parts
		l.setClaiming(c.before)
		c.do(l, t.Context())
		steps := strings.Join(parts.asked, " ")
		if steps != c.steps || l.claims() != c.after {
			t.Errorf("%s: steps %q and claims %v, want %q and %v", name, steps, l.claims(), c.steps, c.after)
		}
	}
}

// slowMap is a kernel that takes three leases for a map, and a lease whose grants end at a fixed time.
type slowMap struct {
	fakeLease
	fakeKernel
	air
	grantEnd time.Time
	beacons  atomic.Int64
}

func (s *slowMap) GrantedUntil(uint64) time.Time { return s.grantEnd }

func (*slowMap) AskKernel([]spec.Address) error { return nil }

func (s *slowMap) SendBeacon([]spec.Address, []byte) error {
	s.beacons.Add(1)
	return nil
}

func (*slowMap) AnswerAll(context.Context, *cluster.State) error {
	time.Sleep(3 * testLease)
	return nil
}

func TestGrantsProlongAClaimWhileItsMapIsWrittenS12(t *testing.T) {
	for name, c := range map[string]struct {
		claim, grant, want time.Duration
		peerIsBack         bool
	}{
		"a longer grant":        {claim: testLease, grant: 2 * testLease, want: 2 * testLease},
		"a shorter grant":       {claim: testLease, grant: testLease / 2, want: testLease},
		"the claim has expired": {grant: 2 * testLease},
		"the peer is back":      {claim: testLease, grant: 2 * testLease, want: testLease, peerIsBack: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, began := newLonely(t), time.Now()
			if !c.peerIsBack {
				l.history.Die("b")
			}
			parts := &slowMap{grantEnd: began.Add(c.grant)}
			parts.until = began.Add(c.claim)
			l.Lease, l.Kernel, l.Wire = parts, parts, parts
			l.enter(t.Context())
			got := parts.until.Sub(began)
			if got != c.want || parts.beacons.Load() < int64(3*testLease/interval) {
				t.Errorf("%s: the claim lasts %v, want %v; %d beacons", name, got, c.want, parts.beacons.Load())
			}
		})
	}
}

// A voter whose port opens waits only half an interval for this reply. Then it accepts the claimant's clients.
func TestAClaimantRepliesWhileItsRulesAreWrittenS17(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, parts := newLonely(t), &slowMap{}
		parts.air = air{news: make(chan struct{}, 1), beacons: [][]byte{beacon{process: 9, number: 5}.encode(l.Key, "b")}}
		l.Lease, l.Kernel, l.Wire = parts, parts, parts
		written := make(chan error)
		go func() { written <- l.writeRules(t.Context(), l.history.State) }()
		for range 2 { // the second time, the beacon is old
			protocol.Signal(parts.news)
			synctest.Wait()
			if parts.beacons.Load() != 1 {
				t.Errorf("%d replies, want 1", parts.beacons.Load())
			}
		}
		err := <-written
		if err != nil {
			t.Error(err)
		}
	})
}
