package survivor

import (
	"testing"
	"time"

	"earshot/coordinator/protocol"
	"earshot/internal/incarnation"
	"earshot/raftstore/cluster"
)

// follower is the store of a node that has heard no leader.
type follower struct{ Store }

func (follower) Leadership() cluster.Leadership { return cluster.Leadership{} }

func (follower) LeaderHeard() time.Time { return time.Time{} }

// air brings the beacons of a test.
type air struct {
	Wire
	beacons [][]byte
	news    chan struct{}
}

func (a air) News() <-chan struct{} { return a.news }

func (a air) Beacons() [][]byte { return a.beacons }

func (air) KernelAnswered() bool { return false }

// A third node that has just joined, or has been forgotten, may send beacons, too. Its agent is younger than
// that of the other node, whose beacons would look old beside these.
func TestAThirdNodeMakesNobodyDeafS5(t *testing.T) {
	key := []byte("key")
	s := &Survivor{Config: Config{Node: "a", Key: key, Timing: protocol.Timing{Lease: testLease}, Store: follower{}}}
	s.monitor = peerMonitor{lease: testLease, interval: interval, process: incarnation.New(7)}
	s.monitor.begin(time.Now())
	two := cluster.NewState()
	two.Nodes["a"], two.Nodes["b"] = cluster.Node{Name: "a"}, cluster.Node{Name: "b"}
	s.seen.Store(&view{state: two, active: true})
	s.Wire = air{beacons: [][]byte{
		beacon{process: 99, number: 1}.encode(key, "c"),
		beacon{process: 9, number: 5}.encode(key, "b"),
	}}
	s.listen()
	if want := (mark{9, 5}); s.monitor.read != want {
		t.Errorf("the newest beacon is %v, want %v of the other node", s.monitor.read, want)
	}
}
