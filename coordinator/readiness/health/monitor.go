package health

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"earshot/internal/subprocess"
	"earshot/internal/supervisor"
)

// Monitor runs the checks of services and keeps a verdict of each service.
type Monitor struct {
	runner *subprocess.Runner
	log    *slog.Logger

	mu       sync.Mutex
	services map[string]*service // only services with checks
	paused   map[string]bool
	located  map[string]Service
	// Nil unless Run runs.
	start   func(*service)
	changed func()
}

// service has the checks of one service. The monitor's lock guards it.
type service struct {
	name        string
	specs       []Spec
	checks      []*check
	stop        func()    // nil before the checks run
	verdicts    []Verdict // of each check
	verdict     Verdict   // of all checks
	passes      []uint64  // of each check
	failing     []int     // the checks whose last attempt has failed
	measured    Measured
	busyTill    time.Time
	blindPasses map[int]int   // in a row, by check
	failures    map[int]error // of the checks that are Failing, or have only failed so far
}

// NewMonitor returns a monitor without checks. The runner starts their programs.
func NewMonitor(runner *subprocess.Runner, log *slog.Logger) *Monitor {
	return &Monitor{runner: runner, log: log, services: map[string]*service{}}
}

// Set gives the services their checks. A service whose checks stay the same keeps its
// verdict; the state of others is unknown until their first verdict.
func (m *Monitor) Set(specs map[string][]Spec) error {
	next := map[string]*service{}
	for name, list := range specs {
		if len(list) == 0 {
			continue
		}
		s := &service{name: name, specs: list, verdicts: make([]Verdict, len(list)), passes: make([]uint64, len(list))}
		for _, spec := range list {
			check, faults := newCheck(spec, m.runner)
			if len(faults) > 0 {
				return fmt.Errorf("check of service %s: %s: %s", name, faults[0].Key, faults[0].Text)
			}
			check.locate = func() Service { return m.service(name) }
			s.checks = append(s.checks, check)
		}
		next[name] = s
	}
	m.replace(next)
	return nil
}

func (m *Monitor) replace(next map[string]*service) {
	m.mu.Lock()
	kept := 0
	for name, old := range m.services {
		if s := next[name]; s != nil && reflect.DeepEqual(s.specs, old.specs) {
			next[name] = old
			kept++
		} else if old.stop != nil {
			old.stop()
		}
	}
	same := kept == len(m.services) && kept == len(next)
	m.services = next
	for _, s := range next {
		if m.start != nil && s.stop == nil {
			m.start(s)
		}
	}
	changed := m.changed
	m.mu.Unlock()
	if changed != nil && !same {
		changed()
	}
}

// Pause names the services whose servers are not meant to run. Their checks rest, and begin without a verdict after
// that.
func (m *Monitor) Pause(services map[string]bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.paused = services
	for name, s := range m.services {
		if services[name] && s.stop != nil {
			s.stop()
			m.services[name] = &service{name: name, specs: s.specs, checks: s.checks, verdicts: make([]Verdict, len(s.checks)), passes: s.passes, measured: s.measured}
		} else if s.stop == nil && m.start != nil {
			m.start(s)
		}
	}
}

// Verdicts returns what is known of each service with checks.
func (m *Monitor) Verdicts() map[string]Verdict {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := map[string]Verdict{}
	for name, s := range m.services {
		all[name] = s.verdict
	}
	return all
}

// Run checks until ctx ends. It calls changed, from several goroutines, after each
// change of a service's state, reason, Alive, Listens or Replica.
func (m *Monitor) Run(ctx context.Context, changed func()) error {
	var watching sync.WaitGroup
	m.mu.Lock()
	m.changed = changed
	m.start = func(s *service) {
		if m.paused[s.name] {
			return
		}
		ctx, stop := context.WithCancel(ctx)
		s.stop = stop
		for i, check := range s.checks {
			watching.Go(func() {
				var v Verdict // a bug in the check says nothing about the server
				supervisor.Loop(ctx, part, func(ctx context.Context) { m.watch(ctx, s, i, check, &v) })
			})
		}
	}
	for _, s := range m.services {
		m.start(s)
	}
	m.mu.Unlock()
	<-ctx.Done()
	m.mu.Lock()
	m.start, m.changed = nil, nil
	m.mu.Unlock()
	watching.Wait()
	return nil
}

// watch repeats a check at even intervals, however long an attempt takes. Attempts never
// overlap.
func (m *Monitor) watch(ctx context.Context, s *service, i int, check *check, v *Verdict) {
	ticker := time.NewTicker(check.interval)
	defer ticker.Stop()
	asked := attempts{check: check}
	began := time.Now()
	tolerance := busyTolerance{passed: began}
	excuses := 0
	var caller chan<- error // waits for the next attempt
	for early := false; ; {
		started := time.Now()
		raw := asked.once(ctx)
		took := time.Since(started)
		look := func() work { return check.work(ctx, s.checks) }
		peersBusy := func() bool { return check.served().peersBusy(ctx) }
		excused, answer := tolerance.judge(time.Now(), raw, v.State == Failing, look, peersBusy)
		if ctx.Err() != nil {
			return // the end of the context may have caused the answer
		}
		if raw != nil {
			m.log.Debug("check failed", "check", check.name, "error", raw, "excused", excused)
		}
		excuses++
		if !excused {
			excuses = 0
		}
		asksRole := check.served().AsksRole
		passed := raw == nil || excused && !asksRole // a busy server has not reported its role
		unsure := errors.Is(raw, errUnsure)
		m.measure(s, i, took, answer != nil && !unsure, passed)
		m.noteSight(s, i, raw == nil && check.blind.Load())
		if excuses >= check.thresholds.fall {
			m.noteBusy(s, check)
		}
		// Early attempts do not hasten a failure.
		failedEarly := answer != nil && early
		saysNothing := unsure || errors.Is(raw, supervisor.ErrPanic)
		counts := !failedEarly && !saysNothing
		if asksRole && saysReplica(answer) {
			*v = replicaVerdict(answer)
			v.FromFile = s.specs[i].Kind == kindFile
			v.Implied = v.FromFile && s.specs[i].Expect == ""
		} else if counts || v.Replica {
			*v = v.next(answer, time.Since(began), check.thresholds)
		}
		m.noteFailure(s, i, *v, answer)
		m.enter(s, i, *v)
		if v.State == Failing {
			tolerance.failed(answer)
		}
		if caller != nil {
			caller <- answer
			caller = nil
		}
		var retry, confirm <-chan time.Time
		if v.State == Passing && v.streak > 0 && check.confirmsSoon && counts {
			confirm = time.After(confirmAfter - took)
		}
		// A first request may be lost, as when the virtual IP is not on the interface yet.
		lost := v.State == Unknown && errors.Is(answer, errNoAnswer)
		mayBeStarting := absent(answer) || lost || unsure
		awaited := v.State != Passing && mayBeStarting
		if awaited && check.interval > absentRetry {
			retry = time.After(absentRetry)
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			early = false
		case <-confirm:
			early = false
		case <-retry:
			early = true
		case caller = <-check.asks:
			early = true
		}
	}
}

// confirmAfter is how soon after the start of a first failure the next attempt begins, unless the check has a `fall` of
// its own: that is the operator's choice of how long a fault may last. So a check can run seldom, and still be quick.
const confirmAfter = time.Second

// Ask has the checks of a service make an attempt at once, and returns a failure. The verdict may be older than the
// server's last change. Checks that do not run have no failure.
func (m *Monitor) Ask(ctx context.Context, service string) error {
	m.mu.Lock()
	s := m.services[service]
	runs := s != nil && s.stop != nil
	m.mu.Unlock()
	if !runs {
		return nil
	}
	var asking errgroup.Group
	for _, c := range s.checks {
		asking.Go(func() error {
			ask, answer := c.asks, make(chan error, 1)
			for {
				select {
				case ask <- answer:
					ask = nil
				case err := <-answer:
					return err
				case <-ctx.Done():
					return errNoResult
				}
			}
		})
	}
	return asking.Wait()
}

var errNoResult = errors.New("its health check gives no result in time")

// absentRetry is how soon a server that is not there is probed again, whatever the interval. Such an attempt costs the
// server nothing, and a server that starts after the agent need not wait for long.
const absentRetry = time.Second

// absent reports whether an attempt has reached no server.
func absent(err error) bool {
	noWay := errors.Is(err, errCutOff) || errors.Is(err, syscall.ENETUNREACH) || errors.Is(err, syscall.EHOSTUNREACH)
	return noWay || errors.Is(err, errNoListener) || errors.Is(err, syscall.ECONNREFUSED)
}

// enter notes the verdict of one check.
func (m *Monitor) enter(s *service, i int, v Verdict) {
	m.mu.Lock()
	s.verdicts[i] = v
	now := s.sum(m.located[s.name])
	changed := m.changed
	// While the state stays, so does the reason, which comes from the first check to fail or to find the server dead.
	// Only a vague reason is replaced.
	news := !now.sameKind(s.verdict) || now.vague < s.verdict.vague
	if m.services[s.name] != s || !news || changed == nil {
		m.mu.Unlock()
		return
	}
	s.verdict = now
	m.mu.Unlock()
	switch {
	case now.Replica:
		m.log.Info(s.name+": the server is a replica", "service", s.name)
	case now.State == Failing && !now.awaitsRise:
		m.log.Warn(s.name+": health check failed", "service", s.name, "reason", now.Reason)
	case now.State == Passing:
		m.log.Info(s.name+": health check passed", "service", s.name)
	}
	changed()
}
