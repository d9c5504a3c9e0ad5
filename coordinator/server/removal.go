package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/internal/text/words"
	"earshot/raftstore/cluster"
)

// A node removes itself from the cluster by the same steps as an operator would, so any leader can do its
// part. It is drained first. It hands over the leadership, lets its lease expire, and asks the leader to
// Forget it. Its Raft keeps voting until then. If a step fails, it is a member that is out, as before.

// removalTimeout limits the removal of a drained node, beside some leases.
const removalTimeout = 15 * time.Second

// planLeave says whether this node can leave.
func (s *Server) planLeave(ctx context.Context, _ struct{}) (api.LeavePlan, error) {
	if s.Removed == nil {
		return api.LeavePlan{}, errors.New("this agent cannot leave its cluster")
	}
	if err := s.changeable(ctx); err != nil {
		return api.LeavePlan{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	// After a restart or an election, it takes a moment until there is a leader and a state.
	member := func() bool { _, is := s.Store.State().Nodes[s.Node]; return is }
	if !protocol.Await(ctx, s.Timing.Renew, func() bool { return s.Reporter.Status(ctx).Cluster.Quorum && member() }) {
		return api.LeavePlan{}, &api.RemoteError{
			Message: s.Node + " cannot leave: it is not part of a cluster with a quorum", Hint: api.HintFor(protocol.ErrNoLeader),
		}
	}
	s.catchUp(ctx)
	s.awaitStarts(ctx, func(st *cluster.State) bool { return checkRemoval(st, s.Store.Servers(), s.Node) == nil })
	st := s.Store.State()
	others := slices.DeleteFunc(st.NodeNames(), func(name string) bool { return name == s.Node })
	return api.LeavePlan{Node: s.Node, Others: others, Drained: isDrained(st, s.Node)},
		checkRemoval(st, s.Store.Servers(), s.Node)
}

// leave removes this node from the cluster and ends the agent.
func (s *Server) leave(ctx context.Context, _ struct{}) (struct{}, error) {
	if err := stillWanted(ctx); err != nil {
		return struct{}{}, err
	}
	s.leaving.Lock()
	defer s.leaving.Unlock()
	if _, err := s.planLeave(ctx, struct{}{}); err != nil {
		return struct{}{}, err
	}
	// It goes on if the command is interrupted: the next attempt has less to do.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removalTimeout+10*s.Timing.Lease)
	defer cancel()
	s.Log.Info(s.Node + " is leaving the cluster")
	err := s.removalStep(ctx)
	for err != nil && protocol.Pause(ctx, s.Timing.Renew) {
		err = s.removalStep(ctx)
	}
	if err != nil {
		s.Holder.Suspend(false)
		s.Leader.Stay()
		s.Log.Warn(s.Node+" cannot leave the cluster", "error", err)
		return struct{}{}, &api.RemoteError{
			Message: fmt.Sprintf("%s has not left: %v", s.Node, err),
			Hint:    fmt.Sprintf("run `earshot leave` again, or `earshot in %s` to stay", s.Node),
		}
	}
	return struct{}{}, s.Removed()
}

// removalStep does what is due. It returns nil when the node is removed.
func (s *Server) removalStep(ctx context.Context) error {
	st, servers := s.Store.State(), s.Store.Servers()
	self, member := st.Nodes[s.Node]
	if !member {
		return nil // the leader's answer was lost
	}
	voters := cluster.Voters(servers)
	votes := slices.ContainsFunc(voters, func(v cluster.Server) bool { return v.ID == self.ServerID })
	wait := checkRemoval(st, servers, self.Name)
	switch {
	case wait != nil:
	case !isDrained(st, self.Name):
		wait = errors.New("it is not drained")
	case s.Store.Leadership().Self:
		s.Holder.Suspend(false)
		wait = s.Leader.GiveUpLead(ctx)
		if wait == nil {
			wait = errors.New("it is still the leader")
		}
	case votes && len(voters) <= 2:
		wait = errors.New("the leader has not taken its vote yet")
	}
	s.Holder.Suspend(wait == nil)
	if wait != nil {
		return wait
	}
	if !self.Failed {
		return errors.New("its lease has not expired yet")
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	return s.Client.Ask(ctx, protocol.PathForget, protocol.ForgetRequest{Node: self.Name}, nil, func() error { return protocol.ErrNotLeader })
}

// isDrained reports whether no client depends on a node.
func isDrained(st *cluster.State, node string) bool {
	if n := st.Nodes[node]; !n.Out {
		return n.Witness
	}
	for _, v := range st.Services {
		if v.Map.Any(func(s cluster.Slot) bool { return s.Names(node) }) {
			return false
		}
	}
	return true
}

// checkRemoval refuses to remove a node that the clients or the quorum depend on.
func checkRemoval(st *cluster.State, servers []cluster.Server, node string) error {
	refuse := func(hint, format string, args ...any) error {
		return &api.RemoteError{Message: node + " cannot leave: " + fmt.Sprintf(format, args...), Hint: hint}
	}
	self := st.Nodes[node]
	var others []cluster.Node
	for _, name := range st.NodeNames() {
		if name != node {
			others = append(others, st.Nodes[name])
		}
	}
	if !slices.ContainsFunc(others, func(n cluster.Node) bool { return !n.Witness || self.Witness }) {
		return refuse("to end the cluster: `systemctl disable --now earshot`, `earshot flush`, and empty data_dir", "it is the last node")
	}
	up := func(n cluster.Node) bool { return !n.Failed && !n.Restarting() }
	if !slices.ContainsFunc(others, func(n cluster.Node) bool { return up(n) && (n.In() || self.Witness) }) {
		return refuse("bring another node back first: `earshot status` shows their states", "no other node is up and in service")
	}
	var unserved []string
	for name, v := range st.Services {
		needed := self.Serves(name) || v.Map.Any(func(s cluster.Slot) bool { return s.Owner == node })
		if needed && !slices.ContainsFunc(others, func(n cluster.Node) bool { return n.Serves(name) }) {
			unserved = append(unserved, name)
		}
	}
	slices.Sort(unserved)
	if len(unserved) > 0 {
		return refuse("`earshot status` says why the others cannot; fix that, or remove the service",
			"no other node can serve %s", words.Names(unserved))
	}
	voters := cluster.Voters(servers)
	votes := func(n cluster.Node) bool {
		return slices.ContainsFunc(voters, func(v cluster.Server) bool { return v.ID == n.ServerID })
	}
	var down []string
	for _, n := range others {
		if votes(n) && !up(n) {
			down = append(down, n.Name)
		}
	}
	if votes(self) && len(down) > 0 && len(voters)-1-len(down) < cluster.Majority(len(voters)) {
		return refuse("start the missing nodes, or run `earshot forget NODE` for those that are permanently lost",
			"the cluster would lose its quorum without %s", words.Names(down))
	}
	return nil
}
