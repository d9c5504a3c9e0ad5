package sim

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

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
	return s
}

// TestHunt is make sweep: random faults with clients for -sim.minutes of real time. Each cluster has a process, so
// a panic costs only that one. One thread for each is also faster than threads that share a process.
func TestHunt(t *testing.T) {
	minutes := option[float64]("minutes")
	if minutes < 0 {
		t.Skip("runs on request: make sweep")
	}
	fmt.Printf("hunting for %v minutes on %d cores: %s\n", minutes, runtime.GOMAXPROCS(0), testCommand())
	end := time.Now().Add(time.Duration(minutes * float64(time.Minute)))
	results := make(chan findings)
	var workers sync.WaitGroup
	var last atomic.Uint64
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for time.Now().Before(end) {
				results <- huntInProcess(t, last.Add(1))
			}
		})
	}
	go func() {
		workers.Wait()
		close(results)
	}()
	var total findings
	for found := range results {
		if total.add(found); total.Clusters%50 == 0 {
			fmt.Printf("%d clusters, %d faults, %d violations\n", total.Clusters, total.Faults, total.Violations)
		}
	}
	total.report(t)
}

// findingsMark precedes the findings that a process prints for TestHunt.
const findingsMark = "findings: "

func huntInProcess(t *testing.T, number uint64) findings {
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestHuntedCluster$", fmt.Sprint("-sim.cluster=", number),
		"-sim.only="+option[string]("only"), fmt.Sprint("-sim.events=", option[int]("events")))
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1")
	out, err := cmd.CombinedOutput()
	var found findings
	_, rest, _ := bytes.Cut(out, []byte(findingsMark))
	if unread := json.NewDecoder(bytes.NewReader(rest)).Decode(&found); unread != nil || err != nil {
		found.Clusters, found.Violations = 1, 1
		t.Errorf("cluster %d: %v\n%s\nreplay: %s -run HuntedCluster -sim.cluster=%d -sim.only='%s'",
			number, err, out, testCommand(), number, option[string]("only"))
	}
	return found
}

// TestHuntedCluster runs one cluster of a hunt.
func TestHuntedCluster(t *testing.T) {
	number := option[uint64]("cluster")
	if number == 0 {
		t.Skip("runs on request: make sweep")
	}
	s := hunted(number)
	s.debug = option[bool]("debug")
	o := simulate(t, s, 3*time.Minute)
	o.report(t)
	text, _ := json.Marshal(o.findings()) // numbers always encode
	fmt.Printf("%s%s\n", findingsMark, text)
}

// The hunt's sites also meet some faults in every make test.
func TestRandomFaultsOnEachSite(t *testing.T) {
	var total findings
	for number := range uint64(len(huntedSites())) {
		o := simulate(t, hunted(number+1), 20*time.Second)
		o.report(t)
		total.add(o.findings())
	}
	total.report(t)
}
