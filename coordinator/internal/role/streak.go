package role

import "time"

// A Streak is the time for which a node has given one answer while the incumbent was a primary. Checks and reports
// lag, so two nodes seem to have had their roles at once in each switchover.
type Streak struct {
	answer Answer
	tenure uint64
	since  time.Time
	passes uint64 // of the incumbent, a lease later
}

// A Sample is what the leader has heard at one time.
type Sample struct {
	At     time.Time
	Answer Answer
	Tenure uint64
	Passes uint64 // of the incumbent; 0 unless that is a primary
}

// Next returns the streak after one more sample. It is lasting when the incumbent has passed a check that began after
// the answer. The first pass may have begun before.
func (s Streak) Next(now Sample, lease time.Duration) (_ Streak, lasting bool) {
	broken := now.Answer != s.answer || now.Tenure != s.tenure || s.passes == 0
	if broken {
		s = Streak{answer: now.Answer, tenure: now.Tenure, since: now.At}
	}
	if now.At.Sub(s.since) < lease {
		s.passes = now.Passes
	}
	s.passes = min(s.passes, now.Passes) // a new agent counts anew
	return s, now.Passes >= s.passes+2
}
