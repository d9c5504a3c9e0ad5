package raftstore

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

// A history that ends may have had settings that an operator still wants. A node keeps a note of that until the
// operator has seen it (rule P41).

// keyLosses is in raft.db.
var keyLosses = []byte("EarshotLosses")

// A Loss describes what was lost when a history ended.
type Loss struct {
	Time time.Time `json:"time"`
	// Node is the node that has given the history up.
	Node string `json:"node"`
	// Changes say in words how it differed from the history that goes on.
	Changes []string `json:"changes"`
	// Services are to be defined again, because clients were using them.
	Services []cluster.Definition `json:"services,omitempty"`
}

// A servingReporter is a Coordinator that can report whether its node serves clients.
type servingReporter interface{ HasLease() bool }

// Losses returns the losses that no operator has seen, the oldest first. It does not wait.
func (s *Store) Losses() []Loss {
	all, _ := s.histories.losses.Load().([]Loss) // nil before the first one
	return all
}

// ClearLosses forgets the losses, after an operator has seen them.
func (s *Store) ClearLosses() error {
	return s.editLosses(func([]Loss) []Loss { return nil })
}

// noteLoss notes a loss once. A node may report it at each start, and all nodes of a history report the same loss.
func (s *Store) noteLoss(loss *Loss) error {
	if loss == nil {
		return nil
	}
	return s.editLosses(func(all []Loss) []Loss {
		i := slices.IndexFunc(all, func(l Loss) bool { return slices.Equal(l.Changes, loss.Changes) })
		switch {
		case i < 0:
			return append(all, *loss)
		case len(loss.Services) > 0:
			all[i] = *loss
		}
		return all
	})
}

func (s *Store) editLosses(edit func([]Loss) []Loss) error {
	s.histories.noting <- struct{}{}
	defer func() { <-s.histories.noting }()
	all := edit(slices.Clone(s.Losses()))
	err := s.disk.setJSON(keyLosses, all)
	if err != nil {
		return err
	}
	s.histories.losses.Store(all)
	s.signal()
	return nil
}

func (s *Store) readLosses() error {
	var all []Loss
	err := s.disk.getJSON(keyLosses, &all)
	s.histories.losses.Store(all)
	return err
}

// lossBy returns what is lost with this node's history, or nil. An old image also differs from the cluster, but loses
// nothing: the cluster has had all its commands.
func (s *Store) lossBy(ctx context.Context, e ending) *Loss {
	if e.winner.state == nil {
		return nil
	}
	lost := s.Newest()
	if e.reinstalled && !hasPrimary(lost) {
		return nil
	}
	changes := lostChanges(lost, e.winner.state)
	missing := neverHad(e.winner.state, lost)
	// The cluster that has removed a node wants none of its settings.
	harmless := len(missing) == 0 && (len(changes) == 0 || e.isRefusal() || s.hasAllOperatorCommands(ctx, e.at))
	if harmless {
		return nil
	}
	loss := &Loss{Time: time.Now(), Node: s.options.Name, Changes: changes}
	for _, v := range missing {
		// A history that has not served since its start may have been rolled back on purpose. And a new service has no
		// bars, so it might go to a database with old data.
		if e.served && len(v.Barred) == 0 {
			loss.Services = append(loss.Services, v.Definition)
		}
	}
	return loss
}

// neverHad lists the services of a lost state that the kept state neither has nor has removed.
func neverHad(kept, lost *cluster.State) (missing []cluster.Service) {
	for _, name := range lost.ServiceNames() {
		_, has := kept.Services[name]
		if !has && !kept.Removed[name] {
			missing = append(missing, lost.Services[name])
		}
	}
	return missing
}

// hasAllOperatorCommands asks whether the history at an address has the last operator's command of this node's log, and
// so all earlier ones. It is false if that node cannot tell, as after a snapshot.
func (s *Store) hasAllOperatorCommands(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, transport.DialTimeout(s.options.Lease)+s.options.Lease)
	defer cancel()
	var peer summary
	err := s.post(ctx, address, pathLog, logRequest{OperatorCommand: lastOperatorCommand(s.logs, s.LastCommand())}, &peer)
	return err == nil && peer.HasOperatorCommand
}

// hasOperatorCommand reports whether an entry is in this node's log, or was the last operator's command before a
// recovery on it.
func (s *Store) hasOperatorCommand(e entrySum) bool {
	recovered := slices.ContainsFunc(s.histories.origins, func(o origin) bool { return o.OperatorCommand == e })
	return e.Term > 0 && (recovered || s.sumOf(e.Index) == e)
}

// lastOperatorCommand finds the last operator's command up to an index. In a log without one, the oldest entry stands
// for all before it.
func lastOperatorCommand(log raft.LogStore, last uint64) (found entrySum) {
	for at := last; at > 0; at-- {
		var entry raft.Log
		err := log.GetLog(at, &entry)
		if err != nil {
			break
		}
		found = sumOfEntry(entry)
		if isOperatorCommand(entry) {
			break
		}
	}
	return found
}

// isOperatorCommand reports whether an entry comes from an operator's command or config file. A leader makes all others
// by itself.
func isOperatorCommand(entry raft.Log) bool {
	c, _ := cluster.DecodeCommand(entry.Data) // Raft's own entries are no command
	ofService := c.Define != nil || c.ChangeServices != nil || c.Pin != nil
	return ofService || c.Join != nil || c.Forget != nil || c.SetOut != nil
}
