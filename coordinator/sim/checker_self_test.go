package sim

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// The product declares the node dead in each case. Only the checker knows what has happened to it.
func TestTheCheckerDecidesWhetherANodeHasFailed(t *testing.T) {
	const lease = 300 * time.Millisecond
	for name, c := range map[string]struct {
		fault func(*simCluster, *node, time.Duration) func()
		grace time.Duration
		told  bool // the checker knows of a fault
		want  excuse
	}{
		"power loss": {fault: reboot, told: true, want: machineOff},
		"long pause": {fault: stop, grace: 2 * lease, told: true, want: graceOver},
		"no grace":   {fault: stop, grace: cluster.NoGrace, told: true, want: withoutGrace},
		"no fault":   {fault: stop, grace: cluster.NoGrace, want: noExcuse},
		"false death": {fault: func(sim *simCluster, n *node, d time.Duration) func() {
			sim.grace = cluster.DefaultGrace // only the checker has it
			return stop(sim, n, d)
		}, grace: cluster.NoGrace, told: true, want: noExcuse},
	} {
		o := bubble(t, setting{nodes: 3, lease: lease, grace: c.grace}, func(sim *simCluster) {
			sim.startCluster()
			time.Sleep(12 * lease)
			sim.connect(hashmode.Range(0, webBuckets-1), time.Hour)
			if sim.calmDown(); c.told {
				sim.countFault()
			}
			defer c.fault(sim, sim.followers()[0], 0)()
			time.Sleep(5 * lease)
		})
		if strings.HasPrefix(o.violation, "I3") != (c.want == noExcuse) || o.coverage.Flows != webBuckets {
			t.Errorf("%s: violation %q, %d flows", name, o.violation, o.coverage.Flows)
		}
		for e := noExcuse + 1; e < excuseCount; e++ {
			if times := o.coverage.Excuses[e]; (times > 0) != (e == c.want) {
				t.Errorf("%s: %d times %q", name, times, excuses[e].text)
			}
		}
	}
}

func TestTheManualStatesEachExcuse(t *testing.T) {
	pages, err := filepath.Glob("../../docs/*.md")
	require.NoError(t, err)
	internals, err := filepath.Glob("../../docs/internals/*.md")
	require.NoError(t, err)
	var words []string
	for _, page := range append(pages, internals...) {
		text, err := os.ReadFile(page)
		require.NoError(t, err)
		words = append(words, strings.Fields(string(text))...)
	}
	comments := strings.Join(wordsOfPackageComments(t), " ")
	manual := strings.Join(words, " ") + " " + comments
	for _, e := range excuses[noExcuse+1:] {
		source, quote := manual, e.manual
		if code := regexp.MustCompile(`^[A-Z]\d+: `).FindString(quote); code != "" {
			_, source, _ = strings.Cut(comments, " # "+code)
			source, _, _ = strings.Cut(source, " # ")
			quote = quote[len(code):]
		}
		if quote == "" || !strings.Contains(source, quote) {
			t.Errorf("the excuse %q rests on %q, which is not said there", e.text, e.manual)
		}
	}
}

// wordsOfPackageComments has the text of the product's doc.go files, which explain the rules and their limits.
func wordsOfPackageComments(t *testing.T) (words []string) {
	err := filepath.WalkDir("../..", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Name() != "doc.go" || filepath.Base(filepath.Dir(file)) == "sim" {
			return err
		}
		text, err := os.ReadFile(file)
		words = append(words, strings.Fields(strings.ReplaceAll(string(text), "//", ""))...)
		return err
	})
	require.NoError(t, err)
	return words
}

// assertViolation demands a violation of an invariant, or none if that is empty.
func assertViolation(t *testing.T, name string, o outcome, invariant string) {
	t.Helper()
	got, _, _ := strings.Cut(o.violation, ":")
	if got != invariant {
		t.Errorf("%s: violation %q, want %q", name, o.violation, invariant)
	}
}

// No agent runs here. The test itself opens the buckets on two kernels, together or in turns.
func TestSurviveExcusesOnlyItsServicesInAPartition(t *testing.T) {
	const webBucket = 1
	whole := func(*simCluster) {}
	apart := func(sim *simCluster) { sim.lan.change(func(lan *clientLAN) { lan.cut[0][1]++ }) }
	healed := func(sim *simCluster) {
		apart(sim)
		sim.lan.change(func(lan *clientLAN) { lan.cut[0][1]-- })
		time.Sleep(sim.nextBeacon())
	}
	thirdApart := func(sim *simCluster) { sim.lan.change(func(lan *clientLAN) { lan.cut[0][2]++ }) }
	thirdStillApart := func(sim *simCluster) {
		thirdApart(sim)
		healed(sim)
	}
	onlyBeaconsLost := func(sim *simCluster) {
		apart(sim)
		sim.lan.change(func(lan *clientLAN) { lan.agentsTalk = true })
	}
	for name, c := range map[string]struct {
		nodes             int
		network           func(*simCluster)
		bucket            uint64
		fencedDB, inTurns bool
		noClaim           bool
		want              string
	}{
		"web, apart":                {nodes: 2, network: apart, bucket: webBucket, fencedDB: true},
		"web, whole":                {nodes: 2, network: whole, bucket: webBucket, want: "I1"},
		"web, healed":               {nodes: 2, network: healed, bucket: webBucket, want: "I1"},
		"web, TCP passes":           {nodes: 2, network: onlyBeaconsLost, bucket: webBucket, want: "I1"},
		"web, apart, no claim":      {nodes: 2, network: apart, bucket: webBucket, noClaim: true, want: "I1"},
		"web of three, apart":       {nodes: 3, network: apart, bucket: webBucket},
		"web, a third is apart":     {nodes: 3, network: thirdApart, bucket: webBucket, want: "I1"},
		"web, only these healed":    {nodes: 3, network: thirdStillApart, bucket: webBucket, want: "I1"},
		"db, apart":                 {nodes: 2, network: apart, bucket: dbBucket},
		"db of three, apart":        {nodes: 3, network: apart, bucket: dbBucket, want: "I1"},
		"fenced db, apart":          {nodes: 2, network: apart, bucket: dbBucket, fencedDB: true, want: "I1"},
		"db in turns, apart":        {nodes: 2, network: apart, bucket: dbBucket, inTurns: true},
		"db in turns, whole":        {nodes: 2, network: whole, bucket: dbBucket, inTurns: true, want: "I8"},
		"fenced db in turns, apart": {nodes: 2, network: apart, bucket: dbBucket, fencedDB: true, inTurns: true, want: "I8"},
	} {
		s := setting{nodes: c.nodes, lease: time.Second, one: true, fencedDB: c.fencedDB}
		s.quorumLoss = cluster.QuorumLossSurvive
		o := bubble(t, s, func(sim *simCluster) {
			c.network(sim)
			for _, i := range []int{0, 1, 0} {
				sim.checker.update(i, func(o *opening) {
					o.mask, o.until = c.bucket, time.Now().Add(s.lease)
					o.claims = i == 1 && !c.noClaim
				})
				if c.inTurns {
					time.Sleep(s.lease)
				}
			}
		})
		assertViolation(t, name, o, c.want)
	}
}

// No agent runs here. The test itself has two kernels accept one datagram.
func TestTwoNodesAnswerAFlowOnlyInAClaimAndApart(t *testing.T) {
	for name, c := range map[string]struct {
		claims  bool
		cutFrom int // the first node does not reach this one
		want    string
	}{
		"a claim, apart":   {claims: true, cutFrom: 1},
		"no claim":         {cutFrom: 1, want: "I1"},
		"a third is apart": {claims: true, cutFrom: 2, want: "I1"},
	} {
		for _, random := range []bool{false, true} {
			o := bubble(t, setting{nodes: 3, lease: time.Second, quorumLoss: cluster.QuorumLossSurvive}, func(sim *simCluster) {
				sim.randomFaults = random
				sim.lan.change(func(lan *clientLAN) { lan.cut[0][c.cutFrom]++ })
				tm := sim.traffic
				tm.mu.Lock()
				defer tm.mu.Unlock()
				p := tm.syn("web", 0)
				p.flow.Protocol = spec.UDP
				for _, n := range sim.all()[:2] {
					sim.checker.update(n.i, func(o *opening) { o.until = time.Now().Add(sim.lease) })
					tm.table(n).sets["web"] = spec.Service{Own: hashmode.Range(0, 0)}
					tm.table(n).claims = c.claims && n.i == 1
					tm.accept(n, p)
				}
			})
			assertViolation(t, name, o, c.want)
		}
	}
}

// The test takes the agent's place, and deletes the UDP flows of a drain.
func TestAUDPFlowMovesOnlyForAReason(t *testing.T) {
	for name, c := range map[string]struct {
		closed, failing, movesUDP, closedBefore bool
		want                                    string
	}{
		"a healthy server":         {movesUDP: true, want: "I3"},
		"a port that was closed":   {closedBefore: true, want: "I3"},
		"a closed port":            {closed: true},
		"a failed check, move_udp": {failing: true, movesUDP: true},
		"a failed check, drain":    {failing: true, want: "I3"},
	} {
		o := bubble(t, setting{nodes: 3, lease: 300 * time.Millisecond, asInit: c.movesUDP}, func(sim *simCluster) {
			sim.startCluster()
			time.Sleep(12 * sim.timing.Lease)
			n := sim.followers()[0]
			own := sim.owned(n)
			sim.datagrams(own)
			time.Sleep(sim.timing.Lease)
			sim.traffic.setServer(n, c.closedBefore, false)
			sim.traffic.setServer(n, false, false)
			sim.takeOut(n)
			time.Sleep(sim.timing.Lease)
			sim.traffic.setServer(n, c.closed, c.failing)
			agent := kernelPort{n.running(), n.kernel}
			assert.NoError(t, agent.DeleteFlows(nil, map[string]hashmode.Set{"web": own}))
		})
		assertViolation(t, name, o, c.want)
	}
}

// Nothing fails over while all agents stand still. Only a fault that outlasts its bound shows that.
func TestALongFaultShowsAMissingFailover(t *testing.T) {
	standstill := fault{"all stand still", bounded(4), func(sim *simCluster, _ *node, length time.Duration) func() {
		for _, n := range sim.all() {
			sim.after(length, stop(sim, n, length))
		}
		return func() {}
	}}
	o := bubble(t, setting{nodes: 3, lease: 300 * time.Millisecond}, func(sim *simCluster) {
		sim.startCluster()
		sim.judgeFault(standstill, sim.leader(), sim.longLength(standstill))
	})
	assertViolation(t, standstill.name, o, "I2")
}

// The test takes the agent's place, and resets the connections of a drain.
func TestADrainIsCutOnlyAtItsLimit(t *testing.T) {
	for early, want := range map[time.Duration]string{50 * time.Millisecond: "I3", -50 * time.Millisecond: ""} {
		o := bubble(t, setting{nodes: 3, lease: 300 * time.Millisecond}, func(sim *simCluster) {
			sim.startCluster()
			time.Sleep(12 * sim.timing.Lease)
			n := sim.followers()[0]
			own := sim.owned(n)
			sim.connect(own, time.Hour)
			time.Sleep(sim.timing.Lease)
			sim.takeOut(n)
			time.Sleep(sim.drain - early)
			agent := kernelPort{n.running(), n.kernel}
			_, err := agent.resetFlows("web", own)
			assert.NoError(t, err)
		})
		assertViolation(t, early.String()+" early", o, want)
	}
}

// The node lacks its lease twice for nearly the grace, and is back in between.
func TestHiccupsDoNotAddUp(t *testing.T) {
	o := bubble(t, setting{nodes: 3, lease: 300 * time.Millisecond}, func(sim *simCluster) {
		sim.startCluster()
		time.Sleep(12 * sim.timing.Lease)
		n, began := sim.followers()[0], time.Now()
		sim.connect(sim.owned(n), time.Hour)
		for range 2 {
			time.Sleep(time.Second)
			thaw := stop(sim, n, 0)
			time.Sleep(sim.grace)
			thaw()
		}
		time.Sleep(time.Second)
		assert.False(t, sim.checker.outageOf(n.i).tooLong.After(began), "the checker would excuse a cut")
	})
	assertViolation(t, "two hiccups", o, "")
}
