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
			f := newHolderFixture(t)
			f.contested = contested
			f.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) {
				f.asked.Add(1)
				return protocol.Grant{Bound: 7}, nil
			}
			f.takeWantedRestartLease(t.Context())
			if asked := f.asked.Load() > 0; asked == contested {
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
	withHolder(t, "until the quorum is back", func(t *testing.T, f *holderFixture) {
		process := f.Process.Load()
		f.leaderReplies(leaderReply{Grant: uncovered, commits: 70 * ms})
		f.start(t)
		f.until(100 * ms)
		r := f.lastRequest()
		assert.Equal(t, [2]bool{true, false}, [2]bool{r.Restarting, r.Covered}, "during the commit: restarting, covered")
		f.until(120 * ms)
		r = f.lastRequest()
		assert.Equal(t, 120*ms, r.at, "when the leader is told")
		assert.Equal(t, [2]bool{true, true}, [2]bool{r.Restarting, r.Covered}, "after it: restarting, covered")
		assert.Equal(t, process+1, r.Process, "as the process")
		assert.Equal(t, 50*ms+restartHeld, f.kernelEnd(), "end of the lease")

		f.until(2 * time.Second)
		assert.Equal(t, "50 1550", f.askedAt(forRestart), "another one when three quarters are left")
		f.leaderReplies(leaderReply{})
		f.until(2100 * ms)
		r = f.lastRequest()
		assert.Equal(t, [2]bool{}, [2]bool{r.Restarting, r.Covered}, "with the quorum: restarting, covered")
		assert.Equal(t, held, f.kernelLeft(), "lease")
		assert.Equal(t, 0, f.logged("level=WARN"), "warnings")
	})
	withHolder(t, "the restart lease expires", func(t *testing.T, f *holderFixture) {
		f.leaderReplies(leaderReply{Grant: uncovered})
		f.start(t)
		f.until(200 * ms)
		f.leaderReplies(leaderReply{err: protocol.ErrNotReady})
		f.until(restartHeld - 100*ms)
		assert.True(t, f.lastRequest().Restarting, "restarting while it runs")
		f.until(restartHeld + 400*ms)
		assert.False(t, f.lastRequest().Restarting, "restarting after its end")
	})
	withHolder(t, "the commit fails", func(t *testing.T, f *holderFixture) {
		f.leaderReplies(leaderReply{Grant: uncovered, commits: never})
		f.start(t)
		f.until(1249 * ms)
		assert.Equal(t, 0, f.logged("level=WARN"), "warnings while it asks")
		f.until(1250 * ms)
		assert.Equal(t, 1, f.logged("level=WARN"), "warnings after four leases")
		assert.Equal(t, held, f.kernelLeft(), "lease")
	})
	withHolder(t, "the next grant would end its restart lease", func(t *testing.T, f *holderFixture) {
		f.kernel.LeaseEnd = time.Now().Add(restartHeld)
		f.start(t)
		f.until(50 * ms)
		assert.Equal(t, "", f.askedAt(func(r protocol.Renewal) bool { return r.Covered }), "requests that say it is covered")
	})
	withHolder(t, "it takes no restart leases", func(t *testing.T, f *holderFixture) {
		f.configure(t, f.kernel, 300*ms, 300*ms)
		f.leaderReplies(leaderReply{Grant: uncovered})
		f.start(t)
		f.until(100 * ms)
		assert.True(t, f.lastRequest().Covered, "covered")
		assert.Equal(t, "", f.askedAt(forRestart), "requests for a restart lease")
	})
}

func TestHowLongALeavingAgentWaitsForTheOthersP33(t *testing.T) {
	waits, gone := leaderReply{Grant: uncovered}, leaderReply{err: protocol.ErrNotLeader}
	for name, c := range map[string]struct {
		lease       time.Duration
		first, then leaderReply // the second after 310 ms
		want        time.Duration
	}{
		"they need nothing":     {lease: 300 * ms, then: waits, want: 0},
		"they get their leases": {lease: 300 * ms, first: waits, then: leaderReply{Grant: quorumEnds}, want: 325 * ms},
		"they never do":         {lease: 300 * ms, first: waits, then: waits, want: 1200 * ms},
		"with a short lease":    {lease: 120 * ms, first: waits, then: waits, want: time.Second},
		"there is no leader":    {lease: 300 * ms, first: gone, then: gone, want: 625 * ms},
		"the leader is lost":    {lease: 300 * ms, first: waits, then: gone, want: 925 * ms},
		"one request is lost":   {lease: 300 * ms, first: leaderReply{takes: never}, want: 325 * ms},
	} {
		withHolder(t, name, func(t *testing.T, f *holderFixture) {
			f.configure(t, f.kernel, c.lease, 10*time.Second)
			f.leaderReplies(c.first)
			time.AfterFunc(310*ms, func() { f.leaderReplies(c.then) })
			f.start(t)
			f.Depart(t.Context())
			assert.Equal(t, c.want, time.Since(f.began), "waited")
			assert.True(t, f.lastRequest().Leaving, "leaving")
			assert.Equal(t, "", f.askedAt(forRestart), "requests for a restart lease")
		})
	}
}
