package lease

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
)

// Each such request is an entry in the log, and the next grant would bring another.
func TestANodeThatMayNotServeAsksForNoRestartLeaseP33(t *testing.T) {
	for _, contested := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			u := newHolding(t)
			u.contested = contested
			u.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) {
				u.asked.Add(1)
				return protocol.Grant{Bound: 7}, nil
			}
			u.takeWantedRestartLease(t.Context())
			if asked := u.asked.Load() > 0; asked == contested {
				t.Errorf("beside a claim: %v, it has asked: %v", contested, asked)
			}
		})
	}
}

var (
	uncovered  = protocol.Grant{QuorumEnds: true, Uncovered: true}
	quorumEnds = protocol.Grant{QuorumEnds: true}
)

func TestARunningNodeCoversTheRestartsOfOthersP33(t *testing.T) {
	withHolder(t, "until the quorum is back", func(t *testing.T, u *holding) {
		process := u.Process.Load()
		u.leaderReplies(reply{Grant: uncovered, commits: 70 * ms})
		u.start(t)
		u.until(100 * ms)
		r := u.lastRequest()
		assert.Equal(t, [2]bool{true, false}, [2]bool{r.Restarting, r.Covered}, "during the commit: restarting, covered")
		u.until(120 * ms)
		r = u.lastRequest()
		assert.Equal(t, 120*ms, r.at, "the leader is told at")
		assert.Equal(t, [2]bool{true, true}, [2]bool{r.Restarting, r.Covered}, "after it: restarting, covered")
		assert.Equal(t, process+1, r.Process, "as the process")
		assert.Equal(t, 50*ms+restartHeld, u.kernelEnd(), "end of the lease")

		u.until(2 * time.Second)
		assert.Equal(t, "50 1550", u.askedAt(forRestart), "another one when three quarters are left")
		u.leaderReplies(reply{})
		u.until(2100 * ms)
		r = u.lastRequest()
		assert.Equal(t, [2]bool{}, [2]bool{r.Restarting, r.Covered}, "with the quorum: restarting, covered")
		assert.Equal(t, held, u.kernelLeft(), "lease")
		assert.Equal(t, 0, u.logged("level=WARN"), "warnings")
	})
	withHolder(t, "the restart lease expires", func(t *testing.T, u *holding) {
		u.leaderReplies(reply{Grant: uncovered})
		u.start(t)
		u.until(200 * ms)
		u.leaderReplies(reply{err: protocol.ErrNotReady})
		u.until(restartHeld - 100*ms)
		assert.True(t, u.lastRequest().Restarting, "restarting while it runs")
		u.until(restartHeld + 400*ms)
		assert.False(t, u.lastRequest().Restarting, "restarting after its end")
	})
	withHolder(t, "the commit fails", func(t *testing.T, u *holding) {
		u.leaderReplies(reply{Grant: uncovered, commits: never})
		u.start(t)
		u.until(1249 * ms)
		assert.Equal(t, 0, u.logged("level=WARN"), "warnings while it asks")
		u.until(1250 * ms)
		assert.Equal(t, 1, u.logged("level=WARN"), "warnings after four leases")
		assert.Equal(t, held, u.kernelLeft(), "lease")
	})
	withHolder(t, "the next grant would end its restart lease", func(t *testing.T, u *holding) {
		u.kernel.LeaseEnd = time.Now().Add(restartHeld)
		u.start(t)
		u.until(50 * ms)
		assert.Equal(t, "", u.askedAt(func(r protocol.Renewal) bool { return r.Covered }), "covered at")
	})
	withHolder(t, "it takes no restart leases", func(t *testing.T, u *holding) {
		u.configure(t, u.kernel, 300*ms, 300*ms)
		u.leaderReplies(reply{Grant: uncovered})
		u.start(t)
		u.until(100 * ms)
		assert.True(t, u.lastRequest().Covered, "covered")
		assert.Equal(t, "", u.askedAt(forRestart), "asks for one at")
	})
}

func TestHowLongALeavingAgentWaitsForTheOthersP33(t *testing.T) {
	waits, gone := reply{Grant: uncovered}, reply{err: protocol.ErrNotLeader}
	for name, c := range map[string]struct {
		lease       time.Duration
		first, then reply // the second after 310 ms
		want        time.Duration
	}{
		"they need nothing":     {300 * ms, reply{}, waits, 0},
		"they get their leases": {300 * ms, waits, reply{Grant: quorumEnds}, 325 * ms},
		"they never do":         {300 * ms, waits, waits, 1200 * ms},
		"with a short lease":    {120 * ms, waits, waits, time.Second},
		"there is no leader":    {300 * ms, gone, gone, 625 * ms},
		"the leader is lost":    {300 * ms, waits, gone, 925 * ms},
		"one request is lost":   {300 * ms, reply{takes: never}, reply{}, 325 * ms},
	} {
		withHolder(t, name, func(t *testing.T, u *holding) {
			u.configure(t, u.kernel, c.lease, 10*time.Second)
			u.leaderReplies(c.first)
			time.AfterFunc(310*ms, func() { u.leaderReplies(c.then) })
			u.start(t)
			u.Depart(t.Context())
			assert.Equal(t, c.want, time.Since(u.began), "waited")
			assert.True(t, u.lastRequest().Leaving, "leaving")
			assert.Equal(t, "", u.askedAt(forRestart), "covers itself at")
		})
	}
}
