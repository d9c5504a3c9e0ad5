package lease

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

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
		expect(t, "during the commit: restarting, covered", [2]bool{r.Restarting, r.Covered}, [2]bool{true, false})
		u.until(120 * ms)
		r = u.lastRequest()
		expect(t, "the leader is told at", r.at, 120*ms)
		expect(t, "after it: restarting, covered", [2]bool{r.Restarting, r.Covered}, [2]bool{true, true})
		expect(t, "as the process", r.Process, process+1)
		expect(t, "end of the lease", u.kernelEnd(), 50*ms+restartHeld)

		u.until(2 * time.Second)
		expect(t, "another one when three quarters are left", u.askedAt(forRestart), "50 1550")
		u.leaderReplies(reply{})
		u.until(2100 * ms)
		r = u.lastRequest()
		expect(t, "with the quorum: restarting, covered", [2]bool{r.Restarting, r.Covered}, [2]bool{})
		expect(t, "lease", u.kernelLeft(), held)
		expect(t, "warnings", u.logged("level=WARN"), 0)
	})
	withHolder(t, "the restart lease expires", func(t *testing.T, u *holding) {
		u.leaderReplies(reply{Grant: uncovered})
		u.start(t)
		u.until(200 * ms)
		u.leaderReplies(reply{err: protocol.ErrNotReady})
		u.until(restartHeld - 100*ms)
		expect(t, "restarting while it runs", u.lastRequest().Restarting, true)
		u.until(restartHeld + 400*ms)
		expect(t, "restarting after its end", u.lastRequest().Restarting, false)
	})
	withHolder(t, "the commit fails", func(t *testing.T, u *holding) {
		u.leaderReplies(reply{Grant: uncovered, commits: never})
		u.start(t)
		u.until(1249 * ms)
		expect(t, "warnings while it asks", u.logged("level=WARN"), 0)
		u.until(1250 * ms)
		expect(t, "warnings after four leases", u.logged("level=WARN"), 1)
		expect(t, "lease", u.kernelLeft(), held)
	})
	withHolder(t, "the next grant would end its restart lease", func(t *testing.T, u *holding) {
		u.kernel.LeaseEnd = time.Now().Add(restartHeld)
		u.start(t)
		u.until(50 * ms)
		expect(t, "covered at", u.askedAt(func(r protocol.Renewal) bool { return r.Covered }), "")
	})
	withHolder(t, "it takes no restart leases", func(t *testing.T, u *holding) {
		u.configure(t, u.kernel, 300*ms, 300*ms)
		u.leaderReplies(reply{Grant: uncovered})
		u.start(t)
		u.until(100 * ms)
		expect(t, "covered", u.lastRequest().Covered, true)
		expect(t, "asks for one at", u.askedAt(forRestart), "")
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
			expect(t, "waited", time.Since(u.began), c.want)
			expect(t, "leaving", u.lastRequest().Leaving, true)
			expect(t, "covers itself at", u.askedAt(forRestart), "")
		})
	}
}
