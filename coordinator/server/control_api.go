package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime/pprof"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/leader"
	"earshot/coordinator/protocol"
	"earshot/coordinator/services"
	"earshot/coordinator/services/initial"
	"earshot/coordinator/status"
	"earshot/raftstore/cluster"
)

// commandTimeout is how long an operator's command waits for a leader, or for agents that have just started.
const commandTimeout = 5 * time.Second

// ErrNoFile: the agent was started without a config file.
var ErrNoFile = errors.New("this agent has no config file to read again")

// ControlAPI answers commands on the control socket.
func (s *Server) ControlAPI() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/status", func(w http.ResponseWriter, r *http.Request) {
		api.Serve(func(ctx context.Context, _ struct{}) (api.Status, error) {
			ctx, cancel := context.WithTimeout(ctx, commandTimeout)
			defer cancel()
			all := s.reporterFor(r.URL.Query().Get("flows") == "false").Status(ctx)
			all.Cluster.Note = s.Resources.Note()
			for i, v := range all.Services {
				all.Services[i].Uneven = s.Traffic.Uneven(v.Name)
				all.Services[i].Ignored = initial.Note(s.Node, s.File().Initial, s.Store.State(), v.Name)
			}
			return all, nil
		})(w, r)
	})
	mux.HandleFunc("GET /v1/which", func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		api.Serve(func(ctx context.Context, _ struct{}) (api.Which, error) {
			return s.which(ctx, q.Get("service"), q.Get("client"), q.Get("port"))
		})(w, r)
	})
	mux.HandleFunc("GET /v1/events", s.streamEvents)
	mux.HandleFunc("GET /v1/history", s.streamHistory)
	mux.Handle("POST /v1/reload", api.ServeChange(s.tooOld, s.Reload))
	mux.Handle("POST /v1/apply/plan", api.ServeChange(s.tooOld, s.PlanApply))
	mux.Handle("POST /v1/apply", api.ServeChange(s.tooOld, s.Apply))
	mux.HandleFunc("GET /v1/services", s.listServices)
	mux.Handle("POST /v1/services/plan", api.ServeChange(s.tooOld, s.planChange))
	mux.Handle("POST /v1/wish", api.ServeChange(s.tooOld, s.SetOut))
	mux.Handle("POST /v2/out", api.ServeChange(s.tooOld, s.takeOut))
	mux.Handle("POST /v1/doubts", api.Serve(s.askDoubts))
	mux.Handle("POST /v1/senders", api.Serve(s.askSenders))
	mux.Handle("POST /v1/move", api.ServeChange(s.tooOld, s.Move))
	mux.Handle("POST /v1/move/force", api.ServeChange(s.tooOld, s.forceMove))
	mux.Handle("POST /v1/forget", api.ServeChange(s.tooOld, s.Forget))
	mux.Handle("POST /v1/seen", api.ServeChange(s.tooOld, s.seen))
	mux.Handle("POST /v1/invite", api.ServeChange(s.tooOld, s.invite))
	mux.Handle("POST /v1/leave/plan", api.ServeChange(s.tooOld, s.planLeave))
	mux.Handle("POST /v1/leave", api.ServeChange(s.tooOld, s.leave))
	mux.Handle("GET /v1/key", api.Serve(s.showKey))
	mux.Handle("GET /v1/key/state", api.Serve(s.keyState))
	mux.Handle("POST /v1/key/rotate", api.ServeChange(s.tooOld, s.rotateKey))
	mux.Handle("POST /v1/examine", api.Serve(s.Examine))
	mux.Handle("POST /v1/fall-back", api.ServeChange(s.tooOld, s.fallBack))
	mux.Handle("GET /v1/stacks", api.Serve(stacks))
	return mux
}

// stacks has the profile's form: a traceback would have the arguments of functions, and so bytes of keys.
func stacks(context.Context, struct{}) (string, error) {
	var text strings.Builder
	err := pprof.Lookup("goroutine").WriteTo(&text, 1)
	return text.String(), err
}

// which says which node serves a client. That may be none, whatever the map says.
func (s *Server) which(ctx context.Context, service, client, port string) (api.Which, error) {
	w, err := status.Which(s.Reporter.Store.State(), service, client, port)
	if err != nil {
		return w, err
	}
	if granted, _, _ := s.Reporter.Node.LeaseStatus(time.Now()); granted { // scripts ask for many clients, and a status counts all flows
		return status.Judged(w, s.Reporter.Local()), nil
	}
	return status.Judged(w, s.Reporter.Status(ctx)), nil
}

// tooOld refuses a request of a newer version on the control socket. That happens between the
// installation of a program and the restart of the agent.
func (s *Server) tooOld(unknown error) error {
	who := "agent of"
	if s.Store.Leadership().Self {
		who = "leader"
	}
	return fmt.Errorf("the %s %s %w (%w)", who, s.Node, protocol.ErrOldVersion, unknown)
}

// execute has the leader commit an operator's command. It repeats a command that only came too soon after a start.
func (s *Server) execute(ctx context.Context, cmd cluster.Command) error {
	return s.executeFenced(ctx, protocol.FencedCommand{Command: cmd})
}

// executeFenced is execute for a command that may have a condition.
func (s *Server) executeFenced(ctx context.Context, c protocol.FencedCommand) error {
	waiting, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	if err := errors.Join(s.changeable(waiting), checkNames(c.Command)); err != nil {
		return err
	}
	accepts := func(st *cluster.State) bool {
		return leader.Accepts(st, c.Command) && leader.CheckMinNodes(st, c) == nil
	}
	for {
		before := s.Store.State().Epoch
		err := s.executeOnce(ctx, c)
		if !isRefusal(err) {
			return err
		}
		s.catchUp(waiting)
		accepted := s.awaitStarts(waiting, accepts)
		// With the same state, the leader would give the same answer.
		if !accepted || s.Store.State().Epoch == before || waiting.Err() != nil {
			return err
		}
	}
}

func (s *Server) executeOnce(ctx context.Context, c protocol.FencedCommand) error {
	if err := stillWanted(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	return s.Client.ExecuteInOrder(ctx, c)
}

// isRefusal reports whether a leader has judged a command, and will not carry it out.
func isRefusal(err error) bool {
	if err == nil || leader.MayRetry(err) || errors.Is(err, ErrClientGone) {
		return false
	}
	// Another node's error arrives as text. This command may still be committed.
	return !strings.Contains(err.Error(), protocol.ErrWaitsForDisk.Error())
}

// changeable refuses an operator's command while one node serves for all: only the silent nodes can
// change the cluster's log. If they have just started again, it waits for the end of the claim.
func (s *Server) changeable(ctx context.Context) error {
	claimant := s.claimant()
	if claimant == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	ended := func() bool { return s.claimant() == "" }
	st := s.Store.Newest()
	if !st.OfTwo(claimant) {
		if s.majorityRuns(ctx, st) && protocol.Await(ctx, pollPause, ended) {
			return nil
		}
		return &api.RemoteError{
			Message: fmt.Sprintf("there is no quorum, and %s serves alone: nothing can be changed until the other nodes are back", claimant),
			Hint:    s.unlessCutOff("start them again, or repair the network; only if they are gone for good, see `earshot recover`"),
		}
	}
	silent := st.Other(claimant).Name
	if s.runs(ctx, st, silent) && protocol.Await(ctx, pollPause, ended) {
		return nil
	}
	return &api.RemoteError{
		Message: fmt.Sprintf("%s is unreachable: nothing can be changed until it is back", silent),
		Hint:    s.unlessCutOff(fmt.Sprintf("start %s again, or repair the network; only if it is gone for good, see `earshot recover`", silent)),
	}
}

// unlessCutOff replaces a hint that takes the other nodes for dead, while no client has confirmed that.
func (s *Server) unlessCutOff(hint string) string {
	if s.Reporter.Node.HearsNobody() {
		return "this node hears no client either, so it may be cut off: check its switch port, and run the command on another node"
	}
	return hint
}

// claimant names the node that serves for all; empty for none.
func (s *Server) claimant() string {
	if silent, _ := s.Reporter.Node.ClaimsFor(); silent != "" {
		return s.Reporter.Name
	}
	return s.Reporter.Node.LastNode()
}

// majorityRuns reports whether the agents of most voters answer.
func (s *Server) majorityRuns(ctx context.Context, st *cluster.State) bool {
	voters := cluster.Voters(s.Reporter.Store.Servers())
	running := s.runningAgents(ctx, st, st.NodeNames())
	count := 0
	for name, n := range st.Nodes {
		_, answers := running[name]
		votes := slices.ContainsFunc(voters, func(v cluster.Server) bool { return v.ID == n.ServerID })
		if votes && (answers || name == s.Reporter.Name) {
			count++
		}
	}
	return count >= cluster.Majority(len(voters))
}

// longestName is longer than any name of a node or a service.
const longestName = 255

// checkNames refuses names that nothing can have. The leader would refuse them too, but only after the
// command has gone into the log of every node.
func checkNames(cmd cluster.Command) error {
	var node, service string
	if cmd.SetOut != nil {
		node = cmd.SetOut.Node
	}
	if cmd.Pin != nil {
		node, service = cmd.Pin.Node, cmd.Pin.Service
	}
	switch {
	case len(node) > longestName:
		return fmt.Errorf("%w %.20q…: the name is too long", cluster.ErrUnknownNode, node)
	case len(service) > longestName:
		return fmt.Errorf("%w %.20q…: the name is too long", cluster.ErrUnknownService, service)
	}
	return nil
}

// SetOut takes a node out or brings it in.
func (s *Server) SetOut(ctx context.Context, r api.WishRequest) (map[string]string, error) {
	if r.Node == "" {
		r.Node = s.Node
	}
	if r.Out {
		return s.takeOut(ctx, api.OutRequest{Node: r.Node, Cut: r.Cut})
	}
	answer := map[string]string{"node": r.Node}
	notes, err := s.bringIn(ctx, r.Node)
	if len(notes) > 0 {
		answer["notes"] = strings.Join(notes, "\n")
	}
	switch n := s.Store.State().Nodes[r.Node]; {
	case err != nil:
	case r.Node == s.Node:
		s.Ready.EndHoldDowns()
	case !n.Failed && (len(n.NotReady) > 0 || len(s.Handoff.Roles()) > 0 || s.Witness):
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if err := s.Peers.Call(ctx, n.Listen, pathEndHoldDowns, struct{}{}, &struct{}{}); err != nil { // the node is in all the same
			s.Log.Warn(r.Node+" is in, but may still wait before it serves: restart its agent to end the wait", "node", r.Node, "error", err)
		}
	}
	return answer, err
}

func (s *Server) takeOut(ctx context.Context, r api.OutRequest) (map[string]string, error) {
	node := cmp.Or(r.Node, s.Node)
	out := cluster.Command{SetOut: &cluster.SetOut{Node: node, Out: true, Cut: r.Cut}}
	return map[string]string{"node": node}, s.executeFenced(ctx, protocol.FencedCommand{Command: out, MinNodes: r.MinNodes})
}

// Move pins buckets to a node.
func (s *Server) Move(ctx context.Context, r api.MoveRequest) (struct{}, error) {
	return struct{}{}, s.execute(ctx, cluster.Command{Pin: &cluster.Pin{Service: r.Service, Buckets: r.Buckets, Node: r.Node}})
}

func (s *Server) forceMove(ctx context.Context, r api.MoveRequest) (struct{}, error) {
	s.catchUp(ctx)
	pin := cluster.Pin{Service: r.Service, Buckets: r.Buckets, Node: r.Node}
	// In the log, Force only chooses among primaries. For another service it would raise the stored format in vain.
	pin.Force = s.Store.State().Lead(r.Service).FollowsPrimary()
	err := s.execute(ctx, cluster.Command{Pin: &pin})
	st := s.Store.State()
	if lead := st.Lead(r.Service); err == nil && lead.OneActive() {
		ctx, cancel := context.WithTimeout(ctx, commandTimeout)
		defer cancel()
		toNotify := lead.Map.At(0).FormerOwners
		if lead.RoleBy == cluster.RoleByHook { // it may wait for a former owner that the log has dropped
			toNotify = append([]string{lead.Map.At(0).Owner}, toNotify...)
		}
		for _, name := range toNotify {
			if name == s.Node {
				s.Handoff.WaiveStop(lead.Name)
			} else {
				err = errors.Join(err, s.Peers.Call(ctx, st.Nodes[name].Listen, pathWaiveStop, lead.Name, &struct{}{}))
			}
		}
	}
	return struct{}{}, err
}

// Forget takes a failed node out of the cluster for good.
func (s *Server) Forget(ctx context.Context, r api.ForgetRequest) (struct{}, error) {
	if err := s.changeable(ctx); err != nil {
		return struct{}{}, err
	}
	s.awaitLost(ctx, r.Node)
	if err := stillWanted(ctx); err != nil {
		return struct{}{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	return struct{}{}, s.Client.Forget(ctx, r.Node)
}

// awaitLost waits until the leader has declared a node dead that was lost in a recovery. Any other node may come back.
func (s *Server) awaitLost(ctx context.Context, node string) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	s.catchUp(ctx)
	protocol.Await(ctx, pollPause, func() bool {
		n, member := s.Store.State().Nodes[node]
		return !member || n.Failed || n.ServerID != ""
	})
}

// invite gives out a code for another machine.
func (s *Server) invite(ctx context.Context, r api.InviteRequest) (api.Invitation, error) {
	if s.Inviter == nil {
		return api.Invitation{}, errors.New("this agent cannot invite machines")
	}
	if err := s.changeable(ctx); err != nil { // the machine would wait for the missing voter
		return api.Invitation{}, err
	}
	s.catchUp(ctx) // the machine is told of the nodes and services
	return s.Inviter.Invite(r)
}

// Reload reads the config file again.
func (s *Server) Reload(context.Context, struct{}) (api.Reloaded, error) {
	changes, err := s.ReloadFile()
	if err != nil {
		err = &api.RemoteError{Message: err.Error(), Hint: "nothing was changed; " + configHint(err), Misuse: !errors.Is(err, ErrNoFile)}
	}
	return changes, err
}

// configHint is the advice that the faults of a config file bring along, or else a general one.
func configHint(err error) string {
	var advised *api.RemoteError
	if errors.As(err, &advised) && advised.Hint != "" {
		return advised.Hint
	}
	return "fix the file and run it again"
}

// PlanApply says what `earshot apply` would change. It reads the config file again first.
func (s *Server) PlanApply(ctx context.Context, r api.ApplyRequest) (api.ApplyPlan, error) {
	if s.Witness {
		return api.ApplyPlan{}, protocol.ErrWitnessApplies
	}
	if _, err := s.Reload(ctx, struct{}{}); err != nil {
		return api.ApplyPlan{}, err
	}
	return s.planned(ctx, false, func(st *cluster.State) (api.ApplyPlan, error) {
		file, kept := s.File().KeepingUnicast(s.MACWatch.Fallbacks.Addresses(st))
		p := services.PlanFile(st, file, r.Prune, s.Kernel)
		p.Unicast = kept
		return p, nil
	})
}

// Apply changes the cluster's services.
func (s *Server) Apply(ctx context.Context, r cluster.ChangeServices) (struct{}, error) {
	err := s.execute(ctx, cluster.Command{ChangeServices: &r})
	if err != nil && !services.Applied(s.Store.State(), r) { // the answer to an earlier try may have been lost
		return struct{}{}, err
	}
	s.Log.Debug("services changed", "changes", r.String())
	s.awaitApplied(ctx, r)
	return struct{}{}, nil
}
