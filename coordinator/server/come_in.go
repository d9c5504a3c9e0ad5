package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/coordinator/status"
	"earshot/internal/text/words"
	"earshot/raftstore/cluster"
)

// `earshot in` needs no quorum on a node that could then serve alone. The node saves the command, and the next leader
// commits it (S24).

var errNoQuorum = errors.New("most voters are unreachable")

// bringIn has the leader commit the command. Without a quorum this node saves it, and the notes say what follows.
func (s *Server) bringIn(ctx context.Context, node string) (notes []string, err error) {
	asking, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// A refusal waits for voters that may only be restarting. Clients that have no node must not wait for that.
	longWithoutLeader := !s.starting() && time.Since(s.Store.LeaderHeard()) > commandTimeout
	if longWithoutLeader || s.checkInAlone(node) == nil {
		go func() {
			protocol.Await(asking, pollPause, func() bool { return s.lacksQuorum(asking) })
			cancel(errNoQuorum)
		}()
	}
	err = s.execute(asking, cluster.Command{SetOut: &cluster.SetOut{Node: node}})
	if err == nil {
		return nil, nil
	}
	noQuorum := errors.Is(context.Cause(asking), errNoQuorum) || s.lacksQuorum(ctx)
	if !noQuorum {
		return nil, err
	}
	refusal := s.checkInAlone(node)
	switch {
	case refusal == nil:
		return s.comeInAlone(ctx)
	case errors.Is(err, cluster.ErrOutcomeUnknown): // a leader may still commit it
		return nil, err
	}
	return nil, refusal
}

// lacksQuorum reports that this member has no leader, and that none is about to be elected.
func (s *Server) lacksQuorum(ctx context.Context) bool {
	lead, st := s.Store.Leadership(), s.Store.Newest()
	self, member := st.Nodes[s.Node]
	if lead.Self || lead.Addr != "" || !member {
		return false
	}
	voters := cluster.Voters(s.Store.Servers())
	if len(voters) == 1 && voters[0].ID == self.ServerID {
		return false
	}
	silent := s.Survivor != nil && s.Survivor.Alone() // this saves the wait for dead machines
	return silent || !s.majorityRuns(ctx, st)
}

func (s *Server) comeInAlone(ctx context.Context) (notes []string, err error) {
	err = stillWanted(ctx)
	if err != nil {
		return nil, err
	}
	err = s.Store.SetPendingIn()
	if err != nil {
		return nil, fmt.Errorf("bring %s in without a quorum: %w", s.Node, err)
	}
	s.Log.Warn(s.Node + " was brought in without a quorum: it takes over if no other node serves")
	return s.notesAlone(), nil
}

// checkInAlone refuses a node that would serve nobody without a quorum.
func (s *Server) checkInAlone(node string) error {
	const startVoters = "start the missing nodes, or repair the network, and run it again; `earshot status` has the next step"
	refuse := func(hint, format string, args ...any) error {
		why := fmt.Sprintf(format, args...)
		return &api.RemoteError{Message: fmt.Sprintf("cannot bring %s in: there is no quorum, and %s", node, why), Hint: hint}
	}
	st := s.Store.Newest()
	n, member := st.Nodes[node]
	switch {
	case !member:
		return fmt.Errorf("%w %.255q", cluster.ErrUnknownNode, node)
	case n.Witness:
		return fmt.Errorf("%s: %w", node, cluster.ErrWitness)
	case len(st.Services) == 0:
		return refuse(startVoters, "the cluster has no service")
	case len(st.ServedAloneBy(node)) == 0:
		name := st.ServiceNames()[0]
		return refuse(startVoters, "it may serve no service without one (%s: %s)", name, whyNotAlone(st, node, name))
	case node != s.Node:
		return refuse(fmt.Sprintf("run `earshot in` on %s", node), "without one a node can only bring itself in")
	case !s.Store.Armed():
		return refuse(startVoters, "it did not hear its peers on the clients' network when it last had one, so it cannot tell whether they serve")
	}
	return nil
}

// whyNotAlone is the reason why the node's claim lacks a service.
func whyNotAlone(st *cluster.State, node, service string) string {
	v := st.Services[service]
	if st.ClaimableBy(node, v) {
		return node + " is not among its nodes"
	}
	return status.WhyNeedsQuorum(v)
}

// notesAlone say what the command does without a quorum, and which clients it does not help.
func (s *Server) notesAlone() []string {
	st := s.Store.Newest()
	served := st.ServedAloneBy(s.Node)
	notes := []string{
		fmt.Sprintf("there is no quorum: %s takes over %s if no other node serves", s.Node, words.Names(served)),
		"the cluster records this when it has a quorum again; an `earshot out` that this node has missed wins",
	}
	notReady, _ := s.Ready.NotReady()
	for _, name := range st.ServiceNames() {
		switch {
		case !slices.Contains(served, name):
			notes = append(notes, fmt.Sprintf("%s does not serve %s without a quorum: %s", s.Node, name, whyNotAlone(st, s.Node, name)))
		case notReady[name] != "":
			notes = append(notes, fmt.Sprintf("%s cannot serve %s yet: %s", s.Node, name, notReady[name]))
		}
	}
	return notes
}
