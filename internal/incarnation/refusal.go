package incarnation

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// ErrOvertaken refuses a lease. It travels as text, which must stay as released leaders send it.
var ErrOvertaken = errors.New("a later process of the node has asked already")

// Refusal is ErrOvertaken with the number that the leader remembers.
func Refusal(process int64) error { return fmt.Errorf("%w: %d", ErrOvertaken, process) }

// maxDoublings limits a guess to about a year of the clock.
const maxDoublings = 25

// Answered is given the result of a request for a lease that had the given number. It reports whether the request is
// worth repeating at once.
func (n *Number) Answered(asked int64, result error) (again bool) {
	if result == nil {
		n.endGuesses()
		return false
	}
	_, rest, overtaken := strings.Cut(result.Error(), ErrOvertaken.Error())
	if !overtaken || asked != n.Load() {
		return false
	}
	used, err := strconv.ParseInt(strings.TrimPrefix(rest, ": "), 10, 64)
	if err != nil {
		used = asked + n.guess()
	}
	n.Pass(used)
	return n.Load() != asked
}

// guess is how far ahead a leader of 0.5.0 or earlier may be, which names no number. It doubles each time.
func (n *Number) guess() int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	step := time.Second << n.guesses
	n.guesses = min(n.guesses+1, maxDoublings)
	return int64(step)
}

func (n *Number) endGuesses() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.guesses = 0
}
