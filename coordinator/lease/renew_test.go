package lease

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"earshot/coordinator/metrics"
	"earshot/coordinator/protocol"
)

func TestWhenANodeAsksItsLeader(t *testing.T) {
	withHolder(t, "six times in a lease, and later after a heartbeat", func(t *testing.T, u *holding) {
		u.leaderReplies(reply{Grant: protocol.Grant{Progress: protocol.ProgressOfAll{"b": {Applied: 3}}}})
		u.start(t)
		u.until(160 * ms)
		expect(t, "renewed by a heartbeat", signalled(u.Renewed), false)
		u.heartbeat(protocol.Grant{Progress: protocol.ProgressOfAll{"c": {Applied: 4}}})
		expect(t, "renewed by a heartbeat", signalled(u.Renewed), true)
		u.until(320 * ms)
		expect(t, "requests", u.askedAt(ordinary), "50 50 100 150 260 310") // the second reports the first lease
		expect(t, "progress from a reply", u.board.All()["b"].Applied, 3)
		expect(t, "progress from a heartbeat", u.board.All()["c"].Applied, 4)
	})
	withHolder(t, "not while it is suspended", func(t *testing.T, u *holding) {
		u.start(t)
		u.until(60 * ms)
		u.Suspend(true)
		u.until(510 * ms)
		expect(t, "suspended", u.Suspended(), true)
		expect(t, "status", u.status(), status{granted: true})
		u.Suspend(false)
		u.until(560 * ms)
		expect(t, "suspended", u.Suspended(), false)
		expect(t, "requests", u.askedAt(ordinary), "50 50 550 550")
	})
	withHolder(t, "not while it abstains", func(t *testing.T, u *holding) {
		u.Abstains = func() bool { return time.Since(u.began) < 510*ms }
		u.start(t)
		u.until(560 * ms)
		expect(t, "requests", u.askedAt(ordinary), "550 550")
	})
	withHolder(t, "not after it has quit", func(t *testing.T, u *holding) {
		u.start(t)
		expect(t, "error", u.Quit(), nil)
		u.until(time.Second)
		expect(t, "requests", u.askedAt(ordinary), "")
	})
	withHolder(t, "no request outlasts Run", func(t *testing.T, u *holding) {
		u.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) {
			time.Sleep(moment)
			return protocol.Grant{}, protocol.ErrNotLeader
		}
		stop := u.start(t)
		u.until(50 * ms)
		stop()
		expect(t, "it has ended at", time.Since(u.began), 50*ms+moment)
	})
}

func TestALateRenewalWakesThePromisesQ1(t *testing.T) {
	for name, c := range map[string]struct {
		reply    reply
		promises bool
	}{
		"no grant comes":           {reply: reply{err: protocol.ErrNotLeader}},
		"the grants need a map":    {reply: reply{Grant: protocol.Grant{Bound: 8}}},
		"promises renew the lease": {reply: reply{err: protocol.ErrNotLeader}, promises: true},
	} {
		withHolder(t, name, func(t *testing.T, u *holding) {
			u.start(t)
			u.until(50 * ms)
			expect(t, "before the first lease", signalled(u.Overdue), true)
			u.until(100 * ms)
			u.leaderReplies(c.reply)
			u.until(199 * ms)
			if c.promises {
				expect(t, "error", u.TakePromised(time.Now()), nil)
			}
			expect(t, "at the first renewal that fails", signalled(u.Overdue), false)
			u.until(200 * ms)
			expect(t, "at the next", signalled(u.Overdue), true)
		})
	}
}

type status struct {
	granted, answers bool
	reason           error
}

func (u *holding) status() (s status) {
	s.granted, s.answers, s.reason = u.Status(time.Now())
	return s
}

func TestWhatANodeReportsOfALostLease(t *testing.T) {
	refusal := reply{err: errors.New("no quorum")}
	withHolder(t, "each loss is logged once", func(t *testing.T, u *holding) {
		u.leaderReplies(refusal)
		u.start(t)
		for losses := range 3 {
			at := time.Duration(losses) * time.Second
			u.until(at + 900*ms)
			expect(t, "status without a lease", u.status(), status{reason: refusal.err})
			expect(t, "it has had one", u.Granted(), losses > 0)
			u.leaderReplies(reply{Grant: protocol.Grant{Bound: 7}})
			u.until(at + time.Second)
			expect(t, "status with one", u.status(), status{granted: true, answers: true})
			expect(t, "losses", u.logged(LogLost), losses)
			expect(t, "with the reason", u.logged(LogLost+`" error="no quorum"`), losses)
			u.leaderReplies(refusal)
		}
	})
	withHolder(t, "it has let it expire", func(t *testing.T, u *holding) {
		u.start(t)
		u.until(50 * ms)
		u.Suspend(true)
		u.until(time.Second)
		expect(t, "losses", u.logged(LogLost), 0)
	})
	withHolder(t, "its agent has ended", func(t *testing.T, u *holding) {
		u.start(t)
		expect(t, "error", u.TakeRestartLease(t.Context()), nil)
		u.until(restartHeld + time.Second)
		expect(t, "losses", u.logged(LogLost), 0)
		expect(t, "it keeps the quorum", u.status().granted, true)
		expect(t, "counted", u.Margins(time.Now()).Losses, 0)
	})
}

func TestTheMarginsOfRenewals(t *testing.T) {
	withHolder(t, "from all sources", func(t *testing.T, u *holding) {
		want := func(when string, losses uint64, silent time.Duration, sum, count string) {
			t.Helper()
			m := u.Margins(time.Now())
			expect(t, when+": losses", m.Losses, losses)
			expect(t, when+": silent", m.Silent, silent)
			var text metrics.Text
			text.Histogram("left", "", m.Left)
			page := string(text.Bytes())
			if !strings.Contains(page, "_sum "+sum+"\n") || !strings.Contains(page, "_count "+count+"\n") {
				t.Errorf("%s: want %s renewals with %s leases left:\n%s", when, count, sum, page)
			}
		}
		want("at the start", 0, 0, "0", "0")
		u.grantFor(held, 7)
		time.Sleep(held / 2)
		u.grantFor(held, 7)
		want("a grant in time", 0, 0, "0.5", "1")
		time.Sleep(held + moment)
		want("during a loss", 1, moment, "0.5", "1")
		expect(t, "error", u.TakePromised(time.Now()), nil)
		want("after it", 1, moment, "0.5", "2")
		expect(t, "error", u.restartLease(t.Context(), false), nil)
		u.grantFor(held, 7)
		want("a restart lease counts as one", 1, moment, "1.5", "3")
	})
}

func TestAWitnessKeepsItsLeaseWithoutAKernel(t *testing.T) {
	withHolder(t, "from the start to the end", func(t *testing.T, u *holding) {
		u.configure(t, nil, 300*ms, 10*time.Second)
		u.start(t)
		u.until(50 * ms)
		expect(t, "lease", u.Left(time.Now()), held)
		expect(t, "error", u.Quit(), nil)
		expect(t, "lease after it has quit", u.Left(time.Now()), noLease)
	})
}
