package raftstore

import (
	"cmp"
	"fmt"
	"slices"

	"earshot/raftstore/cluster"
)

// Raft assumes that a disk forgets nothing, and that a cluster has one set of voters. A restored image of a machine
// breaks the first assumption, and `earshot recover` the second. Then one cluster has two histories: logs that have
// committed different entries. This file decides which history goes on (P39). Both nodes call losesTo, each with its
// own history as the receiver.

// A history is what one node knows to be committed.
type history struct {
	summary
	state *cluster.State
}

// An origin is what a node was before a recovery on it.
type origin struct {
	ServerID        string   `json:"server_id"`
	Index           uint64   `json:"index"`             // the last index that it knew to be committed
	Members         []string `json:"members,omitempty"` // the server ids of its cluster
	OperatorCommand entrySum `json:"order,omitzero"`    // the last operator's command in its log
}

// soleVoterChanges is how many changes of a cluster's only voter do not count. Without a peer, that voter declares
// deaths and moves buckets, and that must not outweigh an operator's command.
const soleVoterChanges = 16

// skipsGap reports that a recovery lies between two indices. The old history may have grown, too.
func skipsGap(from, to uint64) bool { return to > from+recoveryGap/2 }

// knows reports whether the other node's data directory is a member.
func (h history) knows(other history) bool {
	return isMember(h.state, serversOf(h.Servers), other.ServerID)
}

func isMember(st *cluster.State, servers []cluster.Server, id string) bool {
	return nameOf(st, id) != "" || slices.ContainsFunc(servers, func(s cluster.Server) bool { return s.ID == id })
}

func nameOf(st *cluster.State, id string) string {
	for name, n := range st.Nodes {
		if n.ServerID == id {
			return name
		}
	}
	return ""
}

// isApartFrom reports that two clusters were made apart, with the same key. Each has drawn its own server ids, and the
// seeds of its services. The seeds outlast a recovery and the replacement of all disks.
func (h history) isApartFrom(other history) bool {
	return !overlap(h.serverIDs(), other.serverIDs()) && !overlap(h.seeds(), other.seeds())
}

// serverIDs are all that the history knows of, also from before a recovery.
func (h history) serverIDs() []string {
	all := []string{h.ServerID}
	for _, n := range h.state.Nodes {
		all = append(all, n.ServerID)
	}
	for _, server := range serversOf(h.Servers) {
		all = append(all, server.ID)
	}
	for _, o := range h.Origins {
		all = append(all, o.Members...)
	}
	return slices.DeleteFunc(all, func(id string) bool { return id == "" })
}

func (h history) seeds() (all []uint32) {
	for _, v := range h.state.Services {
		all = append(all, v.Seed)
	}
	return all
}

func overlap[T comparable](some, others []T) bool {
	return slices.ContainsFunc(some, func(one T) bool { return slices.Contains(others, one) })
}

// hasGivenUp reports that a recovery has left the other node's name without a data directory.
func (h history) hasGivenUp(other history) bool {
	n, named := h.state.Nodes[other.Name]
	return named && n.ServerID == ""
}

// hasLaterDiskOf reports that the other node runs with an image from before its machine joined this working cluster
// anew.
func (h history) hasLaterDiskOf(other history) bool {
	alone := other.votesAlone() || other.Leaderless && !h.lagsBehind(other)
	return h.hasOtherDiskOf(other) && alone && !h.Leaderless && h.state.Index > other.state.Index
}

// hasOtherDiskOf reports that the other node's machine is a member, with an earlier disk or a later one.
func (h history) hasOtherDiskOf(other history) bool {
	n := h.state.Nodes[other.Name]
	return n.ServerID != "" && !h.knows(other) && n.Listen == other.state.Nodes[other.Name].Listen
}

// lagsBehind reports that the other history has this node as a member, and has more changes.
func (h history) lagsBehind(other history) bool {
	return other.knows(h) && h.state.Epoch < other.state.Epoch
}

// losesTo reports whether this history ends and the peer's goes on. The package comment lists the cases (P39). forked
// says that this node lacks a committed entry of the peer, and that Raft will not bring it.
func (h history) losesTo(peer history, forked bool) bool {
	switch {
	case h.isApartFrom(peer): // their indices and epochs say nothing of each other
		return false
	case peer.hasLaterDiskOf(h):
		return true
	case h.hasLaterDiskOf(peer):
		return false
	case h.knows(peer) || peer.knows(h):
		return forked && h.losesFork(peer)
	}
	removed, hasRemoved := peer.hadRemoved(h), h.hadRemoved(peer)
	if removed != hasRemoved {
		return removed
	}
	switch {
	case skipsGap(peer.state.Index, h.state.Index):
		return false
	case skipsGap(h.state.Index, peer.state.Index):
		return peer.isRecoveredFrom(h)
	case peer.hasGivenUp(h) || h.hasGivenUp(peer): // both were recovered
		return h.isOlder(peer)
	}
	// All disks have been replaced since. Or an operator has given another cluster the same seed: that must not end a
	// cluster that has a quorum.
	return h.votesAlone() && !peer.Leaderless && peer.state.Index > h.state.Index
}

// losesFork is losesTo for two nodes of one Raft cluster.
func (h history) losesFork(peer history) bool {
	switch {
	case !h.votesAlone(): // a node that it does not know may have been forgotten
		awaited := peer.leavesVoteTo(h.ServerID) && peer.ServerID != h.ServerID
		trusted := h.knows(peer) || awaited || h.hasOtherDiskOf(peer) && !peer.votesAlone()
		return trusted && h.isOlder(peer)
	case peer.votesAlone(): // neither could pass the vote on without the other
		return h.ServersIndex < peer.ServersIndex || h.ServersIndex == peer.ServersIndex && h.isOlder(peer)
	}
	forgotten := !peer.knows(h) && !peer.Leaderless
	return forgotten || h.isOlder(peer)
}

// isOlder reports whether this history has fewer changes than the peer's. It breaks ties so that it holds for exactly
// one of the two.
func (h history) isOlder(peer history) bool {
	order := cmp.Or(cmp.Compare(h.changes(), peer.changes()), cmp.Compare(h.state.Index, peer.state.Index))
	if order == 0 && h.Leaderless != peer.Leaderless { // a damaged entry must not outweigh a quorum
		return h.Leaderless
	}
	return cmp.Or(order, cmp.Compare(h.ServerID, peer.ServerID)) < 0
}

func (h history) changes() int64 {
	if h.votesAlone() {
		return int64(h.state.Epoch) - soleVoterChanges
	}
	return int64(h.state.Epoch)
}

// hadRemoved reports that the other node was forgotten or replaced in this history, and that `earshot recover` ran on
// it all the same.
func (h history) hadRemoved(other history) bool {
	_, related := other.state.Nodes[h.Name]
	if len(other.Origins) == 0 || !related {
		return false
	}
	return h.state.Index > other.Origins[0].Index && !h.knewBeforeRecovery(other) && !h.hasGivenUp(other)
}

func (h history) knewBeforeRecovery(other history) bool {
	return slices.ContainsFunc(other.Origins, func(o origin) bool { return o.ServerID == h.state.Nodes[other.Name].ServerID })
}

// isRecoveredFrom reports whether this history is a recovery of the old history. It is false for the recovery of a
// forgotten node, and of another cluster with the same key.
func (h history) isRecoveredFrom(old history) bool {
	sharesMember := slices.ContainsFunc(old.state.NodeNames(), func(name string) bool { return h.state.Nodes[name].ServerID != "" })
	switch {
	case len(h.Origins) > 0 && h.hasGivenUp(old): // also if the old history is from before this node joined
		return old.votesAlone() || h.sharesPast(old)
	case len(h.Origins) > 0: // after a start, its last join may not be known as committed, but the servers have that node
		return slices.ContainsFunc(h.Origins, func(o origin) bool { return isMember(old.state, serversOf(old.Servers), o.ServerID) })
	}
	return sharesMember && (h.hasGivenUp(old) || !h.Leaderless)
}

// sharesPast reports whether the old history has a server id from before this history's recovery. It is false for a
// cluster that was built anew with the same names, key and seed.
func (h history) sharesPast(old history) bool {
	known := func(id string) bool { return nameOf(old.state, id) != "" }
	wasRecovered := skipsGap(0, old.state.Index) // so it has none of its first ids
	return wasRecovered || slices.ContainsFunc(h.Origins, func(o origin) bool { return slices.ContainsFunc(o.Members, known) })
}

// admits returns nil if a node that has lost to this history may go on in it.
func (h history) admits(loser history, listen string) error {
	n, named := h.state.Nodes[loser.Name]
	switch {
	case !named:
		return fmt.Errorf("%w: it has no node %s any more", ErrForgotten, loser.Name)
	case n.ServerID == loser.ServerID, n.ServerID == "", n.Listen == listen:
		return nil
	}
	return fmt.Errorf("%w: %s is now at %s", ErrReplaced, loser.Name, n.Listen)
}
