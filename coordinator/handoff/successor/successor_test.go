package successor

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader/plan"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// shared is a cluster whose nodes have even shares of its services.
func shared(t testing.TB, nodes, services int) *cluster.State {
	st := cluster.NewState()
	mustApply := func(c cluster.Command) {
		var err error
		st, err = st.Apply(st.Index+1, 1, c)
		require.NoError(t, err)
	}
	for i := range nodes {
		name := fmt.Sprint("n", i)
		mustApply(cluster.Command{Join: &cluster.Join{Name: name, ServerID: name, Listen: fmt.Sprintf("10.0.0.%d:7440", i+1), Weight: 1}})
	}
	for i := range services {
		mustApply(cluster.Command{Define: &cluster.Define{Seed: 1, Definition: cluster.Definition{
			Name: fmt.Sprint("s", i), Address: netip.MustParsePrefix(fmt.Sprintf("192.0.2.%d/24", i+1)), Hash: hashmode.SourceIP,
			Buckets: 1024, MAC: "01:00:5e:00:02:14", QuorumLoss: cluster.QuorumLossSurvive,
		}}})
	}
	mustApply(cluster.Command{Assign: &cluster.Assign{Epoch: st.Epoch, Moves: plan.Plan(st, nil, plan.MoveBudget{})}})
	return st
}

// Each bucket has one successor, which is not its owner (rule K1).
func TestEachBucketHasOneSuccessorK1(t *testing.T) {
	for _, nodes := range []int{2, 3, 7} {
		st := shared(t, nodes, 2)
		for _, v := range st.Services {
			var all hashmode.Set
			count := 0
			for name := range st.Nodes {
				mine := bucketsOf(st, name, func(time.Duration) {})[layoutOf(v)]
				if own := v.Map.Where(mine, func(s cluster.Slot) bool { return s.Owner == name }); !own.Empty() {
					t.Errorf("%s succeeds itself in %v", name, own)
				}
				all, count = all.Union(mine), count+mine.Len()
			}
			if all.Len() != 1024 || count != 1024 {
				t.Errorf("of %d nodes, %d buckets have %d successors", nodes, all.Len(), count)
			}
		}
	}
}

func bucketsOf(st *cluster.State, node string, rest func(time.Duration)) buckets {
	return (&planner{node: node, rest: rest}).bucketsOf(st)
}

func TestTheEndOfADrainTakesNoPlanK1(t *testing.T) {
	const others = 5
	h := coordtest.NewHistory(t)
	for i := range others + 1 {
		h.Join(fmt.Sprint("n", i), 1)
	}
	h.Define("web", 64)
	h.Replan()
	h.Join("new", 1)
	plans := 0
	p := planner{node: "n0", rest: func(time.Duration) { plans++ }}
	assertPlans := func(when string, want int) {
		plans = 0
		got := p.bucketsOf(h.State)
		if plans != want {
			t.Errorf("%s: %d plans, want %d", when, plans, want)
		}
		if fresh := bucketsOf(h.State, "n0", func(time.Duration) {}); !maps.EqualFunc(got, fresh, hashmode.Set.Equal) {
			t.Errorf("%s: buckets %v, want %v", when, got, fresh)
		}
	}
	end := func(node string) {
		h.Must(cluster.Command{EndDrain: &cluster.EndDrain{Node: node, Service: "web", Buckets: "0-63", Seen: h.State.Index}})
	}
	assertPlans("beside a node without buckets", others)
	h.Replan()
	assertPlans("during the drain", 2*(others+1))
	end("n0")
	assertPlans("after its first end", others+1)
	for i := range others {
		end(fmt.Sprint("n", i+1))
	}
	assertPlans("after its last end", 0)
}

func BenchmarkBucketsOf(b *testing.B) {
	for _, size := range [][2]int{{3, 1}, {64, 1}, {64, 50}} {
		b.Run(fmt.Sprintf("%d nodes, %d services", size[0], size[1]), func(b *testing.B) {
			st := shared(b, size[0], size[1])
			for b.Loop() {
				bucketsOf(st, "n1", func(time.Duration) {})
			}
		})
	}
}

func TestBucketsChangeInSteps(t *testing.T) {
	a, b, c := layout{service: "a"}, layout{service: "b"}, layout{service: "c"}
	have, want := buckets{a: hashmode.Range(0, 99), b: hashmode.Range(0, 9)}, buckets{a: hashmode.Range(50, 149), c: hashmode.Range(0, 9)}
	steps := 0
	for ; !maps.EqualFunc(have, want, hashmode.Set.Equal) && steps < 100; steps++ {
		have = have.towards(want, 10)
	}
	if steps != 12 {
		t.Errorf("120 changes take %d steps of 10", steps)
	}
}

// viewOf is that of n0, which has some buckets of s0 as its own.
func viewOf(st *cluster.State, own hashmode.Set) *kernelView {
	return &kernelView{state: st, services: map[string]spec.Service{"s0": {Name: "s0", Hash: st.Services["s0"].Spec(), Own: own}}}
}

// synTo is a kept SYN in a bucket of a node.
func synTo(st *cluster.State, node string) (spec.KeptPacket, hashmode.Set) {
	m := st.Services["s0"].Map
	buckets := m.Where(m.Buckets(), func(s cluster.Slot) bool { return s.Owner == node })
	first := slices.Collect(buckets.All())[0]
	return spec.KeptPacket{ID: 7, Kind: spec.KeptSYN, Service: "s0", Bucket: first, Flow: spec.Flow{Client: netip.MustParseAddrPort("10.0.0.1:1")}}, buckets
}

// While a node was dead, others have answered the SYNs that it kept for lack of a lease.
func TestANodeThatHasDiedReleasesNothingK4(t *testing.T) {
	for _, died := range []bool{false, true} {
		st, l, now := shared(t, 2, 1), newLedger("n0", time.Second), time.Now()
		syn, own := synTo(st, "n0")
		l.follow(viewOf(st, own))
		l.observe(syn, now)
		later := st.WithFailed("nobody")
		if n := later.Nodes["n0"]; died {
			n.Changed++
			later.Nodes["n0"] = n
		}
		l.follow(viewOf(later, own))
		if ids := l.release(now); (len(ids) == 0) != died {
			t.Errorf("died %v: released %v", died, ids)
		}
	}
}

// A claim may end before the log has it. The claimant has answered the SYNs of that time all the same.
func TestANodeReleasesNothingFromItsPeersClaimK4(t *testing.T) {
	for name, c := range map[string]struct {
		before, after bool // the peer claims at the looks around the SYN
		want          int
	}{
		"no claim":         {want: 1},
		"the claim begins": {after: true},
		"the claim ends":   {before: true},
	} {
		st, l, now := shared(t, 2, 1), newLedger("n0", time.Second), time.Now()
		syn, own := synTo(st, "n0")
		l.follow(viewOf(st, own))
		l.noteClaim(true) // long ago
		l.noteClaim(c.before)
		l.observe(syn, now)
		l.noteClaim(c.after)
		assert.Len(t, l.release(now), c.want, "%s: released", name)
	}
}

// A last node answers in the buckets of all nodes, and lives on when their deaths are declared.
func TestASuccessorReleasesNothingFromALastNodesClaimK4(t *testing.T) {
	for name, c := range map[string]struct {
		nodes  int
		claims bool
		want   int
	}{
		"no claim":                  {nodes: 3, claims: false, want: 1},
		"a claim":                   {nodes: 3, claims: true, want: 0},
		"of two, the claimant died": {nodes: 2, claims: true, want: 1},
	} {
		st, l, now := shared(t, c.nodes, 1), newLedger("n0", time.Second), time.Now()
		syn, buckets := synTo(st, "n1")
		l.follow(viewOf(st, hashmode.Set{}))
		l.observe(syn, now)
		l.noteClaim(c.claims)
		later := st.WithFailed("n1")
		dead := later.Nodes["n1"]
		dead.Changed++
		later.Nodes["n1"] = dead
		l.follow(viewOf(later, buckets))
		ids := l.release(now)
		assert.Len(t, ids, c.want, "%s: released", name)
	}
}

// A client repeats its SYN while the node has no lease. If it has given up since, each would open a connection.
func TestARepeatedSYNPassesOnceK3(t *testing.T) {
	st, l, now := shared(t, 2, 1), newLedger("n0", time.Second), time.Now()
	syn, own := synTo(st, "n0")
	l.follow(viewOf(st, own))
	l.observe(syn, now)
	syn.ID++
	l.observe(syn, now)
	assert.Len(t, l.release(now), 1, "released")
}

// This node's map lags. The owner that it knows is dead already, and a third node answers the SYN.
func TestASYNThatAThirdNodeMayHaveAnsweredNeverPassesK4(t *testing.T) {
	st, l, now := shared(t, 3, 1), newLedger("n0", time.Second), time.Now()
	syn, theirs := synTo(st, "n1")
	l.follow(viewOf(st, hashmode.Set{}))
	l.observe(syn, now)
	later, err := st.Apply(st.Index+1, 1, cluster.Command{NodeDead: &cluster.NodeDead{
		Node: "n1", Term: 1, Epoch: st.Epoch, Moves: []cluster.Move{{Service: "s0", Buckets: theirs.String(), To: "n2"}},
	}})
	require.NoError(t, err)
	l.follow(viewOf(later, hashmode.Set{}))
	l.follow(viewOf(later, theirs))
	assert.Empty(t, l.release(now), "released")
}

// A former owner answers until it has released the bucket. Its drain ends, and then the owner dies.
func TestASYNThatAFormerOwnerMayHaveAnsweredNeverPassesK4(t *testing.T) {
	st, l, now := shared(t, 3, 1), newLedger("n0", time.Second), time.Now()
	syn, theirs := synTo(st, "n1")
	moving, err := st.Apply(st.Index+1, 1, cluster.Command{Assign: &cluster.Assign{
		Epoch: st.Epoch, Moves: []cluster.Move{{Service: "s0", Buckets: theirs.String(), To: "n2"}},
	}})
	require.NoError(t, err)
	l.follow(viewOf(moving, hashmode.Set{}))
	l.observe(syn, now)
	l.follow(viewOf(moving.WithFailed("n2"), theirs))
	assert.Empty(t, l.release(now), "released")
}

// One of two nodes may itself be the one that is cut off.
func TestANodeOnGuardResetsNothingK5(t *testing.T) {
	st, l := shared(t, 2, 1), newLedger("n0", time.Second)
	syn, theirs := synTo(st, "n1")
	l.follow(viewOf(st, hashmode.Set{}))
	l.observe(syn, time.Now())
	for _, guarded := range []bool{true, false} {
		v := viewOf(st, theirs)
		v.claim, v.guarded = true, guarded
		l.follow(v)
		probes := l.probes(time.Now(), false)
		if lost := l.firstTickles(time.Now(), 10); (len(lost) == 0) != guarded || (len(probes) == 1 && probes[0].Probe) != guarded {
			t.Errorf("on guard %v: %v, probes %v", guarded, lost, probes)
		}
	}
}

// The SYN was released during the grace, and that has reset nothing.
func TestTicklesWaitForTheGraceAndAreRepeatedK5(t *testing.T) {
	st, l, now := shared(t, 2, 1), newLedger("n0", time.Second), time.Now()
	syn, theirs := synTo(st, "n1")
	l.follow(viewOf(st, hashmode.Set{}))
	l.observe(syn, now)
	v := viewOf(st.WithFailed("n1"), theirs)
	s := v.services[syn.Service]
	s.Spared = theirs
	v.services[syn.Service] = s
	l.follow(v)
	if ids, lost := l.release(now), l.firstTickles(now, 10); len(ids) != 1 || len(lost) > 0 {
		t.Fatalf("in the grace: released %v, tickled %v", ids, lost)
	}
	l.follow(viewOf(st.WithFailed("n1"), theirs))
	var sent []time.Duration
	for after := time.Duration(0); after < time.Minute; after += idlePoll {
		for range append(l.firstTickles(now.Add(after), 10), l.repeatedTickles(now.Add(after), 10)...) {
			sent = append(sent, after)
		}
	}
	assert.Equal(t, "[0s 1s 2s 3s]", fmt.Sprint(sent), "tickled after %v", sent)
}

// A flood cannot make the table grow. It has the newest connections.
func TestConnectionsAreLimited(t *testing.T) {
	var c connections
	nth := func(i int) flow {
		return flowOf(0, spec.Flow{Client: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)}), 1)})
	}
	const flood = 5*generation + 7
	for i := range flood {
		c.add(nth(i), opening{seq: 3})
	}
	if size := len(c.newer) + len(c.older); size > 2*generation || c.take(nth(0), 3) {
		t.Errorf("the table has %d connections, or the first", size)
	}
	if c.take(nth(flood-generation), 4) || !c.take(nth(flood-generation), 3) || c.take(nth(flood-generation), 3) {
		t.Error("a recent connection is not taken once, and by its own SYN alone")
	}
}

// The guard would take a released SYN for a client that is heard now, and end although the node is cut off.
func TestANodeOnGuardReleasesNothingK4(t *testing.T) {
	st, l, now := shared(t, 2, 1), newLedger("n0", time.Second), time.Now()
	syn, _ := synTo(st, "n1")
	l.follow(viewOf(st, hashmode.Set{}))
	l.observe(syn, now)
	for _, guarded := range []bool{true, false} {
		v := viewOf(st, hashmode.Range(0, 1023))
		v.claim, v.guarded = true, guarded
		l.follow(v)
		if ids := l.release(now); (len(ids) == 0) != guarded {
			t.Errorf("on guard %v: %v", guarded, ids)
		}
	}
}

// n2 dies while n1 drains its buckets, so no kept SYN passes. The new owner answers the SYNs that clients repeat, and
// this node does not hear these connections end. Only the older ones are surely the dead node's.
func TestAConnectionThatALivingNodeMayHaveGetsNoTickleK5(t *testing.T) {
	for _, heir := range []string{"n0", "n1"} {
		st, l, now := shared(t, 3, 1), newLedger("n0", time.Second), time.Now()
		old, theirs := synTo(st, "n1")
		recent := old
		recent.ID, recent.Seq, recent.Flow.Client = 8, 1, netip.MustParseAddrPort("10.0.0.2:1")
		to := func(node string) []cluster.Move {
			return []cluster.Move{{Service: "s0", Buckets: theirs.String(), To: node}}
		}
		commit := func(c cluster.Command) {
			var err error
			st, err = st.Apply(st.Index+1, 1, c)
			require.NoError(t, err)
			l.follow(viewOf(st, hashmode.Set{}))
		}
		commit(cluster.Command{Assign: &cluster.Assign{Epoch: st.Epoch, Moves: to("n2")}})
		l.observe(old, now.Add(-time.Minute))
		l.observe(recent, now)
		l.expire(now)
		commit(cluster.Command{NodeDead: &cluster.NodeDead{Node: "n2", Term: 1, Epoch: st.Epoch, Moves: to(heir)}})
		l.follow(viewOf(st, theirs))
		if ids, lost := l.release(now), l.firstTickles(now, 10); len(ids) > 0 || len(lost) != 1 || lost[0].Seq != old.Seq {
			t.Errorf("%s takes over: released %v, tickled %v", heir, ids, lost)
		}
	}
}

// The SYN is still kept when its bucket moves. Its node lives, so it must not pass.
func TestConnectionsLeftAfterDrainAreTickledK4K5(t *testing.T) {
	st, l, now := shared(t, 2, 1), newLedger("n0", time.Second), time.Now()
	open, theirs := synTo(st, "n1")
	closed := open
	closed.Flow.Client = netip.MustParseAddrPort("10.0.0.2:1")
	l.follow(viewOf(st, hashmode.Set{}))
	l.observe(open, now)
	l.observe(closed, now)
	moved, err := st.Apply(st.Index+1, 1, cluster.Command{Assign: &cluster.Assign{
		Epoch: st.Epoch, Moves: []cluster.Move{{Service: "s0", Buckets: theirs.String(), To: "n0"}},
	}})
	require.NoError(t, err)
	l.follow(viewOf(moved, hashmode.Set{}))
	closed.Kind = spec.KeptEnd
	l.observe(closed, now)
	early := l.firstTickles(now, 10)
	l.follow(viewOf(moved.Drained(), theirs))
	ids, lost := l.release(now), l.firstTickles(now, 10)
	if len(early)+len(ids) > 0 || len(lost) != 1 {
		t.Fatalf("released %v, tickled %v in the drain and %v after it", ids, early, lost)
	}
	again := l.repeatedTickles(now.Add(tickleEvery), 10)
	if lost[0].Flow.Client != open.Flow.Client || !lost[0].Drained || !slices.Equal(again, lost) {
		t.Errorf("tickled %v, and then %v", lost, again)
	}
}
