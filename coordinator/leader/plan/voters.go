package plan

import (
	"cmp"
	"slices"

	"earshot/raftstore/cluster"
)

// Server is a server of the Raft cluster, as far as its vote is concerned.
type Server struct {
	ID    string
	Node  string // empty if the state has no node with this server
	Voter bool
	// Alive: its node is not declared dead.
	Alive bool
	// Ready: its node follows the log, so that its vote counts at once.
	Ready bool
	// Gone: the server has been dead, or without a node, for so long that nothing waits for it.
	Gone bool
	// Out: its node was taken out, so it may be switched off next.
	Out bool
}

// VoterChange is what to do with one server.
type VoterChange string

// The changes.
const (
	NoChange VoterChange = ""
	Remove   VoterChange = "remove" // it belongs to no node
	Promote  VoterChange = "promote"
	Demote   VoterChange = "demote"
	// HandOver: the server, which is the only other voter, is to lead.
	HandOver VoterChange = "hand over"
)

// NextVoterChange returns the next change that is due, if any. leader is the id of the server that leads. The package
// comment explains the order, under "Votes".
func NextVoterChange(servers []Server, leader string) (VoterChange, Server) {
	servers = slices.SortedFunc(slices.Values(servers), func(a, b Server) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.ID, b.ID))
	})
	all := func(wanted func(Server) bool) []Server {
		return slices.DeleteFunc(slices.Clone(servers), func(s Server) bool { return !wanted(s) })
	}
	strays := all(func(s Server) bool { return s.Gone && s.Node == "" })
	gone := all(func(s Server) bool { return s.Gone && s.Voter })
	// A server that joins will soon be a node, or a stray.
	joining := all(func(s Server) bool { return !s.Gone && s.Node == "" })
	dead := all(func(s Server) bool { return s.Voter && !s.Alive })
	spares := all(func(s Server) bool { return !s.Voter && s.Ready })
	behind := all(func(s Server) bool { return !s.Voter && s.Alive && !s.Ready })
	others := all(func(s Server) bool { return s.Voter && s.Alive && s.ID != leader })
	voters := len(all(func(s Server) bool { return s.Voter }))
	even := voters%2 == 0
	living := voters - len(dead)
	// A node that is out counts as gone as soon as it is dead, and may be back at once. The others must be a majority
	// without it.
	ready := len(all(func(s Server) bool { return s.Voter && (s.Ready || s.ID == leader) }))
	slices.SortStableFunc(gone, inFirst)
	// Nodes that are in get a vote first, and lose it last.
	slices.SortStableFunc(spares, inFirst)
	slices.SortStableFunc(others, inFirst)
	leaderOut := slices.ContainsFunc(servers, func(s Server) bool { return s.ID == leader && s.Out })
	switch {
	case len(strays) > 0:
		return Remove, strays[0]
	case len(gone) > 0 && (!gone[0].Out || ready >= cluster.Majority(voters-1)): // before another gets its vote: then nothing depends on the new voter
		return Demote, gone[0]
	case len(joining) > 0:
		return NoChange, Server{}
	case len(spares) > 0 && even && cluster.MayAddVoter(voters, living):
		return Promote, spares[0]
	case len(spares) > 1 && !even && cluster.MayAddVoter(voters, living) && cluster.MayAddVoter(voters+1, living+1):
		return Promote, spares[0] // the second vote follows at once
	case even && len(dead) > 0:
		return Demote, dead[0]
	case leaderOut && voters == 1 && len(spares) > 0 && !spares[0].Out: // the only vote leaves a node that is out
		return Promote, spares[0]
	case leaderOut && voters == 2 && len(others) == 1 && others[0].Ready && !others[0].Out:
		return HandOver, others[0]
	case even && len(others) > 0 && len(behind) == 0:
		return Demote, others[len(others)-1]
	}
	return NoChange, Server{}
}

func inFirst(a, b Server) int {
	switch {
	case a.Out == b.Out:
		return 0
	case a.Out:
		return 1
	}
	return -1
}
