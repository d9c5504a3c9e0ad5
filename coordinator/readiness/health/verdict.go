package health

import (
	"errors"
	"time"

	"earshot/internal/sandbox"
)

// thresholds say how many results in a row change a verdict.
type thresholds struct {
	fall, rise int // failures until Failing, successes until Passing; 1 or more
	// grace is the time after the first attempt in which failures do not count. The
	// first success ends it.
	grace time.Duration
}

// State is what is known of a server. It is Unknown until the first success, or until
// enough failures.
type State int

const (
	Unknown State = iota
	Passing
	Failing
)

func (s State) String() string { return [...]string{"unknown", "passing", "failing"}[s] }

// Verdict is the result of many attempts.
type Verdict struct {
	State State
	// Reason is the failure that made the state Failing. A later failure replaces it only if that is less vague,
	// because each change is reported to the cluster.
	Reason string
	// Alive: the server fails, but is there. It is slow, its answer is wrong, or one of its ports listens.
	Alive bool
	// Listens: the state is Unknown, and a socket check passes at the port of each check without a verdict.
	Listens bool
	// Replica: in the latest attempt, a running database has answered that it is no primary. The
	// state is then Failing, and Alive. It needs Service.AsksRole.
	Replica bool
	// FromFile: only a file says so, which may outlast its server. Implied: it does so by its absence.
	FromFile, Implied bool

	streak int       // results in a row that contradict State
	other  int       // failures in a row that contradict Alive
	vague  vagueness // of Reason
	// awaitsRise: a former replica has answered as a primary, but fewer than rise times.
	awaitsRise bool
}

// vagueness is how little a failure tells. A busy machine alone can cause the vague ones.
type vagueness int

const (
	precise vagueness = iota
	programLate
	attemptLate
)

func vaguenessOf(answer error) vagueness {
	switch {
	case errors.Is(answer, errHangs):
		return attemptLate
	case errors.Is(answer, errOvertime):
		return programLate
	}
	return precise
}

func failingVerdict(answer error) Verdict {
	return Verdict{State: Failing, Reason: reasonOf(answer), Alive: !dead(answer), vague: vaguenessOf(answer)}
}

// promoted is the reason while a former replica waits for rise.
const promoted = "it has answered as a primary, but not yet often enough"

// replicaVerdict is the verdict after a replica's answer. That is no glitch, so it counts at once.
func replicaVerdict(answer error) Verdict {
	return Verdict{State: Failing, Reason: "it is a replica: " + reasonOf(answer), Alive: true, Replica: true}
}

// next returns the verdict after one more answer. age is the time since the first attempt.
func (v Verdict) next(answer error, age time.Duration, r thresholds) Verdict {
	if v.Replica {
		v.Replica, v.FromFile, v.Implied = false, false, false
		v.awaitsRise = true
		v.Reason = promoted
	}
	if answer != nil && v.awaitsRise {
		return failingVerdict(answer)
	}
	if answer == nil {
		if v.State == Failing && v.streak+1 < r.rise {
			v.streak++
			return v
		}
		return Verdict{State: Passing}
	}
	switch {
	case v.State == Failing && v.Alive != dead(answer):
		if vaguenessOf(answer) < v.vague {
			return failingVerdict(answer)
		}
		v.streak, v.other = 0, 0
		return v
	case v.State == Failing:
		v.streak = 0
		v.other++
		if v.other < r.fall {
			return v
		}
	case v.State == Unknown && age < r.grace:
		return Verdict{}
	case v.streak+1 < r.fall:
		v.streak++
		return v
	}
	return failingVerdict(answer)
}

// dead reports whether a failure shows that there is no server, or one that does nothing.
func dead(answer error) bool {
	if errors.As(answer, &stalledQueue{}) {
		return !errors.As(answer, &busyError{})
	}
	return absent(answer) || errors.Is(answer, errNoProcess) || isClosed(answer)
}

// programFailure is the failure of an exec check.
type programFailure struct {
	error
	args   []string
	output string // all of its output, or why it did not start
}

func (f programFailure) Unwrap() error { return f.error }

// reasonOf words a failure for the status. If the agent's sandbox is the cause, it adds the way out.
func reasonOf(answer error) string {
	hint := sandbox.Hint(answer)
	if program, ok := errors.AsType[programFailure](answer); ok {
		hint = sandbox.ProgramHint(program.args, program.output)
	}
	if hint == "" {
		return shorten(answer.Error())
	}
	return shorten(answer.Error()) + "; " + hint
}

// sameKind reports whether two verdicts differ at most in which failure they name.
func (v Verdict) sameKind(w Verdict) bool {
	sameState := v.State == w.State && v.awaitsRise == w.awaitsRise
	sameServer := v.Alive == w.Alive && v.Listens == w.Listens && v.Replica == w.Replica
	return sameState && sameServer
}

// all returns the verdict of checks that must all pass.
func all(verdicts []Verdict) Verdict {
	sum := Verdict{State: Passing}
	for _, v := range verdicts {
		tellsMore := !v.Alive || v.Replica && !sum.Replica
		switch {
		case v.State == Failing && (sum.State != Failing || sum.Alive && tellsMore):
			sum = Verdict{
				State: Failing, Reason: v.Reason, Alive: v.Alive, Replica: v.Replica, FromFile: v.FromFile, Implied: v.Implied,
				vague: v.vague, awaitsRise: v.awaitsRise,
			}
		case v.State == Unknown && sum.State != Failing:
			sum = Verdict{}
		}
	}
	return sum
}
