package clustermac

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"earshot/coordinator/netcheck"
	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/internal/grid"
	"earshot/raftstore/cluster"
)

// Config is what a Watch works with.
type Config struct {
	Node string
	// State is the state by which this node serves.
	State     func() *cluster.State
	Signs     func() []Sign
	HasQuorum func() bool
	Fallbacks *Fallbacks
	Log       *slog.Logger
}

// Cluster is what a Watch asks of all nodes.
type Cluster interface {
	// TestFrames has the living nodes exchange test frames for some addresses, or with none for all.
	TestFrames(ctx context.Context, only []netip.Addr) []netcheck.Report
	// TakeUnicast changes the mode of addresses. It calls before when nothing is left to do but the commit.
	TakeUnicast(ctx context.Context, addresses []netip.Addr, before func()) error
}

// Part names the watch for the supervisor.
const Part = "cluster MAC watch"

const (
	step = 400 * time.Millisecond
	// turn is how much later each further node begins to test.
	turn = 3 * time.Second
	// Tests that change nothing are repeated after growing pauses.
	firstPause, longestPause = 5 * time.Second, 2 * time.Minute
	// lossStays is how long a loss is shown after its last sign. A limit loses frames in bursts.
	lossStays = 10 * time.Second
	// mostTests ends a series in which faults come and go.
	mostTests = 8
	// mostWarnings keeps the requests for a lease small.
	mostWarnings = 16
)

// A Watch is this node's part in the fallback to unicast.
type Watch struct {
	Config
	testing sync.Mutex // held for a series of tests

	mu     sync.Mutex
	found  map[netip.Addr]evidence // replaced as a whole
	losses []warning.Warning
	signed time.Time // when there last was a sign
}

// New returns the Watch of a node. Nothing runs before Run.
func New(c Config) *Watch { return &Watch{Config: c} }

// Run tests the network while there are signs, until ctx ends.
func (w *Watch) Run(ctx context.Context, c Cluster) error {
	var seen string
	var next time.Time
	var pause time.Duration
	for protocol.Pause(ctx, grid.Near(step)) {
		signs := w.Signs()
		w.expire(len(signs) > 0, seen != "")
		if len(signs) == 0 {
			seen = ""
			continue
		}
		slices.SortFunc(signs, func(a, b Sign) int { return cmp.Or(a.Address.Compare(b.Address), cmp.Compare(a.Kind, b.Kind)) })
		living := livingNodes(w.State())
		if now := fmt.Sprint(signs, living, w.HasQuorum()); now != seen {
			if seen == "" || pause > 0 { // a test that is already due must not be put off
				next = time.Now().Add(turn * time.Duration(min(slices.Index(living, w.Node), 10)))
			}
			seen, pause = now, 0
		}
		if time.Now().Before(next) {
			continue
		}
		w.test(ctx, c, signs)
		pause = min(max(2*pause, firstPause), longestPause)
		next = time.Now().Add(pause)
	}
	return nil
}

func livingNodes(st *cluster.State) []string {
	return slices.DeleteFunc(st.NodeNames(), func(name string) bool { return st.Nodes[name].Witness || st.Nodes[name].Failed })
}

// TestNow tests all addresses without a sign, and returns when each works, has fallen back, or cannot. It is for a new node.
func (w *Watch) TestNow(ctx context.Context, c Cluster) {
	w.test(ctx, c, nil)
	w.expire(len(w.Signs()) > 0, true) // without a sign, nothing would end a warning
}

// test repeats the test for as long as it finds a fault that is not due yet.
func (w *Watch) test(ctx context.Context, c Cluster, signs []Sign) {
	w.testing.Lock()
	defer w.testing.Unlock()
	var only []netip.Addr
	for _, s := range signs {
		only = append(only, s.Address)
	}
	w.mu.Lock()
	shown := w.found
	w.mu.Unlock()
	var found map[netip.Addr]evidence
	for tests := 1; ctx.Err() == nil; tests++ {
		began := time.Now()
		reports := c.TestFrames(ctx, only)
		only = nil // one fault may concern further addresses
		found = withTest(found, began, netcheck.MACFaults(reports))
		var due []netip.Addr
		for address, e := range found {
			e.obstacle = shown[address].obstacle
			found[address] = e
			if e.isDue(time.Now()) {
				due = append(due, address)
			}
		}
		settled := len(due) == len(found) || tests == mostTests
		if len(due) > 0 && settled && w.HasQuorum() {
			w.fallBack(ctx, c, found, due, absentee(reports))
		}
		w.publish(maps.Clone(found), reports)
		if settled {
			return
		}
	}
}

// fallBack changes the mode of the addresses that are due, or notes the obstacles.
func (w *Watch) fallBack(ctx context.Context, c Cluster, found map[netip.Addr]evidence, due []netip.Addr, absent string) {
	st := w.State()
	var changes []Fallback
	var addresses []netip.Addr
	for _, address := range due {
		e := found[address]
		e.obstacle = e.NoRelay
		if absent != "" {
			e.obstacle = absent + " takes no part in the tests: " + byHand(st, address)
		}
		if there := st.At(address); e.obstacle == "" && len(there) > 0 {
			changes, addresses = append(changes, Fallback{Address: address, Was: there[0].MACMode, Cause: e.Cause}), append(addresses, address)
		}
		found[address] = e
	}
	if len(addresses) == 0 {
		return
	}
	err := c.TakeUnicast(ctx, addresses, func() { w.Fallbacks.announce(ctx, st, changes) })
	for _, address := range addresses {
		e := found[address]
		if err == nil {
			w.Log.Warn("clients cannot reach the cluster MAC: falling back to mac_mode: unicast", "address", address, "cause", e.Cause)
			delete(found, address)
			continue
		}
		e.obstacle = fmt.Sprintf("the mode cannot change (%v): repair that, or what `earshot check` names", err)
		found[address] = e
	}
}

func byHand(st *cluster.State, address netip.Addr) string {
	return "repair what `earshot check` names, or run `" + netcheck.UnicastCommand(serviceAt(st, address)) + "`"
}

// serviceAt is enough for a change of the mode, which holds for the whole address.
func serviceAt(st *cluster.State, address netip.Addr) string {
	if there := st.At(address); len(there) > 0 {
		return there[0].Name
	}
	return "SERVICE"
}

// lossWarnings goes by the signs after the test. A loss that has ended during the test would look like a limit.
func lossWarnings(signs []Sign, reports []netcheck.Report) (all []warning.Warning) {
	for _, s := range signs {
		if s.Kind != Missed && s.Kind != Lossy {
			continue
		}
		if w, found := netcheck.ExplainLoss(s.Address, s.Kind == Lossy, reports); found {
			all = append(all, w)
		}
	}
	return warning.Causes(all)
}

func (w *Watch) publish(found map[netip.Addr]evidence, reports []netcheck.Report) {
	signs := w.Signs()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.found = found
	if len(signs) > 0 {
		w.losses, w.signed = lossWarnings(signs, reports), time.Now()
	}
}

// expire ends the warnings whose signs have ended.
func (w *Watch) expire(hasSigns, hadSigns bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if hasSigns {
		w.signed = time.Now()
	} else if hadSigns {
		w.found = nil
	}
	if time.Since(w.signed) > lossStays {
		w.losses = nil
	}
}

// Warnings name the faults that the tests have found. Each renewal asks, so it does not wait.
func (w *Watch) Warnings() []warning.Warning {
	w.mu.Lock()
	found, all := w.found, slices.Clone(w.losses)
	w.mu.Unlock()
	if len(found) == 0 {
		return all
	}
	st, noQuorum := w.State(), ""
	if !w.HasQuorum() {
		noQuorum = "without a quorum, the cluster cannot take mac_mode: unicast: start the missing nodes, or repair what `earshot check` names"
	}
	for _, address := range slices.SortedFunc(maps.Keys(found), netip.Addr.Compare) {
		if e := found[address]; len(all) < mostWarnings && !wantsUnicast(st.At(address)) {
			unreachable := warning.MACUnreachable.Of(address.String(), "clients do not reach %s, because %s; %s",
				address, e.Cause, cmp.Or(noQuorum, e.obstacle, "if that lasts, the cluster takes mac_mode: unicast in a few seconds"))
			if e.SomeArrive {
				unreachable.Clients = warning.SomeClients
			}
			all = append(all, unreachable)
		}
	}
	return all
}
