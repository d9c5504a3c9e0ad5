package sim

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// huntedSites are the kinds of cluster that take turns in a hunt: each size in each mode.
func huntedSites() (all []setting) {
	for _, s := range []setting{{}, {unicast: true}, {one: true}, {checks: true}} {
		for _, s.nodes = range []int{2, 3, 5} {
			s.quorumLoss = cluster.QuorumLossSurvive
			all = append(all, s)
		}
	}
	for nodes := 2; nodes <= 5; nodes++ {
		all = append(all, setting{nodes: nodes, one: true, manager: sentinel, quorumLoss: cluster.QuorumLossSurvive})
	}
	// The number of sites is odd, so each meets all that the seed decides: a witness, udp_repeat, init and join.
	return append(all, setting{nodes: 2, one: true, quorumLoss: cluster.QuorumLossFence})
}

// huntedSchedules take turns, too. Their number is a prime that decides nothing else, so each kind of cluster meets each.
func huntedSchedules() []schedule {
	return append(slices.Repeat([]schedule{bursts, longBursts}, 5), mostlySingle)
}

// hunted is a hunt's cluster of that number.
func hunted(number uint64) setting {
	sites := huntedSites()
	s := sites[number%uint64(len(sites))]
	s.seed, s.lease, s.clients, s.joined = number, 300*time.Millisecond, true, number/4%2 == 1
	// Two of three are set up as init does it: equal peers have last_node, beside a fenced database.
	s.asInit = number%3 != 0
	s.fencedDB = s.asInit
	s.lastNode = s.asInit && s.quorumLoss == cluster.QuorumLossSurvive
	if !s.asInit && s.nodes > 2 && number%7 < 4 {
		s.quorumLoss = cluster.QuorumLossFence
	}
	if s.manager != "" {
		s.manager = managers[number/3%3]
	}
	s.grace = [5]time.Duration{2: 2 * s.lease, 4: cluster.NoGrace}[number%5]
	schedules := huntedSchedules()
	s.schedule = schedules[number%uint64(len(schedules))]
	return s
}

// TestHunt is make sweep: random faults with clients, until there were -sim.bursts bursts. Each cluster has a process, so
// a panic costs only that one. One thread for each is also faster than threads that share a process.
func TestHunt(t *testing.T) {
	h := hunt{bursts: option[int]("bursts")}
	if h.bursts < 0 {
		t.Skip("runs on request: make sweep")
	}
	if minutes := option[float64]("minutes"); minutes > 0 {
		h.end = time.Now().Add(time.Duration(minutes * float64(time.Minute)))
	}
	fmt.Printf("hunting for %d bursts on %d cores: %s\n", h.bursts, runtime.GOMAXPROCS(0), testCommand())
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for number := h.nextCluster(); number != 0; number = h.nextCluster() {
				h.add(huntInProcess(t, number))
			}
		})
	}
	workers.Wait()
	h.found.report(t)
	testenv.Report(fmt.Sprintf("%s: %s", t.Name(), h.speed()))
}

// hunt gives out the clusters, and sums up what came of them.
type hunt struct {
	bursts int       // that it has to make
	end    time.Time // zero: it takes as long as it needs

	mu    sync.Mutex
	last  uint64
	found findings
	cpu   time.Duration
}

// nextCluster returns the number of a cluster to run, or 0 at the end. A violation counts as a burst: a hunt must end even if
// no cluster starts.
func (h *hunt) nextCluster() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	late := !h.end.IsZero() && time.Now().After(h.end)
	enough := h.found.Coverage.Bursts+h.found.Violations >= h.bursts
	lacksSites := testing.Short() && h.last < uint64(len(huntedSites()))
	if late || enough && !lacksSites {
		return 0
	}
	h.last++
	return h.last
}

func (h *hunt) add(found findings, cpu time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.found.add(found)
	h.cpu += cpu
	if found.Violations > 0 || h.found.Clusters%25 == 0 {
		fmt.Printf("%v, %.0f s of CPU time\n", h.found, h.cpu.Seconds())
	}
}

func (h *hunt) speed() string {
	made, seconds := h.found.Coverage.Bursts, h.cpu.Seconds()
	return fmt.Sprintf("%d bursts in %.0f s of CPU time, %.2f for each second", made, seconds, float64(made)/seconds)
}

// findingsMark precedes the findings that a process prints for TestHunt.
const findingsMark = "findings: "

func huntInProcess(t *testing.T, number uint64) (found findings, cpu time.Duration) {
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestHuntedCluster$", fmt.Sprint("-sim.cluster=", number),
		"-sim.only="+option[string]("only"), fmt.Sprint("-sim.events=", option[int]("events")), fmt.Sprint("-test.short=", testing.Short()))
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1")
	out, err := cmd.CombinedOutput()
	if ended := cmd.ProcessState; ended != nil {
		cpu = ended.UserTime() + ended.SystemTime()
	}
	_, rest, _ := bytes.Cut(out, []byte(findingsMark))
	if unread := json.NewDecoder(bytes.NewReader(rest)).Decode(&found); unread != nil || err != nil {
		found.Clusters, found.Violations = 1, 1
		t.Errorf("cluster %d: %v\n%s\nreplay: %s -run HuntedCluster -short=%v -sim.cluster=%d -sim.only='%s'",
			number, err, out, testCommand(), testing.Short(), number, option[string]("only"))
	}
	return found, cpu
}

// TestHuntedCluster runs one cluster of a hunt. Its life is short with -short, so that a small hunt meets each site.
func TestHuntedCluster(t *testing.T) {
	number := option[uint64]("cluster")
	if number == 0 {
		t.Skip("runs on request: make sweep")
	}
	s := hunted(number)
	s.debug = option[bool]("debug")
	life := 3 * time.Minute
	if testing.Short() {
		life = 25 * time.Second
	}
	o := simulate(t, s, life)
	o.report(t)
	text, _ := json.Marshal(o.findings()) // numbers always encode
	fmt.Printf("%s%s\n", findingsMark, text)
}

func TestEachKindOfClusterMeetsEachSchedule(t *testing.T) {
	type kind struct {
		nodes                          int
		unicast, one, checks, database bool
	}
	met := map[kind]map[schedule]bool{}
	for number := range uint64(len(huntedSites()) * len(huntedSchedules())) {
		s := hunted(number + 1)
		k := kind{s.nodes, s.unicast, s.one, s.checks, s.manager != ""}
		if met[k] == nil {
			met[k] = map[schedule]bool{}
		}
		met[k][s.schedule] = true
	}
	for k, schedules := range met {
		if !schedules[mostlySingle] || !schedules[bursts] || !schedules[longBursts] {
			t.Errorf("%+v meets only %v", k, schedules)
		}
	}
}

// Each site meets single faults, which a small hunt has on few of them.
func TestRandomFaultsOnEachSite(t *testing.T) {
	skipIfShort(t)
	var total findings
	for number := range uint64(len(huntedSites())) {
		s := hunted(number + 1)
		s.schedule = mostlySingle
		o := simulate(t, s, 20*time.Second)
		o.report(t)
		total.add(o.findings())
	}
	total.report(t)
}

// skipIfShort is for tests of random faults. Under a fixed seed, they find less than a hunt of the same length.
func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("random faults are for make sweep and make stories")
	}
}
