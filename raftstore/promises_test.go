package raftstore

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"earshot/raftstore/cluster"
)

func TestTheLogKeepsItsPromisesQ2Q3Q4(t *testing.T) {
	n := cluster.Node{Name: "n2", ServerID: "2", Lease: 3 * time.Second}
	store := func(c cluster.Command) func(promisingLog) error {
		data, _ := c.Encode()
		return func(l promisingLog) error { return l.StoreLog(&raft.Log{Index: 2, Data: data}) }
	}
	voters := &raft.Log{Index: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(onlyServer("1", "a"))}
	for name, c := range map[string]struct {
		write func(promisingLog) error
		waits bool
	}{
		"its death":       {store(cluster.Command{NodeDead: &cluster.NodeDead{Node: "n2"}}), true},
		"another death":   {store(cluster.Command{NodeDead: &cluster.NodeDead{Node: "n3"}}), false},
		"its replacement": {store(cluster.Command{Join: &cluster.Join{Name: "n2", ServerID: "9"}}), true},
		"its own join":    {store(cluster.Command{Join: &cluster.Join{Name: "n2", ServerID: "2"}}), false},
		"other voters":    {func(l promisingLog) error { return l.StoreLog(voters) }, true},
		"a truncation":    {func(l promisingLog) error { return l.DeleteRange(1, 1) }, true},
	} {
		for _, restarted := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				s := &Store{began: time.Now(), promises: promises{until: map[string]time.Time{}, forgotten: restarted}}
				s.logs, _ = newLogStore(raft.NewInmemStore(), nil)
				s.state.Store(&cluster.State{Nodes: map[string]cluster.Node{"n2": n}})
				if s.logs.StoreLog(voters) != nil || !restarted && !s.promises.give(n, 1) {
					t.Fatal("no promise")
				}
				done := make(chan error)
				go func() { done <- c.write(promisingLog{s.logs, s}) }()
				if synctest.Wait(); s.promises.give(n, 1) == c.waits {
					t.Errorf("%s: a further promise is given: %v", name, c.waits)
				}
				if err := <-done; err != nil || time.Since(s.began) > n.Lease != c.waits {
					t.Errorf("%s, restarted %v: written after %v: %v", name, restarted, time.Since(s.began), err)
				}
			})
		}
	}
}
