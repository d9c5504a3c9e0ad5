package e2e

import (
	"flag"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/semaphore"
)

// Most labs wait, and a few keep a CPU busy. So the machine has as many places as -parallel says, and a test takes
// one or several.
const (
	lightLab = 1
	// duelLab mostly waits, but has the default lease.
	duelLab  = 2
	heavyLab = 3
)

var (
	places = sync.OnceValue(func() *semaphore.Weighted { return semaphore.NewWeighted(placeCount()) })
	// placed has the names of the tests that hold places.
	placed sync.Map
)

func placeCount() int64 { return int64(flag.Lookup("test.parallel").Value.(flag.Getter).Get().(int)) }

// takePlaces waits for room on the machine, and keeps it until the test ends. Call it after t.Parallel. Only a test's
// first call counts, also for its subtests: tests that held places while they waited for more could block each other.
func takePlaces(t *testing.T, weight int64) {
	t.Helper()
	if hasPlaces(t.Name()) {
		return
	}
	weight = min(weight, placeCount())
	require.NoError(t, places().Acquire(t.Context(), weight))
	placed.Store(t.Name(), true)
	t.Cleanup(func() {
		placed.Delete(t.Name())
		places().Release(weight)
	})
}

func hasPlaces(test string) bool {
	if _, has := placed.Load(test); has {
		return true
	}
	parentEnd := strings.LastIndex(test, "/")
	return parentEnd >= 0 && hasPlaces(test[:parentEnd])
}
