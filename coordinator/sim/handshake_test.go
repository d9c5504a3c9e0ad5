package sim

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"earshot/coordinator/api"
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
func withClients(t *testing.T, nodes int, play func(w *world)) {
	t.Helper()
	s := setting{nodes: nodes, lease: time.Second}
	if nodes == 2 {
		s.quorumLoss = cluster.QuorumLossSurvive
	}
	o := bubble(t, s, func(w *world) {
		if w.startCluster() {
			w.handshakes.change(func(h *handshakes) { h.rate, h.banned, h.clients = 20, 10, 24 })
			time.Sleep(3 * time.Second)
			play(w)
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
func (w *world) failures() (tried, failed int) {
	w.handshakes.change(func(h *handshakes) { tried, failed, h.tried, h.failed = h.tried, h.failed, 0, 0 })
	return tried, failed
}

// staysReady demands that no node gives up a service for some time.
func (w *world) staysReady(length time.Duration) {
	for end := time.Now().Add(length); time.Now().Before(end) && w.checker.ok(); time.Sleep(200 * time.Millisecond) {
		if names := w.notReady(); names != "" {
			w.checker.fail("%s is not ready", names)
		}
	}
}

func (w *world) verdictIs(served, code string) bool {
	s, _ := w.status(w.leader())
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
			withClients(t, nodes, func(w *world) {
				n := w.pickNode()
				w.checker.expect(name, 0)
				repair := block(b)(w, n, 0)
				w.within(noticeBound, "it gives its buckets up", func() bool { return w.owned(n).Empty() })
				w.warns(n.name + ": cannot serve web: handshakes on tcp/80 fail")
				time.Sleep(2 * time.Second) // a test handshake has to meet the fault
				repair()
				back := 3*time.Second + 2*w.timing.Lease // the leader commits one change of a node in a lease
				if b.routed {
					back += 30 * time.Second // only clients can tell
				}
				w.within(back, "it returns", func() bool { return !w.owned(n).Empty() })
			})
		}
	})
}

// The first test handshake follows the first client. If the fault begins between them, the test must still count.
func TestAFaultThatMeetsTheFirstTestIsFoundH2(t *testing.T) {
	o := bubble(t, setting{nodes: 3, lease: time.Second}, func(w *world) {
		if !w.startCluster() {
			return
		}
		clients := func(h *handshakes) { h.rate, h.clients = 20, 24 }
		w.handshakes.change(clients)
		time.Sleep(time.Second)
		w.handshakes.change(func(h *handshakes) { h.rate = 0 })
		n := w.followers()[0]
		w.checker.expect("firewall", 0)
		defer block(blockages["a firewall resets"])(w, n, 0)()
		time.Sleep(2 * time.Second)
		w.handshakes.change(clients)
		w.within(noticeBound, "it gives its buckets up", func() bool { return w.owned(n).Empty() })
	})
	if o.violation != "" {
		t.Fatalf("%s\n%s", o.violation, o.story)
	}
}

// One client shows too little for the sample, so test handshakes decide.
func TestOneClientIsEnoughH3(t *testing.T) {
	withClients(t, 3, func(w *world) {
		w.handshakes.change(func(h *handshakes) { h.clients = 1 })
		for _, n := range w.all() {
			if w.owned(n).Has(0) {
				w.checker.expect("firewall", 0)
				defer block(blockages["a firewall drops"])(w, n, 0)()
				w.within(noticeBound, "it gives its buckets up", func() bool { return w.owned(n).Empty() })
				return
			}
		}
	})
}

// The node has never had a client, so only its peers know that there are any.
func TestANodeThatStartsBehindAFirewallYieldsH4(t *testing.T) {
	withClients(t, 3, func(w *world) {
		n := w.followers()[0]
		w.checker.expect("reboot", 0)
		start := reboot(w, n, 0)
		defer block(blockages["a hypervisor drops"])(w, n, 0)()
		time.Sleep(2 * time.Second)
		start()
		w.within(10*time.Second, "it gets buckets", func() bool { return !w.owned(n).Empty() })
		w.within(noticeBound+time.Second, "it gives them up", func() bool { return w.owned(n).Empty() })
	})
}

// No test has ever passed on such a node, so it cannot know that one will.
func TestANodeThatStartsBehindAFirewallReturnsAtTheRepairH5(t *testing.T) {
	withClients(t, 3, func(w *world) {
		n := w.followers()[0]
		w.handshakes.change(func(h *handshakes) { h.rate, h.clients = 200, 2*webBuckets })
		w.checker.expect("reboot", 0)
		start := reboot(w, n, 0)
		repair := block(blockages["a firewall drops"])(w, n, 0)
		time.Sleep(2 * time.Second)
		start()
		w.within(10*time.Second, "it gets buckets", func() bool { return !w.owned(n).Empty() })
		w.within(noticeBound+time.Second, "it gives them up", func() bool { return w.owned(n).Empty() })
		repair()
		w.within(15*time.Second, "it returns before its trial", func() bool { return w.notReady() == "" })
	})
}

func TestTrialsFailFewClientsH5(t *testing.T) {
	length, most := 10*time.Minute, 0.005
	if testing.Short() { // the first trial, and no second one
		length, most = 60*time.Second, 0.025
	}
	for _, name := range testenv.Repeats("a firewall drops", "routed replies are lost") {
		withClients(t, 3, func(w *world) {
			w.checker.expect(name, 0)
			defer block(blockages[name])(w, w.pickNode(), 0)()
			time.Sleep(noticeBound)
			w.failures()
			if !blockages[name].routed { // test handshakes show it, so no client is tried
				time.Sleep(length / 2)
				if _, failed := w.failures(); failed > 0 {
					w.checker.fail("%d connections have failed", failed)
				}
				return
			}
			time.Sleep(length)
			if tried, failed := w.failures(); failed == 0 || float64(failed) > most*float64(tried) {
				w.checker.fail("%d of %d connections have failed", failed, tried)
			} else {
				t.Logf("%d of %d connections have failed", failed, tried)
			}
		})
	}
}

func TestNothingMovesIfAllHandshakesFailH3(t *testing.T) {
	eachBlockage(t, func(t *testing.T, name string, b blockage) {
		withClients(t, 3, func(w *world) {
			w.checker.expect(name, 0)
			var repairs []func()
			for _, n := range w.all() {
				repairs = append(repairs, block(b)(w, n, 0))
			}
			w.staysReady(10 * time.Second)
			if !w.verdictIs(api.ServedNone, "handshakes_fail") {
				s, _ := w.status(w.leader())
				w.checker.fail("the verdict is %s: %q", s.Cluster.Served, s.Warnings)
			}
			for _, repair := range repairs {
				repair()
			}
			w.within(noticeBound, "the status is healthy", func() bool { return w.verdictIs(api.ServedAll, "") })
		})
	})
}

func TestAFullQueueMovesNothingH3(t *testing.T) {
	withClients(t, 3, func(w *world) {
		w.checker.expect("overload", 0)
		defer block(blockage{step: spec.StepNoReply, queued: true})(w, w.pickNode(), 0)()
		w.staysReady(8 * time.Second)
		w.warns("its server accepts connections too slowly")
	})
}

// The node that took the clients dies. A node that may fail them is better than none.
func TestTheLastNodeTakesItsClientsBackH5(t *testing.T) {
	for _, nodes := range testenv.Repeats(2, 3) {
		withClients(t, nodes, func(w *world) {
			n := w.followers()[0]
			w.checker.expect("two faults", 0)
			repair := block(blockages["routed replies are lost"])(w, n, 0)
			w.within(noticeBound, "it gives its buckets up", func() bool { return w.owned(n).Empty() })
			repair()
			for _, other := range w.all() {
				if other != n && nodes == 2 {
					defer reboot(w, other, 0)()
				} else if other != n {
					w.takeOut(other)
					defer w.operator.restore(other)
				}
			}
			w.within(4*w.timing.Lease, "it serves all clients", func() bool { return setOf("web", w.checker.mask(n.i)).Len() == webBuckets })
		})
	}
}

func TestFloodsScansAndLossMoveNothingH1H2(t *testing.T) {
	length := 10 * time.Minute
	if testing.Short() {
		length = 15 * time.Second
	}
	noises := map[string]func(*handshakes){
		"a flood":                func(h *handshakes) { h.flood = 500 },
		"a slow flood":           func(h *handshakes) { h.flood = 20 },
		"a scan":                 func(h *handshakes) { h.scan = 100 },
		"a scan without clients": func(h *handshakes) { h.scan, h.rate = 100, 0 },
		"only banned hosts":      func(h *handshakes) { h.rate, h.banned = 0, 40 },
		"loss":                   func(h *handshakes) { h.loss = 0.05 },
	}
	for _, name := range testenv.Repeats(slices.Sorted(maps.Keys(noises))...) {
		t.Run(name, func(t *testing.T) {
			withClients(t, 3, func(w *world) {
				w.handshakes.change(noises[name])
				w.staysReady(length)
				if s, _ := w.status(w.leader()); s.Cluster.Served != api.ServedAll && (name != "a flood" || s.Cluster.Served != api.ServedUnknown) {
					w.checker.fail("the verdict is %s: %q", s.Cluster.Served, s.Warnings)
				}
				w.handshakes.change(func(h *handshakes) {
					// Each is a line in a server's log. A pause that doubles from 10 s allows six, and a node has two servers.
					if h.wholes > 6*2*len(w.all()) {
						w.checker.fail("%d whole test handshakes", h.wholes)
					}
				})
			})
		})
	}
}

func TestFramesThatNeverComeAreNoticedH7H8(t *testing.T) {
	withClients(t, 3, func(w *world) {
		for _, code := range []string{"unresolved", "wrong_mac"} {
			w.handshakes.change(func(h *handshakes) {
				if h.asker = code == "unresolved"; !h.asker {
					h.straysTo = w.all()[0]
				}
			})
			w.staysReady(9 * time.Second)
			if s, _ := w.status(w.leader()); !w.verdictIs(api.ServedSome, code) || !strings.Contains(strings.Join(s.Warnings, "\n"), "mac_mode=unicast") {
				w.checker.fail("%s: the verdict is %s: %q", code, s.Cluster.Served, s.Warnings)
			}
			w.handshakes.change(func(h *handshakes) { h.asker, h.straysTo = false, nil })
			w.within(6*time.Second, "the status is healthy", func() bool { return w.verdictIs(api.ServedAll, "") })
		}
	})
}

func TestAPortThatDropsLargeFramesN7(t *testing.T) {
	for _, nodes := range testenv.Repeats(2, 3) {
		withClients(t, nodes, func(w *world) {
			n := w.followers()[0]
			w.checker.expect("MTU", 0)
			repair := smallMTU(w, n, 0)
			time.Sleep(9 * time.Second)
			want, words := n.name, "full-size frames do not reach"
			if nodes == 2 { // either port may be the one
				want, words = "", "full-size frames from "+n.name
			}
			if w.warns(words); w.notReady() != want {
				w.checker.fail("not ready: %q, want %q", w.notReady(), want)
			}
			repair()
			w.within(4*time.Second, "the status is healthy", func() bool { return w.verdictIs(api.ServedAll, "") })
		})
	}
}

// The first node is repaired and waits for its trial, and then the clients fail on the other one.
func TestANodeReturnsWhenItsClientsFailElsewhereH5(t *testing.T) {
	withClients(t, 2, func(w *world) {
		first, second, fault := w.followers()[0], w.leader(), block(blockages["routed replies are lost"])
		w.checker.expect("two faults", 0)
		repair := fault(w, first, 0)
		w.within(noticeBound, "the first one gives its buckets up", func() bool { return w.owned(first).Empty() })
		repair()
		defer fault(w, second, 0)()
		w.within(3*noticeBound, "it has all clients", func() bool { return setOf("web", w.checker.mask(first.i)).Len() == webBuckets })
	})
}

// The service names no port, and this node has had no client. So only its peers know that the port counts.
func TestTheFirstClientsOfANodeFailH1(t *testing.T) {
	for _, idle := range testenv.Repeats(12*time.Second, 15*time.Second, 18*time.Second) {
		o := bubble(t, setting{nodes: 2, lease: time.Second, quorumLoss: cluster.QuorumLossSurvive}, func(w *world) {
			if !w.startCluster() {
				return
			}
			time.Sleep(idle)
			n := w.pickNode()
			w.checker.expect("firewall", 0)
			defer block(blockages["a firewall drops"])(w, n, 0)()
			w.handshakes.change(func(h *handshakes) { h.rate, h.banned, h.clients = 20, 10, 24 })
			w.within(noticeBound, "it gives its buckets up", func() bool { return w.owned(n).Empty() })
		})
		o.report(t)
	}
}
