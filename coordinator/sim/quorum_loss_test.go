package sim

import (
	"time"

	"earshot/raftstore/cluster"
)

// This file has the operator's changes of quorum_loss. The checkers follow the committed value, so a command may also
// fail, or take effect after it has timed out.

// setFence is `earshot service set NAME quorum_loss=fence` for all services. It reports whether that was acknowledged.
func (sim *simCluster) setFence() bool {
	return sim.setQuorumLoss("fence", func(cluster.Definition) string { return cluster.QuorumLossFence })
}

// restoreQuorumLoss gives each service the value with which the cluster began. It reports whether that was acknowledged.
func (sim *simCluster) restoreQuorumLoss() bool {
	return sim.setQuorumLoss("as at first", func(first cluster.Definition) string { return first.QuorumLoss })
}

func (sim *simCluster) setQuorumLoss(label string, value func(first cluster.Definition) string) bool {
	leader := sim.leader()
	if leader == nil {
		return false
	}
	p := leader.running()
	if p == nil || p.stopped() {
		return false
	}
	var change cluster.ChangeServices
	for _, first := range services(sim) {
		was := p.store.State().Services[first.Name].Definition
		is := was
		is.QuorumLoss = value(first)
		change.Changes = append(change.Changes, cluster.ServiceChange{Service: first.Name, Was: &was, Definition: &is})
	}
	sim.ports.disturb()
	ctx, cancel := timeout(2 * time.Second)
	defer cancel()
	index, err := p.store.Propose(ctx, cluster.Command{ChangeServices: &change})
	sim.log.fault("operator: quorum_loss %s through %s: index %d, %v", label, leader.name, index, err)
	if p.alive() {
		sim.checker.followLog(p.store.State())
	}
	return err == nil && p.alive()
}

// fencedBuckets are those of the services whose committed quorum_loss is fence.
func (sim *simCluster) fencedBuckets() uint64 {
	return bucketsWhere(sim.views.committedState(), isFenced)
}

func isFenced(v cluster.Service) bool {
	return v.QuorumLoss != cluster.QuorumLossSurvive && v.QuorumLoss != cluster.QuorumLossLastNode
}
