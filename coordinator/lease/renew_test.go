package lease

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/metrics"
	"earshot/coordinator/protocol"
	"earshot/internal/devtools/testenv"
)

func TestWhenANodeAsksItsLeader(t *testing.T) {
	withHolder(t, "six times in a lease, and later after a heartbeat", func(t *testing.T, u *holding) {
		u.leaderReplies(reply{Grant: protocol.Grant{Progress: protocol.ProgressOfAll{"b": {Applied: 3}}}})
		u.start(t)
		u.until(160 * ms)
		assert.False(t, signalled(u.Renewed), "renewed by a heartbeat")
		u.heartbeat(protocol.Grant{Progress: protocol.ProgressOfAll{"c": {Applied: 4}}})
		assert.True(t, signalled(u.Renewed), "renewed by a heartbeat")
		u.until(320 * ms)
		assert.Equal(t, "50 50 100 150 260 310", u.askedAt(ordinary), "requests") // the second reports the first lease
		testenv.Equal(t, 3, u.board.All()["b"].Applied, "progress from a reply")
		testenv.Equal(t, 4, u.board.All()["c"].Applied, "progress from a heartbeat")
	})
	withHolder(t, "not while it is suspended", func(t *testing.T, u *holding) {
		u.start(t)
		u.until(60 * ms)
		u.Suspend(true)
		u.until(510 * ms)
		assert.True(t, u.Suspended(), "suspended")
		assert.Equal(t, status{granted: true}, u.status(), "status")
		u.Suspend(false)
		u.until(560 * ms)
		assert.False(t, u.Suspended(), "suspended")
		assert.Equal(t, "50 50 550 550", u.askedAt(ordinary), "requests")
	})
	withHolder(t, "not while it abstains", func(t *testing.T, u *holding) {
		u.Abstains = func() bool { return time.Since(u.began) < 510*ms }
		u.start(t)
		u.until(560 * ms)
		assert.Equal(t, "550 550", u.askedAt(ordinary), "requests")
	})
	withHolder(t, "not after it has quit", func(t *testing.T, u *holding) {
		u.start(t)
		assert.NoError(t, u.Quit())
		u.until(time.Second)
		assert.Equal(t, "", u.askedAt(ordinary), "requests")
	})
	withHolder(t, "no request outlasts Run", func(t *testing.T, u *holding) {
		u.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) {
			time.Sleep(moment)
			return protocol.Grant{}, protocol.ErrNotLeader
		}
		stop := u.start(t)
		u.until(50 * ms)
		stop()
		assert.Equal(t, 50*ms+moment, time.Since(u.began), "it has ended at")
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
			assert.True(t, signalled(u.Overdue), "before the first lease")
			u.until(100 * ms)
			u.leaderReplies(c.reply)
			u.until(199 * ms)
			if c.promises {
				assert.NoError(t, u.TakePromised(time.Now()))
			}
			assert.False(t, signalled(u.Overdue), "at the first renewal that fails")
			u.until(200 * ms)
			assert.True(t, signalled(u.Overdue), "at the next")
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
			assert.Equal(t, status{reason: refusal.err}, u.status(), "status without a lease")
			assert.Equal(t, losses > 0, u.Granted(), "it has had one")
			u.leaderReplies(reply{Grant: protocol.Grant{Bound: 7}})
			u.until(at + time.Second)
			assert.Equal(t, status{granted: true, answers: true}, u.status(), "status with one")
			assert.Equal(t, losses, u.logged(LogLost), "losses")
			assert.Equal(t, losses, u.logged(LogLost+`" error="no quorum"`), "with the reason")
			u.leaderReplies(refusal)
		}
	})
	withHolder(t, "it has let it expire", func(t *testing.T, u *holding) {
		u.start(t)
		u.until(50 * ms)
		u.Suspend(true)
		u.until(time.Second)
		assert.Equal(t, 0, u.logged(LogLost), "losses")
	})
	withHolder(t, "its agent has ended", func(t *testing.T, u *holding) {
		u.start(t)
		assert.NoError(t, u.TakeRestartLease(t.Context()))
		u.until(restartHeld + time.Second)
		assert.Equal(t, 0, u.logged(LogLost), "losses")
		assert.True(t, u.status().granted, "it keeps the quorum")
		testenv.Equal(t, 0, u.Margins(time.Now()).Losses, "counted")
	})
}

func TestTheMarginsOfRenewals(t *testing.T) {
	withHolder(t, "from all sources", func(t *testing.T, u *holding) {
		want := func(when string, losses uint64, silent time.Duration, sum, count string) {
			t.Helper()
			m := u.Margins(time.Now())
			assert.Equal(t, losses, m.Losses, when+": losses")
			assert.Equal(t, silent, m.Silent, when+": silent")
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
		assert.NoError(t, u.TakePromised(time.Now()))
		want("after it", 1, moment, "0.5", "2")
		assert.NoError(t, u.restartLease(t.Context(), false))
		u.grantFor(held, 7)
		want("a restart lease counts as one", 1, moment, "1.5", "3")
	})
}

func TestAWitnessKeepsItsLeaseWithoutAKernel(t *testing.T) {
	withHolder(t, "from the start to the end", func(t *testing.T, u *holding) {
		u.configure(t, nil, 300*ms, 10*time.Second)
		u.start(t)
		u.until(50 * ms)
		assert.Equal(t, held, u.Left(time.Now()), "lease")
		assert.NoError(t, u.Quit())
		assert.Equal(t, noLease, u.Left(time.Now()), "lease after it has quit")
	})
}
