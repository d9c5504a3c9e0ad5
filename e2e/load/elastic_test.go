package load

import (
	"context"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
)

// A generator whose clients all want a CPU holds back new ones. Clients that wait hold back none.
func TestAnElasticGeneratorLimitsOnlyItsOwnBacklog(t *testing.T) {
	const count = 20 * maxBacklog
	p := Plan{Rate: 1_000_000, Count: count, Elastic: true}

	var busy atomic.Int64
	var overran atomic.Bool
	p.drive(t.Context(), func(int) {
		if busy.Add(1) > int64(3*maxBacklog+2*runtime.GOMAXPROCS(0)) { // the runtime's count is approximate
			overran.Store(true)
		}
		for range 2000 {
			runtime.Gosched()
		}
		busy.Add(-1)
	})
	assert.False(t, overran.Load(), "too many clients waited for a CPU")

	all, allStarted := context.WithCancel(t.Context())
	p.drive(t.Context(), func(number int) { // never returns if waiting clients hold back the last one
		if number == count-1 {
			allStarted()
		}
		<-all.Done()
	})
	allStarted()
}
