package server

import (
	"context"
	"errors"
	"net/http"

	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/coordinator/services"
	"earshot/raftstore/cluster"
)

// listServices returns the definitions of the cluster's services, as this node knows them.
func (s *Server) listServices(w http.ResponseWriter, r *http.Request) {
	api.Serve(func(ctx context.Context, _ struct{}) (api.Services, error) {
		if r.URL.Query().Get("wait") == "false" {
			return s.servicesIn(s.knownState(ctx))
		}
		s.catchUp(ctx)
		return s.servicesIn(s.Store.State())
	})(w, r)
}

func (s *Server) servicesIn(st *cluster.State) (api.Services, error) {
	if _, member := st.Nodes[s.Node]; !member {
		return api.Services{}, &api.RemoteError{Message: "this node is in no cluster yet", Hint: "`earshot status` says what it waits for"}
	}
	all := api.Services{Services: []cluster.Definition{}, InFile: []string{}, Interfaces: map[string]string{}, Reads: cluster.NewestFormat}
	inEffect := st.InEffect()
	for _, name := range st.ServiceNames() {
		all.Services = append(all.Services, inEffect[name])
	}
	for _, d := range s.File().Services {
		all.InFile = append(all.InFile, d.Name)
		if d.LocalCheck {
			all.LocalChecks = append(all.LocalChecks, d.Name)
		}
	}
	for _, name := range st.ServiceNames() {
		if len(s.File().Own[name].Checks) > 0 {
			all.OwnChecks = append(all.OwnChecks, name)
		}
	}
	if s.Witness {
		return all, nil
	}
	for _, a := range s.Handoff.Addresses(st) {
		for _, v := range a.Services {
			if st.Services[v.Name].Allows(s.Node) {
				all.Interfaces[v.Name] = v.Interface
			}
		}
	}
	return all, nil
}

// planRequest is the change of one service, or else a set of services.
type planRequest struct {
	cluster.ServiceChange
	Set *api.ServiceSet `json:"set"`
}

// planChange says what a command's change of services would do.
func (s *Server) planChange(ctx context.Context, r planRequest) (api.ApplyPlan, error) {
	if r.Set != nil {
		if s.Witness {
			return api.ApplyPlan{}, protocol.ErrWitnessApplies
		}
		return s.planned(ctx, r.Set.Migrates, func(st *cluster.State) (api.ApplyPlan, error) {
			wanted, kept := services.KeepingUnicast(r.Set.Services, s.MACWatch.Fallbacks.Addresses(st))
			set := *r.Set
			set.Services = wanted
			p, err := services.PlanSet(st, set, s.Kernel)
			p.Unicast = kept
			return p, err
		})
	}
	c := r.ServiceChange
	var kernel services.Kernel
	if !s.Witness && c.Definition != nil && c.Definition.Allows(s.Node) {
		kernel = s.Kernel
	}
	p, err := s.planned(ctx, false, func(st *cluster.State) (api.ApplyPlan, error) {
		return services.PlanChange(st, c, kernel)
	})
	if errors.Is(err, cluster.ErrCommand) {
		err = &api.RemoteError{Message: err.Error(), Misuse: true}
	}
	return p, err
}

// planned makes a plan as soon as the state is up to date, and has the nodes try it.
func (s *Server) planned(ctx context.Context, migrates bool, plan func(*cluster.State) (api.ApplyPlan, error)) (api.ApplyPlan, error) {
	waiting, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	s.catchUp(waiting)
	s.awaitVersions(waiting)
	p, err := plan(s.Store.State())
	if p.Refused != "" {
		s.awaitStarts(waiting, func(st *cluster.State) bool {
			later, _ := plan(st) // an error ends the wait, and comes again below
			return later.Refused == ""
		})
		p, err = plan(s.Store.State())
	}
	if err != nil {
		return p, err
	}
	return s.tried(ctx, p, migrates)
}

// awaitApplied waits until this node's own state has a change, so that the operator's next command
// sees it. A node whose disk is slow answers all the same.
func (s *Server) awaitApplied(ctx context.Context, r cluster.ChangeServices) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	protocol.Await(ctx, s.Timing.Gather, func() bool { return services.Applied(s.Store.State(), r) })
}
