package health

import (
	"errors"
	"time"
)

// A busy server is as late as a hung server, but to take it out does harm: its load moves with its buckets, and makes
// the next node late. So an attempt that runs out of time counts only if the server is not at work.

const (
	// longestRequest is how long a server that is at work may show no progress.
	longestRequest = 30 * time.Second
	// recoveryMemory is how long it is remembered that a late server has recovered.
	recoveryMemory = 10 * time.Minute
)

// late reports whether an attempt has run out of time.
func late(answer error) bool {
	return errors.Is(answer, errNoAnswer) || errors.As(answer, &stalledQueue{})
}

// busyError is a late attempt of a server that has work to show.
type busyError struct{ error }

func (e busyError) Unwrap() error { return e.error }

// busyTolerance decides which late attempts of one check are excused.
type busyTolerance struct {
	passed    time.Time // the last attempt that was in time, or the start
	lateSince bool      // since then it was excused, or has failed because it was late
	// recovered is when the server was last in time again, after it had failed or been excused. A server that recovers
	// without its clients was overloaded, so less evidence is enough the next time.
	recovered time.Time
}

// judge returns whether an attempt is excused, and what it counts as. failing says that the check has failed already:
// then only an answer in time helps. look reports what the server does, and peersBusy that no peer would do better.
func (p *busyTolerance) judge(now time.Time, answer error, failing bool, look func() work, peersBusy func() bool) (excused bool, _ error) {
	if !late(answer) {
		if answer == nil {
			p.passed = now
			if p.lateSince {
				p.recovered = now
			}
		}
		p.lateSince = false
		return false, answer
	}
	w := look()
	if queue, ok := errors.AsType[stalledQueue](answer); ok {
		if w.neglected || w.held == 0 {
			return false, answer
		}
		answer = busyError{answer}
		works := w.owed > 0 || w.sending && !queue.partial
		excused = now.Sub(p.passed) < longestRequest && (works || p.recentlyRecovered(now))
	} else {
		works := !failing && p.recentlyRecovered(now) && w.owed+w.abandoned > 0
		// Answers prove little: a web server still has its files when its application hangs.
		excused = w.crowded || works && (now.Sub(p.passed) < longestRequest || w.answered && peersBusy())
	}
	if !excused || failing {
		return false, answer
	}
	p.lateSince = true
	return true, nil
}

// failed notes an attempt after which the check fails.
func (p *busyTolerance) failed(answer error) { p.lateSince = p.lateSince || late(answer) }

func (p *busyTolerance) recentlyRecovered(now time.Time) bool {
	return !p.recovered.IsZero() && now.Sub(p.recovered) < recoveryMemory
}
