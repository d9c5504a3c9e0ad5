// Package switches selects a mutant at run time, so that a single test binary has all of them.
// Only the rewritten copy of the source calls it. The product does not.
package switches

import (
	"cmp"
	"fmt"
	"os"
	"sync"
	"time"
)

const (
	// Variable is the environment variable with the id of the active mutant.
	Variable = "EARSHOT_MUTANT"
	// Differs starts a line on standard error. The id of a mutant follows, which would have computed another
	// value. Only a run without an active mutant prints such lines.
	Differs = "mutant differs: "
)

var (
	active   = os.Getenv(Variable)
	reported sync.Map
)

// On reports whether the mutant is active.
func On(id string) bool { return id == active }

// Value returns changed if the mutant is active, and original otherwise.
func Value[T comparable](id string, original, changed T) T {
	if On(id) {
		return changed
	}
	if active == "" && original != changed {
		_, known := reported.LoadOrStore(id, true)
		if !known {
			fmt.Fprintln(os.Stderr, Differs+id)
		}
	}
	return original
}

// Skips reports whether the mutant that deletes a statement is active.
func Skips(id string) bool { return Value(id, false, true) }

// Call is call(). The mutant leaves it out.
func Call(id string, call func() error) error {
	if Skips(id) {
		return nil
	}
	return call()
}

// Now is t. The mutant is the present.
func Now(id string, t time.Time) time.Time { return Value(id, t, time.Now()) }

type integer interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64
}

// Plus is n. The mutant adds the offset.
func Plus[T integer](id string, n T, offset int) T { return Value(id, n, n+T(offset)) }

// Less is a < b. The mutant is a <= b.
func Less[T integer](id string, a, b T) bool { return Value(id, a < b, a <= b) }

// Greater is a > b. The mutant is a >= b.
func Greater[T integer](id string, a, b T) bool { return Value(id, a > b, a >= b) }

// Either is choose(a, b). One mutant always takes a, and a second always takes b.
func Either[T comparable](idA, idB string, choose func(T, T) T, a, b T) T {
	return Value(idB, Value(idA, choose(a, b), a), b)
}

// Min is the built-in min as a value for Either.
func Min[T cmp.Ordered](a, b T) T { return min(a, b) }

// Max is the built-in max as a value for Either.
func Max[T cmp.Ordered](a, b T) T { return max(a, b) }
