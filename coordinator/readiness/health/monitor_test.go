package health

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// fake is a check whose answers the test gives.
func fake(ask probe) *check {
	return &check{name: "fake", interval: time.Second, timeout: time.Second, thresholds: thresholds{fall: 2, rise: 2}, probe: ask}
}

func quiet() *slog.Logger { return slog.New(slog.NewTextHandler(io.Discard, nil)) }

// checked has services with these checks. Each check has its own Spec.
func checked(services map[string][]*check) map[string]*service {
	next := map[string]*service{}
	for name, checks := range services {
		if len(checks) == 0 {
			continue
		}
		s := &service{name: name, checks: checks, verdicts: make([]Verdict, len(checks)), passes: make([]uint64, len(checks))}
		for _, c := range checks {
			s.specs = append(s.specs, Spec{Target: fmt.Sprintf("%p", c)})
		}
		next[name] = s
	}
	return next
}

func watched(services map[string][]*check) (m *Monitor, changes *atomic.Int64, stop func()) {
	m = NewMonitor(nil, quiet())
	m.replace(checked(services))
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	changes = new(atomic.Int64)
	go func() {
		_ = m.Run(ctx, func() { changes.Add(1) })
		close(done)
	}()
	return m, changes, func() {
		cancel()
		<-done
	}
}

func after(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func TestChecksAreReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		good := func(context.Context) error { return nil }
		bad := func(context.Context) error { return errors.New("it is dead") }
		asked := new(atomic.Int64)
		mail := []*check{fake(good)}
		m, changes, stop := watched(map[string][]*check{
			"web":  {fake(func(context.Context) error { asked.Add(1); return nil })},
			"mail": mail,
		})
		defer stop()
		after(5 * time.Second)
		before, old := changes.Load(), asked.Load()
		m.replace(checked(map[string][]*check{"web": {fake(bad)}, "mail": mail}))
		if got := m.Verdicts(); got["web"].State != Unknown || got["mail"].State != Passing || changes.Load() == before {
			t.Errorf("just replaced: %v", got)
		}
		after(5 * time.Second)
		if got := m.Verdicts(); got["web"].State != Failing || got["mail"].State != Passing {
			t.Errorf("replaced: %v", got)
		}
		assert.Equal(t, old, asked.Load(), "the old check is asked still")
		m.replace(checked(map[string][]*check{"web": nil, "dns": {fake(good)}, "mail": mail}))
		after(5 * time.Second)
		if got := m.Verdicts(); len(got) != 2 || got["dns"].State != Passing {
			t.Errorf("without checks, and with new ones: %v", got)
		}
	})
}

func TestMonitor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var answers atomic.Pointer[error]
		say := func(err error) { answers.Store(&err) }
		say(nil)
		m, changes, stop := watched(map[string][]*check{
			"web":  {fake(func(context.Context) error { return *answers.Load() }), fake(func(context.Context) error { return nil })},
			"bare": nil,
		})
		defer stop()
		synctest.Wait()
		assertVerdict := func(want State, times int64) {
			t.Helper()
			got := m.Verdicts()
			if _, there := got["bare"]; there || got["web"].State != want || changes.Load() != times {
				t.Errorf("%v after %d changes, not %v after %d", got, changes.Load(), want, times)
			}
		}
		assertVerdict(Passing, 1)
		say(errors.New("refused"))
		after(time.Second + time.Millisecond)
		assertVerdict(Passing, 1)
		after(time.Second)
		assertVerdict(Failing, 2)
		assert.Equal(t, "refused", m.Verdicts()["web"].Reason, "the reason")
		say(errors.New("refused in other words"))
		after(5 * time.Second)
		assertVerdict(Failing, 2)
		say(nil)
		after(2 * time.Second)
		assertVerdict(Passing, 3)
	})
}

// Attempts begin at even intervals, however long each takes, and never overlap.
func TestAttemptsAreEvenAndNeverOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		takes := []time.Duration{300 * time.Millisecond, 900 * time.Millisecond, 2500 * time.Millisecond, 0, 0}
		var starts []time.Duration
		running := 0
		asked := fake(func(ctx context.Context) error {
			running++
			assert.LessOrEqual(t, running, 1, "two at once")
			defer func() { running-- }()
			i := len(starts)
			starts = append(starts, time.Since(began))
			if i < len(takes) {
				<-time.After(takes[i])
			}
			return nil
		})
		asked.timeout = 10 * time.Second
		_, _, stop := watched(map[string][]*check{"web": {asked}})
		defer stop()
		after(7*time.Second + 100*time.Millisecond)
		// The third attempt lasts from 2 s to 4.5 s. Then the tick of 3 s follows late, and
		// the next ones are in time again.
		const s, half = time.Second, time.Second / 2
		assert.Equal(t, []time.Duration{0, s, 2 * s, 4*s + half, 5 * s, 6 * s, 7 * s}, starts, "the times of the attempts")
	})
}

// A probe that cannot be ended counts as a failure, and is not started a second time.
func TestAProbeThatNeverEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		var begun atomic.Int64
		m, _, stop := watched(map[string][]*check{"web": {fake(func(context.Context) error {
			begun.Add(1)
			<-release
			return nil
		})}})
		defer stop()
		after(10 * time.Second)
		if got := m.Verdicts()["web"]; got.State != Failing || begun.Load() != 1 {
			t.Errorf("%+v, begun %d times", got, begun.Load())
		}
		close(release)
		after(5 * time.Second)
		if got := m.Verdicts()["web"]; got.State != Passing {
			t.Errorf("%+v once it ends", got)
		}
	})
}

// The end of the agent is no failure of the server.
func TestStoppingIsNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := fake(func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		})
		asked.thresholds.fall, asked.timeout = 1, time.Minute
		m, changes, stop := watched(map[string][]*check{"web": {asked}})
		after(time.Second)
		stop()
		if got := m.Verdicts()["web"]; got.State != Unknown || changes.Load() != 0 {
			t.Errorf("%+v after %d changes", got, changes.Load())
		}
	})
}

func TestAttemptsAreMeasured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _, stop := watched(map[string][]*check{"web": {fake(func(context.Context) error {
			<-time.After(20 * time.Millisecond)
			return errors.New("refused")
		})}})
		defer stop()
		after(2*time.Second + 100*time.Millisecond)
		assert.Equal(t, Measured{Took: 20 * time.Millisecond, Failures: 3, Failing: []string{"fake"}}, m.Measure()["web"], "measured")
	})
}

// A server that starts after the agent does not wait for a long interval. Nor does one whose first
// request was lost, as when the virtual IP was not there yet. Other failures do.
func TestAnAbsentServerIsAskedAgainSoon(t *testing.T) {
	for failure, want := range map[error]State{syscall.ECONNREFUSED: Passing, errNoAnswer: Passing, errors.New("status is 500"): Unknown} {
		synctest.Test(t, func(t *testing.T) {
			var up atomic.Bool
			c := fake(func(context.Context) error {
				if up.Load() {
					return nil
				}
				return failure
			})
			c.interval = time.Minute
			m, _, stop := watched(map[string][]*check{"mail": {c}})
			defer stop()
			after(10 * time.Second)
			assert.Equal(t, Unknown, m.Verdicts()["mail"].State, "%v: before the second interval", failure)
			up.Store(true)
			after(2 * time.Second)
			assert.Equal(t, want, m.Verdicts()["mail"].State, "%v", failure)
		})
	}
}

// A server that hangs gets no more requests than its interval says, once that is the verdict.
func TestAFailingServerThatHangsIsLeftAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int64
		c := fake(func(context.Context) error { asked.Add(1); return errNoAnswer })
		c.interval, c.thresholds.fall = time.Minute, 1
		m, _, stop := watched(map[string][]*check{"mail": {c}})
		defer stop()
		after(30 * time.Second)
		if got := m.Verdicts()["mail"].State; got != Failing || asked.Load() != 1 {
			t.Errorf("%v after %d attempts", got, asked.Load())
		}
	})
}

func TestChecksTellAnAbsentServer(t *testing.T) {
	at := refusing(t)
	for _, s := range []Spec{
		{Kind: kindHTTP, Target: "http://" + at}, {Kind: kindHTTPS, Target: "https://" + at},
		{Kind: kindBanner, Target: "smtp", Address: at}, {Kind: kindDNS, Target: at, Name: "a", Transport: "tcp"},
	} {
		if err := makeCheck(t, s).probe(t.Context()); !absent(err) {
			t.Errorf("%s: %v", s.Kind, err)
		}
	}
}

// On a busy machine, a killed program takes longer than endGrace to end.
func TestAReasonOnlyGetsMorePrecise(t *testing.T) {
	overtime := fmt.Errorf("sh %w: waiting", errOvertime)
	killedIn := func(d time.Duration) probe {
		return func(ctx context.Context) error {
			<-ctx.Done()
			<-time.After(d)
			return overtime
		}
	}
	slow, quick := killedIn(2*endGrace), killedIn(0)
	exits := func(context.Context) error { return errors.New("exit status 1") }
	for name, tt := range map[string]struct {
		inTurn  []probe
		reason  string
		changes int64
	}{
		"busy at times":       {inTurn: []probe{slow, quick}, reason: overtime.Error(), changes: 2},
		"always busy":         {inTurn: []probe{slow}, reason: overtime.Error(), changes: 2},
		"the program can end": {inTurn: []probe{slow, quick, exits}, reason: "exit status 1", changes: 3},
		"precise at once":     {inTurn: []probe{exits, exits, slow, quick}, reason: "exit status 1", changes: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			turn := -1
			m, changes, stop := watched(map[string][]*check{"web": {fake(func(ctx context.Context) error {
				turn++
				return tt.inTurn[turn%len(tt.inTurn)](ctx)
			})}})
			after(time.Minute)
			reason := m.Verdicts()["web"].Reason
			if reason != tt.reason || changes.Load() != tt.changes {
				t.Errorf("%s: %q after %d changes, not %q after %d", name, reason, changes.Load(), tt.reason, tt.changes)
			}
			stop()
			after(time.Second) // the last attempt ends
		})
	}
}

// failing has a check whose server fails while the flag is set.
func failing(t *testing.T, s Spec) (c *check, fails *atomic.Bool) {
	t.Helper()
	s.Kind, s.Target, fails = kindTCP, "127.0.0.1:80", new(atomic.Bool)
	c, problems := newCheck(s, nil)
	require.Empty(t, problems)
	c.probe = func(context.Context) error {
		if fails.Load() {
			return errors.New("status is 502")
		}
		return nil
	}
	return c, fails
}

func TestAFailureIsConfirmedSoonUnlessFallIsSet(t *testing.T) {
	for name, c := range map[string]struct {
		fall  int
		lasts time.Duration
		want  State
	}{
		"a dead application":  {lasts: 5100 * time.Millisecond, want: Failing},
		"one failed request":  {lasts: 4500 * time.Millisecond, want: Passing},
		"the operator's fall": {fall: 2, lasts: 7 * time.Second, want: Passing},
	} {
		synctest.Test(t, func(t *testing.T) {
			one, fails := failing(t, Spec{Interval: 4 * time.Second, Fall: c.fall})
			m, _, stop := watched(map[string][]*check{"web": {one}})
			defer stop()
			after(time.Millisecond)
			fails.Store(true)
			after(c.lasts)
			fails.Store(false)
			after(time.Second)
			assert.Equal(t, c.want, m.Verdicts()["web"].State, name)
		})
	}
}

func TestAnAttemptOnRequestHastensNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, fails := failing(t, Spec{Interval: time.Minute})
		m, _, stop := watched(map[string][]*check{"web": {c}})
		defer stop()
		synctest.Wait()
		require.NoError(t, m.Ask(t.Context(), "web"))
		fails.Store(true)
		for range 3 {
			require.ErrorContains(t, m.Ask(t.Context(), "web"), "502")
		}
		after(2 * time.Second)
		assert.Equal(t, Passing, m.Verdicts()["web"].State)
	})
}
