package agent

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"

	"earshot/internal/devtools/testenv"
)

func TestGCPercentFallsAsTheHeapGrows(t *testing.T) {
	for mebibytes, want := range map[uint64]int{0: 200, 3: 200, 12: 200, 13: 150, 20: 100, 25: 50, 1000: 50} {
		if got := gcPercentFor(mebibytes << 20); got != want {
			t.Errorf("%d MiB: %d %%, want %d", mebibytes, got, want)
		}
	}
}

func TestTheCollectorFollowsTheHeap(t *testing.T) {
	usual := debug.SetGCPercent(100)
	t.Cleanup(func() { debug.SetGCPercent(usual) })
	percent := func() uint64 {
		runtime.GC()
		now := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		metrics.Read(now)
		return now[0].Value.Uint64()
	}
	paceCollector(t.Context())
	large := make([]byte, 2*garbageRoom)
	testenv.Eventually(t, "the low percentage", func() bool { return percent() == lowGCPercent })
	runtime.KeepAlive(large)
	testenv.Eventually(t, "a higher one", func() bool { return percent() > lowGCPercent })
}
