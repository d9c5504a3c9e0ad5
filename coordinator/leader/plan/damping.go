package plan

import "time"

// Damping slows the plan down, so that an unreliable node moves few buckets. The leader's own config counts. The zero
// value has no effect.
type Damping struct {
	// Probation is how long a node that joined or came back must follow without a break. Before
	// that it gets no buckets that others can have. Each failure that is not forgotten doubles the
	// time.
	Probation time.Duration
	// Round is the time in which at most MovesPerRound buckets of a service move to make shares
	// even, and none of them twice.
	Round time.Duration
	// MovesPerRound is that number; 0 means no limit.
	MovesPerRound int
	// ScaleMoves makes MovesPerRound count for each 1,024 buckets of a larger service. Then a node gets its share of any
	// service in the same number of rounds.
	ScaleMoves bool
}

const (
	// maxDoublings bounds a probation: 64 times the first.
	maxDoublings = 6
	// forgetAfterProbations is the number of probations without a failure after which one is
	// forgotten.
	forgetAfterProbations = 10
)

// ProbationAfter is the probation of a node after the given number of failures.
func (d Damping) ProbationAfter(failures int) time.Duration {
	return d.Probation << min(max(failures-1, 0), maxDoublings)
}

// ServiceProbationAfter is the time in which a node gets no buckets of a service, after the given number of failures to
// serve it. If no other node serves it, the node is alone and does not wait.
func (d Damping) ServiceProbationAfter(failures int, alone bool) time.Duration {
	if alone || failures <= 0 {
		return 0
	}
	return d.ProbationAfter(failures)
}

// ForgetFailureAfter is how long a node must follow until one of its failures is forgotten.
func (d Damping) ForgetFailureAfter(failures int) time.Duration {
	return forgetAfterProbations * d.ProbationAfter(failures)
}
