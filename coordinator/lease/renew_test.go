package lease

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
	"earshot/coordinator/status/metrics"
	"earshot/internal/devtools/testenv"
)

func TestWhenANodeAsksItsLeader(t *testing.T) {
	withHolder(t, "six times in a lease, and later after a heartbeat", func(t *testing.T, f *holderFixture) {
		f.leaderReplies(leaderReply{Progress: protocol.ProgressOfAll{"b": {Applied: 3}}})
		f.start(t)
		f.until(160 * ms)
		assert.False(t, signalled(f.Renewed), "renewed by a heartbeat")
		f.heartbeat(protocol.Grant{Progress: protocol.ProgressOfAll{"c": {Applied: 4}}})
		assert.True(t, signalled(f.Renewed), "renewed by a heartbeat")
		f.until(320 * ms)
		assert.Equal(t, "50 50 100 150 260 310", f.askedAt(ordinary), "requests") // the second reports the first lease
		testenv.Equal(t, 3, f.board.All()["b"].Applied, "progress from a reply")
		testenv.Equal(t, 4, f.board.All()["c"].Applied, "progress from a heartbeat")
	})
	withHolder(t, "not while it is suspended", func(t *testing.T, f *holderFixture) {
		f.start(t)
		f.until(60 * ms)
		f.Suspend(true)
		f.until(510 * ms)
		assert.True(t, f.Suspended(), "suspended")
		assert.Equal(t, holderStatus{granted: true}, f.status(), "status")
		f.Suspend(false)
		f.until(560 * ms)
		assert.False(t, f.Suspended(), "suspended")
		assert.Equal(t, "50 50 550 550", f.askedAt(ordinary), "requests")
	})
	withHolder(t, "not while it abstains", func(t *testing.T, f *holderFixture) {
		f.Abstains = func() bool { return time.Since(f.began) < 510*ms }
		f.start(t)
		f.until(560 * ms)
		assert.Equal(t, "550 550", f.askedAt(ordinary), "requests")
	})
	withHolder(t, "not after it has quit", func(t *testing.T, f *holderFixture) {
		f.start(t)
		assert.NoError(t, f.Quit())
		f.until(time.Second)
		assert.Equal(t, "", f.askedAt(ordinary), "requests")
	})
	withHolder(t, "no request outlasts Run", func(t *testing.T, f *holderFixture) {
		f.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) {
			time.Sleep(moment)
			return protocol.Grant{}, protocol.ErrNotLeader
		}
		stop := f.start(t)
		f.until(50 * ms)
		stop()
		assert.Equal(t, 50*ms+moment, time.Since(f.began), "when it has ended")
	})
}

func TestALateRenewalWakesThePromisesQ1(t *testing.T) {
	for name, c := range map[string]struct {
		reply    leaderReply
		promises bool
	}{
		"no grant comes":           {reply: leaderReply{err: protocol.ErrNotLeader}},
		"the grants need a map":    {reply: leaderReply{Grant: protocol.Grant{Bound: 8}}},
		"promises renew the lease": {reply: leaderReply{err: protocol.ErrNotLeader}, promises: true},
	} {
		withHolder(t, name, func(t *testing.T, f *holderFixture) {
			f.start(t)
			f.until(50 * ms)
			assert.True(t, signalled(f.Overdue), "before the first lease")
			f.until(100 * ms)
			f.leaderReplies(c.reply)
			f.until(199 * ms)
			if c.promises {
				assert.NoError(t, f.TakePromised(time.Now()))
			}
			assert.False(t, signalled(f.Overdue), "at the first renewal that fails")
			f.until(200 * ms)
			assert.True(t, signalled(f.Overdue), "at the next")
		})
	}
}

type holderStatus struct {
	granted, answers bool
	reason           error
}

func (f *holderFixture) status() (s holderStatus) {
	s.granted, s.answers, s.reason = f.Status(time.Now())
	return s
}

func TestWhatANodeReportsOfALostLease(t *testing.T) {
	refusal := leaderReply{err: errors.New("no quorum")}
	withHolder(t, "each loss is logged once", func(t *testing.T, f *holderFixture) {
		f.leaderReplies(refusal)
		f.start(t)
		for losses := range 3 {
			at := time.Duration(losses) * time.Second
			f.until(at + 900*ms)
			assert.Equal(t, holderStatus{reason: refusal.err}, f.status(), "status without a lease")
			assert.Equal(t, losses > 0, f.Granted(), "it has had one")
			f.leaderReplies(leaderReply{Bound: 7})
			f.until(at + time.Second)
			assert.Equal(t, holderStatus{granted: true, answers: true}, f.status(), "status with one")
			assert.Equal(t, losses, f.logged(LogLost), "losses")
			assert.Equal(t, losses, f.logged(LogLost+`" error="no quorum"`), "with the reason")
			f.leaderReplies(refusal)
		}
	})
	withHolder(t, "it has let it expire", func(t *testing.T, f *holderFixture) {
		f.start(t)
		f.until(50 * ms)
		f.Suspend(true)
		f.until(time.Second)
		assert.Equal(t, 0, f.logged(LogLost), "losses")
	})
	withHolder(t, "its agent has ended", func(t *testing.T, f *holderFixture) {
		f.start(t)
		assert.NoError(t, f.TakeRestartLease(t.Context()))
		f.until(restartHeld + time.Second)
		assert.Equal(t, 0, f.logged(LogLost), "losses")
		assert.True(t, f.status().granted, "it keeps the quorum")
		testenv.Equal(t, 0, f.Margins(time.Now()).Losses, "counted")
	})
}

func TestTheMarginsOfRenewals(t *testing.T) {
	withHolder(t, "from all sources", func(t *testing.T, f *holderFixture) {
		assertMargins := func(when string, losses uint64, silent time.Duration, sum, count string) {
			t.Helper()
			m := f.Margins(time.Now())
			assert.Equal(t, losses, m.Losses, when+": losses")
			assert.Equal(t, silent, m.WithoutLease, when+": silent")
			var text metrics.Text
			text.Histogram("left", "", m.Left)
			page := string(text.Bytes())
			if !strings.Contains(page, "_sum "+sum+"\n") || !strings.Contains(page, "_count "+count+"\n") {
				t.Errorf("%s: want %s renewals with %s leases left:\n%s", when, count, sum, page)
			}
		}
		assertMargins("at the start", 0, 0, "0", "0")
		f.grantFor(held, 7)
		time.Sleep(held / 2)
		f.grantFor(held, 7)
		assertMargins("a grant in time", 0, 0, "0.5", "1")
		time.Sleep(held + moment)
		assertMargins("during a loss", 1, moment, "0.5", "1")
		assert.NoError(t, f.TakePromised(time.Now()))
		assertMargins("after it", 1, moment, "0.5", "2")
		assert.NoError(t, f.restartLease(t.Context(), false))
		f.grantFor(held, 7)
		assertMargins("a restart lease counts as one", 1, moment, "1.5", "3")
	})
}

func TestAWitnessKeepsItsLeaseWithoutAKernel(t *testing.T) {
	withHolder(t, "from the start to the end", func(t *testing.T, f *holderFixture) {
		f.configure(t, nil, 300*ms, 10*time.Second)
		f.start(t)
		f.until(50 * ms)
		assert.Equal(t, held, f.Left(time.Now()), "lease")
		assert.NoError(t, f.Quit())
		assert.Equal(t, noLease, f.Left(time.Now()), "lease after it has quit")
	})
}
