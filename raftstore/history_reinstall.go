package raftstore

import (
	"context"
	"slices"
	"time"

	"earshot/raftstore/cluster"
)

// A node that has lost its disk, and whose config names no other node, cannot find its cluster. But that cluster keeps
// calling its address. This file lets the node go back to such a caller (rule P39, case 1).

// A configReporter is a Coordinator whose node has a config file.
type configReporter interface{ FileServices() []cluster.Definition }

// fileServices are the services that the config file gives to a new cluster.
func (s *Store) fileServices() []cluster.Definition {
	agent, tells := s.agent.(configReporter)
	if !tells {
		return nil
	}
	return agent.FileServices()
}

// awaitsCallers reports whether a node that knows no other node still waits for a call from a former cluster. Without
// a service it harms no client meanwhile, and `earshot init` has asked for a new cluster.
func (s *Store) awaitsCallers(v survey, since time.Time) bool {
	limit := s.unknownLimit() + time.Second // a caller may have just started, and repeats its ARP request each second
	byInit := s.options.JoinOnly            // and yet it may create a cluster
	return len(v.others()) == 0 && !byInit && len(s.fileServices()) > 0 && time.Since(since) < limit
}

// isAlone reports whether this node knows of no other node, by its log or by its config. A node that may only join
// never creates a second cluster, and ends with a hint instead.
func (s *Store) isAlone() bool {
	if s.logs.used.Load() {
		return len(s.Servers()) == 1 && len(s.State().Nodes) <= 1
	}
	return !s.joinOnly && len(distinctOthers(s.addr(), s.options.Peers)) == 0
}

// formerMembers are the addresses of the cluster that has called this node while it had no log.
func (s *Store) formerMembers() []string {
	all, _ := s.histories.former.Load().([]string) // nil before such a call
	return all
}

// checkCaller comes before the reply to a request, so that a reinstalled node never shows its new history.
func (s *Store) checkCaller(address string) {
	if s.isAlone() && address != "" && address != s.addr() {
		s.meetsOtherCluster(address)
	}
}

// A lastLook is the last result of meetsOtherCluster for an address.
type lastLook struct {
	apart bool
	alone bool // that cluster has one node
	until time.Time
}

// mayIgnoreRefusal reports that a refusal comes from another cluster, and does not show that this node's own is gone.
// It does show that if the members have formed a new cluster, and this node starts without a leader: it would
// otherwise claim beside them.
func (s *Store) mayIgnoreRefusal(address string) bool {
	look := s.meetsOtherCluster(address)
	return look.apart && (look.alone || !s.histories.mayBeStale.Load())
}

// meetsOtherCluster finds out whether the node at an address is of a cluster that was made apart from this node's. If
// this node is a reinstalled member of that cluster, it goes back there.
func (s *Store) meetsOtherCluster(address string) lastLook {
	found, _ := s.histories.looks.Load(address)
	last, _ := found.(lastLook)        // zero before the first one
	if time.Now().Before(last.until) { // a node without a leader asks ten times a second
		return last
	}
	ctx, cancel := s.histories.longContext()
	defer cancel()
	own, peer, apart := s.fetchIfApart(ctx, address)
	last = lastLook{apart: apart, alone: apart && len(peer.state.Nodes) <= 1, until: time.Now().Add(checkPause)}
	s.histories.looks.Store(address, last)
	if apart && s.isAlone() && peer.hasNodeAt(s.options.Name, s.addr()) && !addsTo(peer.state, own.state, s.fileServices()) {
		s.returnTo(peer, address)
	}
	return last
}

func (s *Store) fetchIfApart(ctx context.Context, address string) (own, peer history, apart bool) {
	peer, err := s.fetchHistory(ctx, address)
	if err != nil {
		return own, peer, false
	}
	own, err = s.ownHistory(false)
	own.state = s.Newest() // what is not committed yet also shows whose log it is
	return own, peer, err == nil && own.isApartFrom(peer)
}

// returnTo has a reinstalled node go back to its former cluster.
func (s *Store) returnTo(former history, address string) {
	hasLog := s.logs.used.Load()
	takesVote := former.isPairWithVoteOf(s.options.Name) && !keepsDataRole(former.state, s.options.Name)
	switch {
	case takesVote, hasLog && !former.Leaderless:
		_ = s.end(ending{err: ErrRolledBack, winner: former, at: address, reinstalled: true}) // Run returns it
	case hasLog: // nobody could admit this node, so it goes on serving until that cluster has a leader
	default:
		addresses := []string{address}
		for _, server := range serversOf(former.Servers) {
			addresses = append(addresses, server.Addr)
		}
		s.histories.former.Store(addresses)
	}
}

// hasNodeAt reports whether the history has a node with this name and address, beside the node that tells it.
func (h history) hasNodeAt(name, address string) bool {
	return h.Name != name && h.state.Nodes[name].Listen == address && len(h.state.Nodes) > 1
}

// isPairWithVoteOf reports that the history has two nodes, and waits for the only vote, which the named node had. No
// third node can have more of the log then, and no election can have counted on that vote (P9).
func (h history) isPairWithVoteOf(name string) bool {
	isPair := len(h.state.Nodes) == 2 && len(h.Servers.Servers) == 2
	return isPair && h.Leaderless && h.leavesVoteTo(h.state.Nodes[name].ServerID)
}

// keepsDataRole reports whether a node would go on as the primary of a server whose data may be lost with its disk.
// Only an operator can decide that. A role with a hook has moved to the peer, unless it is fenced.
func keepsDataRole(st *cluster.State, node string) bool {
	return slices.ContainsFunc(st.ServiceNames(), func(name string) bool {
		v := st.Services[name]
		fencedHook := v.RoleBy == cluster.RoleByHook && v.QuorumLoss == cluster.QuorumLossFence
		return (v.FollowsPrimary() || fencedHook) && v.Map.At(0).Owner == node
	})
}

// addsTo reports whether a new cluster has a service or a setting of its own, which the former cluster lacks. A
// setting of the config file does not count: the file keeps it, and the former cluster may have changed it since.
func addsTo(former, fresh *cluster.State, file []cluster.Definition) bool {
	for _, d := range file {
		if !former.Removed[d.Name] && former.Services[d.Name].Address.Addr() != d.Address.Addr() {
			return true
		}
	}
	for name, v := range fresh.Services {
		isSame := func(d cluster.Definition) bool { return d.Name == name && len(v.Differences(d)) == 0 }
		known := isSame(former.Services[name].Definition) || slices.ContainsFunc(file, isSame)
		if !known || pinsOf(v) != "" {
			return true
		}
	}
	for name := range fresh.Removed {
		_, has := former.Services[name]
		if has {
			return true
		}
	}
	return slices.ContainsFunc(fresh.NodeNames(), func(name string) bool { return fresh.Nodes[name].Out && !former.Nodes[name].Out })
}

// hasPrimary reports whether a database may have taken writes in a state.
func hasPrimary(st *cluster.State) bool {
	return slices.ContainsFunc(st.ServiceNames(), func(name string) bool {
		v := st.Services[name]
		return v.FollowsPrimary() && v.Map.At(0).Owner != ""
	})
}
