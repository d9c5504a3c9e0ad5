package lease

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
)

// The leader waits for the node from when it got the request, however long the commit takes.
func TestARestartLeaseCountsFromItsRequestP1(t *testing.T) {
	for name, c := range map[string]struct{ commits, sent time.Duration }{
		"a slow commit":                {400 * ms, 0},
		"it needs a second request":    {700 * ms, 650 * ms},
		"and a third, which waits 8 L": {2 * time.Second, 1900 * ms},
	} {
		withHolder(t, name, func(t *testing.T, u *holding) {
			u.leaderReplies(reply{commits: c.commits})
			assert.NoError(t, u.TakeRestartLease(t.Context()))
			assert.Equal(t, c.sent+c.commits, time.Since(u.began), "waited")
			assert.Equal(t, c.sent+restartHeld, u.kernelEnd(), "end of the lease")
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
		withHolder(t, name, func(t *testing.T, u *holding) {
			u.configure(t, u.kernel, 300*ms, c.restartLease)
			u.leaderReplies(reply{commits: never})
			assert.False(t, u.TakeRestartLease(within(t, 3500*ms)) == nil, "taken")
			assert.Equal(t, c.want, u.askedAt(forRestart), "requests")
		})
	}
}

func TestUnderWhichRestartLeaseAnAgentEndsP33(t *testing.T) {
	const inherited = 5 * time.Second
	for name, c := range map[string]struct {
		inherits    time.Duration
		first, then reply // the agent ends after 60 ms, and the second reply counts from then
		waits, ends time.Duration
		restarts    int64 // that the process has ended
	}{
		"its first":          {ends: 60*ms + restartHeld},
		"a new one":          {inherits: inherited, first: reply{Grant: quorumEnds}, ends: 60*ms + restartHeld},
		"the inherited one":  {inherits: inherited, first: reply{Grant: quorumEnds}, then: reply{err: protocol.ErrNotLeader}, waits: 600 * ms, ends: inherited, restarts: 1},
		"the quorum is back": {inherits: inherited, first: reply{Grant: quorumEnds}, then: reply{commits: 700 * ms}, waits: 1950 * ms, ends: 1310*ms + restartHeld, restarts: 1},
		"the cover that was on its way": {
			first: reply{Grant: uncovered, commits: 30 * ms}, then: reply{err: protocol.ErrNotLeader},
			waits: 3 * time.Second, ends: 50*ms + restartHeld, restarts: 2,
		},
	} {
		withHolder(t, name, func(t *testing.T, u *holding) {
			process := u.Process.Load()
			u.kernel.LeaseEnd = time.Now().Add(c.inherits)
			u.leaderReplies(c.first)
			u.start(t)
			u.until(60 * ms)
			u.leaderReplies(c.then)
			assert.NoError(t, u.TakeRestartLease(within(t, 3*time.Second)))
			assert.Equal(t, c.waits, time.Since(u.began)-60*ms, "waited")

			u.leaderReplies(reply{})
			u.until(4 * time.Second) // no grant shortens it
			assert.Equal(t, c.ends, u.kernelEnd(), "end of the lease")
			r := u.lastRequest()
			assert.Equal(t, [3]bool{true, true, false}, [3]bool{r.Restarting, r.Covered, r.NoLease}, "restarting, covered, no lease")
			assert.Equal(t, c.restarts, r.Process-process, "process")
		})
	}
}

// The leader would commit one, and wait for its end.
func TestANodeThatCannotTakeARestartLeaseAsksForNoneS2(t *testing.T) {
	withHolder(t, "it claims", func(t *testing.T, u *holding) {
		u.BeginClaim()
		assert.Same(t, errClaims, u.TakeRestartLease(t.Context()))
		assert.Equal(t, "", u.askedAt(forRestart), "requests")
		assert.False(t, u.lastRequest().Restarting, "restarting")
	})
	withHolder(t, "it has quit", func(t *testing.T, u *holding) {
		assert.NoError(t, u.Quit())
		assert.Same(t, errClaims, u.TakeRestartLease(t.Context()))
		assert.Equal(t, "", u.askedAt(forRestart), "requests")
		assert.True(t, u.lastRequest().Restarting, "restarting")
	})
}
