package machine

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// greetingNode is a node with its own history.
type greetingNode struct {
	OtherClusters
	history          *coordtest.History
	address          netip.Addr
	answers, decides bool
	released         bool
	inbox            []spec.Greeting
	wire             *greetingWire
	pause            time.Duration
}

// A greetingWire brings each greeting to all nodes, also to its sender.
type greetingWire struct {
	nodes []*greetingNode
	now   time.Time
}

// add adds the first of the members.
func (w *greetingWire) add(t *testing.T, members ...string) *greetingNode {
	n := &greetingNode{history: coordtest.NewHistory(t), address: netip.MustParseAddr("192.0.2.20"), answers: true, decides: true, wire: w}
	for _, name := range members {
		n.history.Join(name, 1)
	}
	n.history.Define("web", 4)
	n.OtherClusters = OtherClusters{
		Node: members[0], Store: n, Network: n, Services: func() []spec.Service { return nil },
		HasLease: func() bool { return n.answers }, Decides: func() bool { return n.decides },
	}
	w.nodes = append(w.nodes, n)
	return n
}

func (w *greetingWire) rounds(count int) {
	for range count {
		w.now = w.now.Add(greetSoon)
		for _, n := range w.nodes {
			n.pause = n.round(w.now)
		}
	}
}

func (n *greetingNode) State() *cluster.State { return n.history.State }

func (n *greetingNode) ServerID() string { return n.State().Nodes[n.Node].ServerID }

func (n *greetingNode) SendGreeting(_ []spec.Service, said spec.Greeting) error {
	said.Address, said.Interface, said.MAC = n.address, "eth1", "02:00:00:00:00:07"
	if n.released {
		said.Nonce, said.Rank = "", ""
	}
	for _, to := range n.wire.nodes {
		to.inbox = append(to.inbox, said)
	}
	return nil
}

func (n *greetingNode) Greetings() []spec.Greeting {
	all := n.inbox
	n.inbox = nil
	return all
}

func (n *greetingNode) advises(t *testing.T, want string) {
	t.Helper()
	text := strings.Join(warning.Texts(n.Warnings()), "\n")
	_, got, _ := strings.Cut(text, "flush` on ")
	if got != want {
		t.Errorf("%s should name %q: %s", n.Node, want, text)
	}
}

// A node of another cluster is named when it was heard for a while, and forgotten when it is silent. A node
// of this cluster may greet before the log names it.
func TestNodesOfOtherClustersAreNamed(t *testing.T) {
	var w greetingWire
	a, other := w.add(t, "a"), w.add(t, "other")
	w.add(t, "new", "a")
	w.add(t, "elsewhere").address = netip.MustParseAddr("192.0.2.21")
	w.rounds(3)
	a.advises(t, "")
	a.history.Join("new", 1)
	w.rounds(2)
	got := a.Warnings()
	if len(got) != 1 || !strings.HasPrefix(got[0].Text, "another cluster serves 192.0.2.20, too: other (MAC 02:00:00:00:00:07 on eth1);") {
		t.Errorf("heard for long: %q", got)
	}
	if a.pause != greetSoon {
		t.Errorf("beside a rival it greets after %v", a.pause)
	}
	other.answers = false
	other.advises(t, "")
	w.rounds(int(forgetAfter/greetSoon) + 1)
	a.advises(t, "")
	if a.pause != greetEvery {
		t.Errorf("at rest it greets after %v", a.pause)
	}
}

func TestBothSidesNameTheSameNodes(t *testing.T) {
	var w greetingWire
	a, x := w.add(t, "a", "b"), w.add(t, "x", "y")
	w.rounds(5)
	assert.NotEqual(t, x.side().rank(), a.side().rank(), "of two equal sides, each names the other")
	x.history.Pin("0", "x")
	w.rounds(2)
	a.advises(t, "a, b of this side")
	x.advises(t, "a of the other side")

	a.history.Die("b") // the operator has begun
	a.history.Pin("0", "a")
	w.rounds(2)
	a.advises(t, "a of this side")
	x.advises(t, "a of the other side")

	a.history.State.Index += cluster.RecoveryGap
	w.rounds(2)
	a.advises(t, "x of the other side")
	x.advises(t, "x, y of this side")

	a.released = true
	w.rounds(2)
	x.advises(t, "a of the other side")
}

func TestRivalsAreNamedInOrder(t *testing.T) {
	var w greetingWire
	a := w.add(t, "a", "b", "c", "d")
	for _, name := range []string{"z", "y", "x"} {
		w.add(t, name)
	}
	w.rounds(5)
	for range 20 { // the order of a map must not matter
		a.advises(t, "x, y, z of the other side")
	}
}

func TestLostNodesDoNotNameTheRecoveredOne(t *testing.T) {
	var w greetingWire
	lost, recovered := w.add(t, "a", "b", "c"), w.add(t, "c", "a", "b")
	recovered.history.State = recovered.history.State.Recovered("c", "new", "")
	recovered.history.State.Index += cluster.RecoveryGap
	w.rounds(5)
	lost.advises(t, "a, b of this side")
	recovered.advises(t, "a of the other side")
}

func TestCloneIsARivalButOwnGreetingIsNot(t *testing.T) {
	var w greetingWire
	a := w.add(t, "a")
	w.rounds(2 * keptNonces)
	a.advises(t, "")
	clone := w.add(t, "a")
	w.rounds(5)
	a.advises(t, "the machine that is a copy of a")
	clone.advises(t, "the machine that is a copy of a")
}

// After a rollback, both nodes have the same members, and each has declared its peer dead.
func TestADeadMemberThatServesIsARival(t *testing.T) {
	var w greetingWire
	a, b := w.add(t, "a", "b"), w.add(t, "b", "a")
	w.rounds(5)
	a.advises(t, "")
	a.history.Die("b")
	b.history.Die("a")
	b.history.Pin("0", "b")
	w.rounds(5)
	a.advises(t, "a of this side")
	b.advises(t, "a of the other side")
	a.decides = false // its log may lack the return
	a.advises(t, "")
}

func TestAMemberThatFailsOftenIsNoRival(t *testing.T) {
	var w greetingWire
	a := w.add(t, "a", "b")
	w.add(t, "b", "a")
	a.history.Die("b")
	for range 10 {
		b := a.history.State.Nodes["b"]
		b.Changed++
		a.history.State.Nodes["b"] = b
		w.rounds(1)
		a.advises(t, "")
	}
}

func TestOnlyNodesThatServeAreNamed(t *testing.T) {
	own := side{state: cluster.NewState(), serverID: "a"}
	own.state.Nodes = map[string]cluster.Node{
		"a":          {ServerID: "a"},
		"given up":   {},
		"witness":    {ServerID: "w", Witness: true},
		"restarting": {ServerID: "r", RestartLease: 1},
	}
	stronger := own.rank() + "0"
	for name, conflicting := range map[string][]spec.Greeting{
		"the best rival counts":     {{Node: "x", Rank: stronger}, {Node: "y"}},
		"a rival has the same name": {{Node: "a", ServerID: "A", Rank: stronger}},
	} {
		got := own.toStop(conflicting)
		if got != "a of this side" {
			t.Errorf("%s: it names %q", name, got)
		}
	}
}

func TestOnlyRecentOwnGreetingIsNoRival(t *testing.T) {
	var w greetingWire
	a := w.add(t, "a")
	w.rounds(1)
	echo := a.Greetings()
	w.rounds(keptNonces - 1)
	suspects := a.note(w.now, a.side(), echo)
	assert.False(t, suspects, "it has forgotten a recent greeting")
	w.rounds(1)
	suspects = a.note(w.now, a.side(), echo)
	assert.True(t, suspects, "it remembers greetings without a limit")
}

// A node that receives nothing claims, and its frames still reach the others.
func TestAClaimantThatHearsNobodyIsNoRival(t *testing.T) {
	var wire greetingWire
	a, deaf := wire.add(t, "a"), wire.add(t, "b")
	hearsNobody := true
	deaf.HearsNobody = func() bool { return hearsNobody }
	wire.nodes = []*greetingNode{a}
	for _, hearsNobody = range []bool{true, false} {
		for range 5 {
			deaf.round(wire.now)
			wire.rounds(1)
		}
		if warns := len(a.Warnings()) > 0; warns == hearsNobody {
			t.Errorf("it hears nobody: %v, and the other node has %v", hearsNobody, a.Warnings())
		}
	}
}

// A greeting shows that the claimant receives frames, so it gives clients a second answer.
func TestAClaimantThatHearsOnlyARivalIsNamed(t *testing.T) {
	var w greetingWire
	a, claimant := w.add(t, "a"), w.add(t, "b")
	claimant.HearsNobody = func() bool { return true }
	w.rounds(5)
	assert.Len(t, a.At()[claimant.address], 1, "conflicting nodes")
}
