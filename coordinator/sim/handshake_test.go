package sim

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/api"
	"earshot/coordinator/status/warning"
	"earshot/internal/devtools/testenv"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

var blockages = map[string]blockage{
	"a firewall drops":        {step: spec.StepDropped},
	"a firewall resets":       {step: spec.StepReset},
	"a hypervisor drops":      {step: spec.StepDropped, unseen: true},
	"routed replies are lost": {step: spec.StepNoACK, routed: true},
	"routed ACKs are lost":    {step: spec.StepNoACK, routed: true, acksOnly: true},
}

// noticeBound is how long clients may fail on one node.
const noticeBound = 5 * time.Second

// withClients runs a schedule at 20 connections a second from 24 clients. The watch does not depend on the lease,
// and a long one costs less time.
func withClients(t *testing.T, nodes int, play func(sim *simCluster)) {
	t.Helper()
	s := setting{nodes: nodes, lease: time.Second}
	if nodes == 2 {
		s.quorumLoss = cluster.QuorumLossSurvive
	}
	o := bubble(t, s, func(sim *simCluster) {
		if sim.startCluster() {
			sim.handshakes.change(func(h *handshakeModel) { h.rate, h.banned, h.clients = 20, 10, 24 })
			time.Sleep(3 * time.Second)
			play(sim)
		}
	})
	if o.violation != "" {
		t.Fatalf("%d nodes: %s\n%s", nodes, o.violation, o.story)
	}
}

// eachBlockage runs a subtest for each. In a sweep the seeds take turns.
func eachBlockage(t *testing.T, test func(t *testing.T, name string, b blockage)) {
	t.Helper()
	for _, name := range testenv.Repeats(slices.Sorted(maps.Keys(blockages))...) {
		t.Run(name, func(t *testing.T) { test(t, name, blockages[name]) })
	}
}

// failures returns how many clients' connections have begun and failed since the last call.
func (sim *simCluster) failures() (tried, failed int) {
	sim.handshakes.change(func(h *handshakeModel) { tried, failed, h.tried, h.failed = h.tried, h.failed, 0, 0 })
	return tried, failed
}

// staysReady demands that no node gives up a service for some time.
func (sim *simCluster) staysReady(length time.Duration) {
	for end := time.Now().Add(length); time.Now().Before(end) && sim.checker.ok(); time.Sleep(200 * time.Millisecond) {
		if names := sim.notReady(); names != "" {
			sim.checker.fail("%s is not ready", names)
		}
	}
}

func (sim *simCluster) verdictIs(served, code string) bool {
	s, _ := sim.status(sim.leader())
	found := code == "" && healthy(s)
	for _, one := range s.Details {
		found = found || one.Code == code
	}
	for _, v := range s.Services {
		if v.Name == "web" {
			return found && v.Verdict.Served == served
		}
	}
	return false
}

func TestANodeWhoseHandshakesFailYieldsH2H3H4(t *testing.T) {
	eachBlockage(t, func(t *testing.T, name string, b blockage) {
		for _, nodes := range testenv.Repeats(2, 3) {
			withClients(t, nodes, func(sim *simCluster) {
				n := sim.pickNode()
				sim.checker.setBound(name, 0)
				repair := block(b)(sim, n, 0)
				sim.within(noticeBound, "it gives its buckets up", func() bool { return sim.owned(n).Empty() })
				sim.warns(n.name + ": cannot serve web: handshakes on tcp/80 fail")
				time.Sleep(2 * time.Second) // a test handshake has to meet the fault
				repair()
				back := 3*time.Second + 2*sim.timing.Lease // the leader commits one change of a node in a lease
				if b.routed {
					back += 30 * time.Second // only clients can tell
				}
				sim.within(back, "it returns", func() bool { return !sim.owned(n).Empty() })
			})
		}
	})
}

// The first test handshake follows the first client. If the fault begins between them, the test must still count.
func TestAFaultThatMeetsTheFirstTestIsFoundH2(t *testing.T) {
	firstRates := map[string]int{"a firewall resets": 20, "a hypervisor drops": crowd}
	for _, name := range slices.Sorted(maps.Keys(firstRates)) {
		afterFirstClients(t, firstRates[name], func(sim *simCluster, n *node) {
			sim.checker.setBound(name, 0)
			defer block(blockages[name])(sim, n, 0)()
			time.Sleep(2 * time.Second)
			sim.handshakes.change(func(h *handshakeModel) { h.rate = 20 })
			sim.within(noticeBound, name+": it gives its buckets up", func() bool { return sim.owned(n).Empty() })
		})
	}
}

// That first test looks the same if a hypervisor admits only clients. They pause, and then come again.
func TestAHypervisorThatRefusesTheFirstTestMovesNothingH2(t *testing.T) {
	for _, onAll := range []bool{false, true} {
		afterFirstClients(t, crowd, func(sim *simCluster, n *node) {
			sim.handshakes.change(func(h *handshakeModel) {
				for i := range h.refusesTests {
					h.refusesTests[i] = onAll || i == n.i
				}
			})
			staysHealthy := func(rate, banned int) (tests int) {
				sim.handshakes.change(func(h *handshakeModel) { h.rate, h.banned, h.tests = rate, banned, 0 })
				for range 20 {
					sim.staysReady(time.Second)
					sim.assertVerdict(api.ServedAll, "")
				}
				sim.handshakes.change(func(h *handshakeModel) { tests = h.tests })
				return tests
			}
			staysHealthy(0, 0)
			assert.LessOrEqual(t, staysHealthy(0, 0), len(sim.all()), "tests go on")
			staysHealthy(0, 10)
			staysHealthy(20, 0)
		})
	}
}

// crowd is a rate of connections that gives each node the 8 that it must miss behind a filter.
const crowd = 60

// afterFirstClients plays a script when a follower has served clients for a second, and has not been tested yet.
func afterFirstClients(t *testing.T, rate int, play func(*simCluster, *node)) {
	t.Helper()
	o := bubble(t, setting{nodes: 3, lease: time.Second}, func(sim *simCluster) {
		if !sim.startCluster() {
			return
		}
		sim.handshakes.change(func(h *handshakeModel) { h.rate, h.clients = rate, 24 })
		time.Sleep(time.Second)
		sim.handshakes.change(func(h *handshakeModel) { h.rate = 0 })
		play(sim, sim.followers()[0])
	})
	if o.violation != "" {
		t.Fatalf("%s\n%s", o.violation, o.story)
	}
}

// One client shows too little for the sample, so test handshakes decide.
func TestOneFailingClientTriggersTestHandshakesH3(t *testing.T) {
	withClients(t, 3, func(sim *simCluster) {
		sim.handshakes.change(func(h *handshakeModel) { h.clients = 1 })
		for _, n := range sim.all() {
			if sim.owned(n).Has(0) {
				sim.checker.setBound("firewall", 0)
				defer block(blockages["a firewall drops"])(sim, n, 0)()
				sim.within(noticeBound, "it gives its buckets up", func() bool { return sim.owned(n).Empty() })
				return
			}
		}
	})
}

// The node has never had a client, so only its peers know that there are any.
func TestANodeThatStartsBehindAFirewallYieldsH4(t *testing.T) {
	withClients(t, 3, func(sim *simCluster) {
		n := sim.followers()[0]
		sim.checker.setBound("reboot", 0)
		start := reboot(sim, n, 0)
		defer block(blockages["a hypervisor drops"])(sim, n, 0)()
		time.Sleep(2 * time.Second)
		start()
		sim.within(10*time.Second, "it gets buckets", func() bool { return !sim.owned(n).Empty() })
		sim.within(noticeBound+time.Second, "it gives them up", func() bool { return sim.owned(n).Empty() })
	})
}

// No test has ever passed on such a node, so it cannot know that one will.
func TestANodeThatStartsBehindAFirewallReturnsAtTheRepairH5(t *testing.T) {
	withClients(t, 3, func(sim *simCluster) {
		n := sim.followers()[0]
		sim.handshakes.change(func(h *handshakeModel) { h.rate, h.clients = 200, 2*webBuckets })
		sim.checker.setBound("reboot", 0)
		start := reboot(sim, n, 0)
		repair := block(blockages["a firewall drops"])(sim, n, 0)
		time.Sleep(2 * time.Second)
		start()
		sim.within(10*time.Second, "it gets buckets", func() bool { return !sim.owned(n).Empty() })
		sim.within(noticeBound+time.Second, "it gives them up", func() bool { return sim.owned(n).Empty() })
		repair()
		sim.within(15*time.Second, "it returns before its trial", func() bool { return sim.notReady() == "" })
	})
}

func TestTrialsFailFewClientsH5(t *testing.T) {
	length, most := 10*time.Minute, 0.005
	if testing.Short() { // the first trial, and no second one
		length, most = 60*time.Second, 0.025
	}
	for _, name := range testenv.Repeats("a firewall drops", "routed replies are lost") {
		withClients(t, 3, func(sim *simCluster) {
			time.Sleep(7 * time.Second) // a first test must have passed, and it waits for a moment in which no banned host has failed
			sim.checker.setBound(name, 0)
			defer block(blockages[name])(sim, sim.pickNode(), 0)()
			time.Sleep(noticeBound)
			sim.failures()
			if !blockages[name].routed { // test handshakes show it, so no client is tried
				time.Sleep(length / 2)
				if _, failed := sim.failures(); failed > 0 {
					sim.checker.fail("%d connections have failed", failed)
				}
				return
			}
			time.Sleep(length)
			if tried, failed := sim.failures(); failed == 0 || float64(failed) > most*float64(tried) {
				sim.checker.fail("%d of %d connections have failed", failed, tried)
			} else {
				t.Logf("%d of %d connections have failed", failed, tried)
			}
		})
	}
}

func TestNothingMovesIfAllHandshakesFailH3(t *testing.T) {
	eachBlockage(t, func(t *testing.T, name string, b blockage) {
		withClients(t, 3, func(sim *simCluster) {
			sim.checker.setBound(name, 0)
			var repairs []func()
			for _, n := range sim.all() {
				repairs = append(repairs, block(b)(sim, n, 0))
			}
			sim.staysReady(10 * time.Second)
			if !sim.verdictIs(api.ServedNone, "handshakes_fail") {
				s, _ := sim.status(sim.leader())
				sim.checker.fail("the verdict is %s: %q", s.Cluster.Served, s.Warnings)
			}
			for _, repair := range repairs {
				repair()
			}
			sim.within(noticeBound, "the status is healthy", func() bool { return sim.verdictIs(api.ServedAll, "") })
		})
	})
}

func TestAFullQueueMovesNothingH3(t *testing.T) {
	withClients(t, 3, func(sim *simCluster) {
		sim.checker.setBound("overload", 0)
		defer block(blockage{step: spec.StepNoReply, queued: true})(sim, sim.pickNode(), 0)()
		sim.staysReady(8 * time.Second)
		sim.warns("its server accepts connections too slowly")
	})
}

// The node that took the clients dies. A node that may fail them is better than none.
func TestTheLastNodeTakesItsClientsBackH5(t *testing.T) {
	for _, nodes := range testenv.Repeats(2, 3) {
		withClients(t, nodes, func(sim *simCluster) {
			n := sim.followers()[0]
			sim.checker.setBound("two faults", 0)
			repair := block(blockages["routed replies are lost"])(sim, n, 0)
			sim.within(noticeBound, "it gives its buckets up", func() bool { return sim.owned(n).Empty() })
			repair()
			for _, other := range sim.all() {
				if other != n && nodes == 2 {
					defer reboot(sim, other, 0)()
				} else if other != n {
					sim.takeOut(other)
					defer sim.operator.restore(other)
				}
			}
			sim.within(4*sim.timing.Lease, "it serves all clients", func() bool { return setOf("web", sim.checker.mask(n.i)).Len() == webBuckets })
		})
	}
}

func TestFloodsScansAndLossMoveNothingH1H2(t *testing.T) {
	length := 10 * time.Minute
	if testing.Short() {
		length = 15 * time.Second
	}
	noises := map[string]func(*handshakeModel){
		"a flood":                func(h *handshakeModel) { h.flood = 500 },
		"a slow flood":           func(h *handshakeModel) { h.flood = 20 },
		"a scan":                 func(h *handshakeModel) { h.scan = 100 },
		"a scan without clients": func(h *handshakeModel) { h.scan, h.rate = 100, 0 },
		"only banned hosts":      func(h *handshakeModel) { h.rate, h.banned = 0, 40 },
		"loss":                   func(h *handshakeModel) { h.loss = 0.05 },
	}
	for _, name := range testenv.Repeats(slices.Sorted(maps.Keys(noises))...) {
		t.Run(name, func(t *testing.T) {
			withClients(t, 3, func(sim *simCluster) {
				sim.handshakes.change(noises[name])
				sim.staysReady(length)
				if s, _ := sim.status(sim.leader()); s.Cluster.Served != api.ServedAll && (name != "a flood" || s.Cluster.Served != api.ServedUnknown) {
					sim.checker.fail("the verdict is %s: %q", s.Cluster.Served, s.Warnings)
				}
				sim.handshakes.change(func(h *handshakeModel) {
					// Each is a line in a server's log. A pause that doubles from 10 s allows six, and a node has two servers.
					if h.wholes > 6*2*len(sim.all()) {
						sim.checker.fail("%d whole test handshakes", h.wholes)
					}
				})
			})
		})
	}
}

func TestFramesThatNeverComeAreNoticedH7H8(t *testing.T) {
	withClients(t, 3, func(sim *simCluster) {
		for _, code := range []string{"unresolved", "wrong_mac"} {
			sim.handshakes.change(func(h *handshakeModel) {
				if h.asker = code == "unresolved"; !h.asker {
					h.straysTo = sim.all()[0]
				}
			})
			sim.staysReady(9 * time.Second)
			if s, _ := sim.status(sim.leader()); !sim.verdictIs(api.ServedSome, code) || !strings.Contains(strings.Join(s.Warnings, "\n"), "mac_mode=unicast") {
				sim.checker.fail("%s: the verdict is %s: %q", code, s.Cluster.Served, s.Warnings)
			}
			sim.handshakes.change(func(h *handshakeModel) { h.asker, h.straysTo = false, nil })
			sim.within(6*time.Second, "the status is healthy", func() bool { return sim.verdictIs(api.ServedAll, "") })
		}
	})
}

func TestAPortThatDropsLargeFramesN7(t *testing.T) {
	for _, nodes := range testenv.Repeats(2, 3) {
		withClients(t, nodes, func(sim *simCluster) {
			n := sim.followers()[0]
			sim.checker.setBound("MTU", 0)
			repair := smallMTU(sim, n, 0)
			time.Sleep(9 * time.Second)
			want, words := n.name, "full-size frames do not reach"
			if nodes == 2 { // either port may be the one
				want, words = "", "full-size frames from "+n.name
			}
			if sim.warns(words); sim.notReady() != want {
				sim.checker.fail("not ready: %q, want %q", sim.notReady(), want)
			}
			repair()
			sim.within(4*time.Second, "the status is healthy", func() bool { return sim.verdictIs(api.ServedAll, "") })
		})
	}
}

// The first node is repaired and waits for its trial, and then the clients fail on the other one.
func TestANodeReturnsWhenItsClientsFailElsewhereH5(t *testing.T) {
	withClients(t, 2, func(sim *simCluster) {
		first, second, fault := sim.followers()[0], sim.leader(), block(blockages["routed replies are lost"])
		sim.checker.setBound("two faults", 0)
		repair := fault(sim, first, 0)
		sim.within(noticeBound, "the first one gives its buckets up", func() bool { return sim.owned(first).Empty() })
		repair()
		defer fault(sim, second, 0)()
		sim.within(3*noticeBound, "it has all clients", func() bool { return setOf("web", sim.checker.mask(first.i)).Len() == webBuckets })
	})
}

// The service names no port, and this node has had no client. So only its peers know that the port counts.
func TestTheFirstClientsOfANodeFailH1(t *testing.T) {
	for _, idle := range testenv.Repeats(12*time.Second, 15*time.Second, 18*time.Second) {
		o := bubble(t, setting{nodes: 2, lease: time.Second, quorumLoss: cluster.QuorumLossSurvive}, func(sim *simCluster) {
			if !sim.startCluster() {
				return
			}
			time.Sleep(idle)
			n := sim.pickNode()
			sim.checker.setBound("firewall", 0)
			defer block(blockages["a firewall drops"])(sim, n, 0)()
			sim.handshakes.change(func(h *handshakeModel) { h.rate, h.banned, h.clients = 20, 10, 24 })
			sim.within(noticeBound, "it gives its buckets up", func() bool { return sim.owned(n).Empty() })
		})
		o.report(t)
	}
}

// No client is served between the outages, so none is missed in the second one.
func TestAnOutageThatComesAgainOnAQuietSiteIsFoundH4(t *testing.T) {
	withClients(t, 2, func(sim *simCluster) {
		sim.checker.setBound("a filter in front of all nodes", 0)
		for range 3 {
			var repairs []func()
			for _, n := range sim.all() {
				repairs = append(repairs, block(blockages["a hypervisor drops"])(sim, n, 0))
			}
			sim.within(noticeBound+2*time.Second, "the outage", func() bool { return sim.verdictIs(api.ServedNone, "handshakes_fail") })
			sim.handshakes.change(func(h *handshakeModel) { h.rate, h.banned = 0, 0 })
			for _, repair := range repairs {
				repair()
			}
			sim.within(2*noticeBound, "its end", func() bool { return sim.verdictIs(api.ServedAll, "") })
			time.Sleep(15 * time.Second)
		}
	})
}

// asLastNodeBehindAFilter has one of two nodes yield for a filter, and its peer lose its power.
func asLastNodeBehindAFilter(t *testing.T, then func(sim *simCluster, repair func())) {
	t.Helper()
	withClients(t, 2, func(sim *simCluster) {
		n, peer := sim.leader(), sim.followers()[0]
		sim.checker.setBound("a filter, and a power loss", 0)
		repair := block(blockages["a hypervisor drops"])(sim, n, 0)
		sim.within(noticeBound, "it gives its buckets up", func() bool { return sim.owned(n).Empty() })
		defer reboot(sim, peer, 0)()
		then(sim, repair)
	})
}

// The filter leaves nothing to sample, and no peer is left for a test.
func TestTheLastNodeKeepsTheFaultForWhichItHadYieldedH5(t *testing.T) {
	asLastNodeBehindAFilter(t, func(sim *simCluster, repair func()) {
		sim.within(noticeBound+sim.timing.Lease, "the outage", func() bool { return sim.verdictIs(api.ServedNone, "handshakes_fail") })
		repair()
		sim.within(2*time.Second, "a client ends it", func() bool { return sim.verdictIs(api.ServedAll, "node_failed") })
	})
}

// No peer is left to find the repair by a test, but the first client does.
func TestTheLastNodeIsNotBlamedForARepairedFaultH5(t *testing.T) {
	asLastNodeBehindAFilter(t, func(sim *simCluster, repair func()) {
		repair()
		sim.throughoutStatus(2*noticeBound, func(s api.Status) {
			if slices.ContainsFunc(s.Details, func(w warning.Warning) bool { return w.Is(warning.HandshakesFail) }) {
				sim.checker.fail("the repaired node is blamed: %q", s.Warnings)
			}
		})
	})
}

func TestANewActiveNodeWarnsOfAFilterThatHidesItsClientsH4(t *testing.T) {
	warns := func(sim *simCluster) bool {
		s, _ := sim.status(sim.leader())
		return slices.ContainsFunc(s.Details, func(w warning.Warning) bool { return w.Is(warning.HandshakesUnfinished) && w.Service() == "db" })
	}
	for name, filtered := range map[string]bool{"a filter": true, "a quiet site": false} {
		t.Run(name, func(t *testing.T) {
			bubble(t, setting{nodes: 3, lease: time.Second, one: true}, func(sim *simCluster) {
				if !sim.startCluster() {
					return
				}
				first, next := sim.followers()[0], sim.followers()[1]
				sim.activeOn(first)
				sim.handshakes.change(func(h *handshakeModel) { h.rate, h.clients = 20, 24 })
				time.Sleep(5 * time.Second)
				sim.handshakes.change(func(h *handshakeModel) { h.rate = 0 })
				time.Sleep(time.Minute)
				sim.checker.setBound("a filter", 0)
				repair := func() {}
				if filtered {
					repair = block(blockages["a hypervisor drops"])(sim, next, 0)
				}
				sim.operator.propose(sim.leader(), cluster.Command{Pin: &cluster.Pin{Service: "db", Buckets: "0", Node: next.name}}, nil)
				time.Sleep(2 * noticeBound)
				sim.within(0, "the warning shows the filter", func() bool { return warns(sim) == filtered })
				repair()
				sim.within(noticeBound, "no warning", func() bool { return !warns(sim) })
			}).report(t)
		})
	}
}
