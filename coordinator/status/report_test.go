package status

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// started is the store of a node that has just started, and hears no leader.
type started struct{ still }

func (started) State() *cluster.State { return cluster.NewState() }

// Without a leader, a node that has just started still names the others.
func TestANodeThatHasJustStartedNamesTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Join("b", 1)
		timing, err := protocol.NewTiming(300*time.Millisecond, 4*time.Millisecond, 0)
		if err != nil {
			t.Fatal(err)
		}
		log := slog.New(slog.DiscardHandler)
		none := leader.New(leader.Config{Name: "a", Timing: timing, Store: noLeader{state: cluster.NewState()}, Log: log})
		r := Reporter{Config: Config{
			Name: "a", Timing: timing, Node: &slowNode{}, Store: started{still{h.State}}, Progress: protocol.NewProgressBoard(),
			Leader: none, Client: leader.NewClient(none, nil), Log: log,
		}}
		if s := r.Status(t.Context()); s.Cluster.Trouble == nil || len(s.Nodes) != 2 {
			t.Errorf("%+v", s)
		}
	})
}
