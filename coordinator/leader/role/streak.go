package role

import "time"

// A Streak is the time for which a node has given the same answer while the incumbent was a primary. Checks and reports
// lag, so in each switchover two nodes seem to be primaries for a moment. Only a lasting answer may bar a node (O8).
type Streak struct {
	answer Answer
	tenure uint64
	since  time.Time
	passes uint64 // the incumbent's count of passed checks, a lease after since
}

// A Sample is what the leader has heard at one time.
type Sample struct {
	At     time.Time
	Answer Answer
	Tenure uint64
	Passes uint64 // the incumbent's count of passed checks; 0 unless it is a primary
}

// Next returns the streak after one more sample. The answer is lasting when the incumbent has passed a check that began
// after the answer. That takes two passes, because the first check may have begun earlier.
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
