package coordinator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/event"
	"earshot/coordinator/protocol"
	"earshot/coordinator/services"
	"earshot/coordinator/status"
	"earshot/raftstore/cluster"
)

// commandTimeout is how long an operator's command waits for a leader.
const commandTimeout = 5 * time.Second

// server answers other nodes' agents, and the commands of this node's operator.
type server struct {
	*thisNode
	reporter status.Reporter
	reloader reloader
	check    *networkCheck
	events   *event.Hub
	leaving  sync.Mutex // held while this node removes itself
}

// reloader puts the config file into effect.
type reloader interface{ Reload() (api.Reloaded, error) }

// errNoFile: the agent was started without a config file.
var errNoFile = errors.New("this agent has no config file to read again")

// controlAPI answers commands on the control socket.
func (s *server) controlAPI() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/status", func(w http.ResponseWriter, r *http.Request) {
		api.Serve(func(ctx context.Context, _ struct{}) (api.Status, error) {
			ctx, cancel := context.WithTimeout(ctx, commandTimeout)
			defer cancel()
			return s.reporterFor(r.URL.Query().Get("flows") == "false").Status(ctx), nil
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
	mux.Handle("POST /v1/reload", api.ServeChange(s.tooOld, s.reload))
	mux.Handle("POST /v1/apply/plan", api.ServeChange(s.tooOld, s.planApply))
	mux.Handle("POST /v1/apply", api.ServeChange(s.tooOld, s.apply))
	mux.Handle("GET /v1/services", api.Serve(s.listServices))
	mux.Handle("POST /v1/services/plan", api.ServeChange(s.tooOld, s.planChange))
	mux.Handle("POST /v1/wish", api.ServeChange(s.tooOld, s.setOut))
	mux.Handle("POST /v1/senders", api.Serve(s.askSenders))
	mux.Handle("POST /v1/move", api.ServeChange(s.tooOld, s.move))
	mux.Handle("POST /v1/forget", api.ServeChange(s.tooOld, s.forget))
	mux.Handle("POST /v1/invite", api.ServeChange(s.tooOld, s.invite))
	mux.Handle("POST /v1/leave/plan", api.ServeChange(s.tooOld, s.planLeave))
	mux.Handle("POST /v1/leave", api.ServeChange(s.tooOld, s.leave))
	mux.Handle("GET /v1/key", api.Serve(s.showKey))
	mux.Handle("GET /v1/key/state", api.Serve(s.keyState))
	mux.Handle("POST /v1/key/rotate", api.ServeChange(s.tooOld, s.rotateKey))
	mux.Handle("POST /v1/examine", api.Serve(s.check.examine))
	return mux
}

// which says which node answers a client. That may be none, whatever the map says.
func (s *server) which(ctx context.Context, service, client, port string) (api.Which, error) {
	w, err := status.Which(servedStore{s.store, s.thisNode}.State(), service, client, port)
	if err != nil {
		return w, err
	}
	if granted, _, _ := s.LeaseStatus(time.Now()); granted { // scripts ask for many clients, and a status counts all flows
		return status.Judged(w, s.reporter.Local()), nil
	}
	return status.Judged(w, s.reporter.Status(ctx)), nil
}

// tooOld refuses a request of a newer version on the control socket. That happens between the
// installation of a program and the restart of the agent.
func (s *server) tooOld(unknown error) error {
	who := "agent of"
	if s.store.Leadership().Self {
		who = "leader"
	}
	return fmt.Errorf("the %s %s %w (%w)", who, s.cfg.Node, protocol.ErrOldVersion, unknown)
}

// execute has the leader commit an operator's command.
func (s *server) execute(ctx context.Context, cmd cluster.Command) error {
	if err := errors.Join(stillWanted(ctx), s.changeable(), checkNames(cmd)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	return s.client.ExecuteInOrder(ctx, cmd)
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

// setOut takes a node out or brings it in.
func (s *server) setOut(ctx context.Context, r api.WishRequest) (map[string]string, error) {
	if r.Node == "" {
		r.Node = s.cfg.Node
	}
	err := s.execute(ctx, cluster.Command{SetOut: &cluster.SetOut{Node: r.Node, Out: r.Out, DropFlows: r.Cut}})
	return map[string]string{"node": r.Node}, err
}

// move pins buckets to a node.
func (s *server) move(ctx context.Context, r api.MoveRequest) (struct{}, error) {
	return struct{}{}, s.execute(ctx, cluster.Command{Pin: &cluster.Pin{Service: r.Service, Buckets: r.Buckets, Node: r.Node}})
}

// forget takes a failed node out of the cluster for good.
func (s *server) forget(ctx context.Context, r api.ForgetRequest) (struct{}, error) {
	if err := errors.Join(stillWanted(ctx), s.changeable()); err != nil {
		return struct{}{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	return struct{}{}, s.client.Forget(ctx, r.Node)
}

// invite gives out a code for another machine.
func (s *server) invite(_ context.Context, r api.InviteRequest) (api.Invitation, error) {
	if s.cfg.Inviter == nil {
		return api.Invitation{}, errors.New("this agent cannot invite machines")
	}
	if err := s.changeable(); err != nil { // the machine would wait for the missing voter
		return api.Invitation{}, err
	}
	return s.cfg.Inviter.Invite(r)
}

// reload reads the config file again.
func (s *server) reload(context.Context, struct{}) (api.Reloaded, error) {
	changes, err := s.reloader.Reload()
	if err != nil {
		err = &api.RemoteError{Message: err.Error(), Hint: "nothing was changed; fix the file and run it again", Misuse: !errors.Is(err, errNoFile)}
	}
	return changes, err
}

// planApply says what `earshot apply` would change. It reads the config file again first.
func (s *server) planApply(ctx context.Context, r api.ApplyRequest) (api.ApplyPlan, error) {
	if s.cfg.Witness {
		return api.ApplyPlan{}, protocol.ErrWitnessApplies
	}
	if _, err := s.reload(ctx, struct{}{}); err != nil {
		return api.ApplyPlan{}, err
	}
	return s.tried(ctx, services.PlanFile(s.store.State(), s.file.services(), r.Prune, s.kernel), nil)
}

// apply changes the cluster's services.
func (s *server) apply(ctx context.Context, r cluster.ChangeServices) (struct{}, error) {
	err := s.execute(ctx, cluster.Command{ChangeServices: &r})
	if err != nil && !services.Applied(s.store.State(), r) { // the answer to an earlier try may have been lost
		return struct{}{}, err
	}
	s.log.Info("services changed", "changes", r.String())
	s.awaitApplied(ctx, r)
	return struct{}{}, nil
}

// streamEvents writes each event as a line of JSON until the client is gone.
func (s *server) streamEvents(w http.ResponseWriter, r *http.Request) {
	listener, err := s.events.Listen()
	if err != nil {
		api.WriteError(w, err)
		return
	}
	defer listener.Close()
	w.Header().Set("Content-Type", "application/x-ndjson")
	out := http.NewResponseController(w)
	enc := json.NewEncoder(w)
	for {
		if out.Flush() != nil { // at once, because the client waits for the headers
			return
		}
		select {
		case <-r.Context().Done():
			return
		case <-listener.Wake():
		}
		for _, e := range listener.Take() {
			if e.By == "" { // it says that events were missed
				e.By = s.cfg.Node
			}
			if enc.Encode(e) != nil {
				return
			}
		}
	}
}
