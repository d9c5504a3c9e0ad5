package incarnation

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// ErrOvertaken refuses a lease. It travels as text, which must stay as released leaders send it.
var ErrOvertaken = errors.New("a later process of the node has asked already")

// Refusal is ErrOvertaken with the number that the leader remembers.
func Refusal(process int64) error { return fmt.Errorf("%w: %d", ErrOvertaken, process) }

// Answered is given the result of a request for a lease that had the given number. It reports whether the request is
// worth repeating at once.
func (n *Number) Answered(asked int64, result error) (again bool) {
	if result == nil {
		return false
	}
	_, rest, overtaken := strings.Cut(result.Error(), ErrOvertaken.Error())
	if !overtaken || asked != n.Load() {
		return false
	}
	used, err := strconv.ParseInt(strings.TrimPrefix(rest, ": "), 10, 64)
	if err != nil {
		return false
	}
	n.Pass(used)
	return n.Load() != asked
}
