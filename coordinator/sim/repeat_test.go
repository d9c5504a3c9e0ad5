package sim

import (
	"fmt"
	"hash/fnv"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"time"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// overlaySeed is the seed that internal/devtools/seeded gave to Go's runtime, or 1 without it.
func overlaySeed() (seed uint64, ok bool) {
	seed, err := strconv.ParseUint(os.Getenv("SIMSEED"), 10, 64)
	if err != nil {
		return 1, false
	}
	return seed, true
}

// trace runs random faults, and sums up every event's text and every message's time.
func trace(t *testing.T, seed uint64) string {
	// One seed in four has clients, and one a witness.
	s := setting{seed: seed, nodes: 3 + int(seed/4%3), lease: 300 * time.Millisecond, unicast: seed%3 == 0}
	if seed%4 == 2 {
		s.nodes, s.quorumLoss = 2, cluster.QuorumLossSurvive
	}
	sum := fnv.New64a()
	o := bubble(t, s, func(sim *simCluster) {
		sim.log.trace = sum
		sim.run(20 * time.Second)
	})
	o.report(t)
	return fmt.Sprintf("seed %d has %d faults and the trace %x\n", seed, o.faults, sum.Sum64())
}

// A seed gives the same run in another process, which has more threads, collects its garbage more often,
// and runs the seeds at the same time. If this fails, see go doc ./internal/devtools/seeded.
func TestSeedsRepeat(t *testing.T) {
	if _, ok := overlaySeed(); !ok {
		t.Skip("seeds repeat only with the overlay: go run ./internal/devtools/seeded ./coordinator/sim")
	}
	var seeds []uint64
	for seed := range uint64(option[int]("repeat")) {
		seeds = append(seeds, seed+1)
	}
	seeds = testenv.Repeats(seeds...)
	if os.Getenv("SIMOTHER") != "" {
		runtime.GOMAXPROCS(4)
		debug.SetGCPercent(100)
		for _, seed := range seeds {
			t.Run("", func(t *testing.T) {
				t.Parallel()
				fmt.Print(trace(t, seed))
			})
		}
		return
	}
	other := exec.Command(os.Args[0], "-test.run=^TestSeedsRepeat$", "-test.parallel=4", fmt.Sprint("-sim.repeat=", option[int]("repeat")))
	other.Env = append(os.Environ(), "SIMOTHER=1")
	theirs, err := other.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, theirs)
	}
	repeated := 0
	for _, seed := range seeds {
		if ours := trace(t, seed); strings.Contains(string(theirs), ours) {
			repeated++
		} else {
			t.Errorf("only here, %s", ours)
		}
	}
	t.Logf("%d of %d seeds repeat", repeated, len(seeds))
}
