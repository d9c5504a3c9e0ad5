package lease

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
)

// The leader waits for the node from when it got the request, however long the commit takes.
func TestARestartLeaseCountsFromItsRequestP1(t *testing.T) {
	for name, c := range map[string]struct{ commits, sent time.Duration }{
		"a slow commit":                {commits: 400 * ms, sent: 0},
		"it needs a second request":    {commits: 700 * ms, sent: 650 * ms},
		"and a third, which waits 8 L": {commits: 2 * time.Second, sent: 1900 * ms},
	} {
		withHolder(t, name, func(t *testing.T, f *holderFixture) {
			f.leaderReplies(leaderReply{commits: c.commits})
			assert.NoError(t, f.TakeRestartLease(t.Context()))
			assert.Equal(t, c.sent+c.commits, time.Since(f.began), "waited")
			assert.Equal(t, c.sent+restartHeld, f.kernelEnd(), "end of the lease")
		})
	}
}

func TestEachRequestForARestartLeaseWaitsLongerUpToALimit(t *testing.T) {
	for name, c := range map[string]struct {
		restartLease time.Duration
		want         string
	}{
		"the restart lease":   {1500 * ms, "0 650 1900 3450"},
		"at least two leases": {400 * ms, "0 650 1300 1950 2600 3250"},
	} {
		withHolder(t, name, func(t *testing.T, f *holderFixture) {
			f.configure(t, f.kernel, 300*ms, c.restartLease)
			f.leaderReplies(leaderReply{commits: never})
			assert.Error(t, f.TakeRestartLease(within(t, 3500*ms)))
			assert.Equal(t, c.want, f.askedAt(forRestart), "requests")
		})
	}
}

func TestUnderWhichRestartLeaseAnAgentEndsP33(t *testing.T) {
	const inherited = 5 * time.Second
	for name, c := range map[string]struct {
		inherits    time.Duration
		first, then leaderReply // the agent ends after 60 ms, and the second reply counts from then
		waits, ends time.Duration
		restarts    int64 // that the process has ended
	}{
		"its first":          {ends: 60*ms + restartHeld},
		"a new one":          {inherits: inherited, first: leaderReply{Grant: quorumEnds}, ends: 60*ms + restartHeld},
		"the inherited one":  {inherits: inherited, first: leaderReply{Grant: quorumEnds}, then: leaderReply{err: protocol.ErrNotLeader}, waits: 600 * ms, ends: inherited, restarts: 1},
		"the quorum is back": {inherits: inherited, first: leaderReply{Grant: quorumEnds}, then: leaderReply{commits: 700 * ms}, waits: 1950 * ms, ends: 1310*ms + restartHeld, restarts: 1},
		"the cover that was on its way": {
			first: leaderReply{Grant: uncovered, commits: 30 * ms}, then: leaderReply{err: protocol.ErrNotLeader},
			waits: 3 * time.Second, ends: 50*ms + restartHeld, restarts: 2,
		},
	} {
		withHolder(t, name, func(t *testing.T, f *holderFixture) {
			process := f.Process.Load()
			f.kernel.LeaseEnd = time.Now().Add(c.inherits)
			f.leaderReplies(c.first)
			f.start(t)
			f.until(60 * ms)
			f.leaderReplies(c.then)
			assert.NoError(t, f.TakeRestartLease(within(t, 3*time.Second)))
			assert.Equal(t, c.waits, time.Since(f.began)-60*ms, "waited")

			f.leaderReplies(leaderReply{})
			f.until(4 * time.Second) // no grant shortens it
			assert.Equal(t, c.ends, f.kernelEnd(), "end of the lease")
			r := f.lastRequest()
			assert.Equal(t, [3]bool{true, true, false}, [3]bool{r.Restarting, r.Covered, r.NoLease}, "restarting, covered, no lease")
			assert.Equal(t, c.restarts, r.Process-process, "process")
		})
	}
}

// refusingKernel takes no lease.
type refusingKernel struct{ noKernel }

func (refusingKernel) Lease(time.Time) error { return errors.ErrUnsupported }

// The leader has granted the restart lease, and would wait for its end.
func TestARestartLeaseThatTheKernelRefusesIsEnded(t *testing.T) {
	withHolder(t, "the agent ends", func(t *testing.T, f *holderFixture) {
		process := f.Process.Load()
		f.Holder.kernel = refusingKernel{}
		f.leaderReplies(leaderReply{})
		assert.ErrorIs(t, f.TakeRestartLease(t.Context()), errors.ErrUnsupported)
		assert.False(t, f.lastRequest().Restarting, "the last request tells of a restart")
		assert.Equal(t, process+1, f.lastRequest().Process, "a new process number ends the restart")
	})
}

// The leader would commit one, and wait for its end.
func TestANodeThatCannotTakeARestartLeaseAsksForNoneS2(t *testing.T) {
	withHolder(t, "it claims", func(t *testing.T, f *holderFixture) {
		f.BeginClaim()
		assert.Same(t, errClaims, f.TakeRestartLease(t.Context()))
		assert.Equal(t, "", f.askedAt(forRestart), "requests")
		assert.False(t, f.lastRequest().Restarting, "restarting")
	})
	withHolder(t, "it has quit", func(t *testing.T, f *holderFixture) {
		assert.NoError(t, f.Quit())
		assert.Same(t, errClaims, f.TakeRestartLease(t.Context()))
		assert.Equal(t, "", f.askedAt(forRestart), "requests")
		assert.True(t, f.lastRequest().Restarting, "restarting")
	})
}
