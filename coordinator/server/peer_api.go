package server

import (
	"context"
	"errors"
	"net/http"

	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness/clustermac"
	"earshot/coordinator/readiness/segment"
	"earshot/raftstore/cluster"
)

const pathEndHoldDowns = "/v1/end-hold-downs"

// pathWaiveStop is for `earshot move --force`.
const pathWaiveStop = "/v1/waive-stop"

// PeerAPI answers other nodes' agents. They have proved that they know the cluster key.
func (s *Server) PeerAPI() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST "+protocol.PathRenew, api.Serve(s.Leader.Grant))
	mux.Handle("POST "+protocol.PathProbe, api.Serve(func(_ context.Context, p protocol.Probe) (protocol.ProbeAnswer, error) {
		return s.Voter.Answer(p)
	}))
	mux.Handle("POST "+protocol.PathDisk, api.Serve(func(ctx context.Context, _ struct{}) (struct{}, error) {
		return struct{}{}, s.Store.TestDisk(ctx)
	}))
	mux.Handle("POST "+protocol.PathApplied, api.Serve(func(_ context.Context, news protocol.AppliedNews) (struct{}, error) {
		s.Progress.Learn(protocol.ProgressOfAll{news.Node: news.Progress})
		return struct{}{}, nil
	}))
	mux.Handle("POST "+protocol.PathFlowOwner, api.Serve(func(_ context.Context, r protocol.FlowOwnerRequest) (protocol.FlowOwnerAnswer, error) {
		mine, err := s.Handoff.HasFlows(r.Flows)
		return protocol.FlowOwnerAnswer{Mine: mine, Uncut: s.Handoff.Uncut()}, err
	}))
	mux.Handle("POST "+protocol.PathFlowList, api.Serve(s.Handoff.TakeFlowList))
	mux.Handle("POST "+protocol.PathAskAgain, api.Serve(s.Handoff.AskAgain))
	mux.Handle("POST "+protocol.PathResets, api.Serve(s.Handoff.Resets))
	mux.Handle("POST "+protocol.PathProposeV1, api.ServeChange(s.tooOldToLead, s.propose))
	mux.Handle("POST "+protocol.PathPropose, api.ServeChange(s.tooOldToLead, s.propose))
	mux.Handle("POST "+protocol.PathProposeFenced, api.ServeChange(s.tooOldToLead, s.proposeFenced))
	mux.Handle("POST "+protocol.PathEndDrains, api.ServeChange(s.tooOldToLead, s.Leader.EndDrains))
	mux.Handle("POST "+protocol.PathForget, api.ServeChange(s.tooOldToLead, func(ctx context.Context, r protocol.ForgetRequest) (struct{}, error) {
		return struct{}{}, s.Leader.Forget(ctx, r.Node)
	}))
	mux.Handle("POST "+protocol.PathStatus, api.Serve(func(ctx context.Context, r protocol.StatusRequest) (api.Status, error) {
		if !s.Store.Leadership().Self {
			return api.Status{}, protocol.ErrNotLeader
		}
		return s.reporterFor(r.NoFlows).LeaderStatus(ctx), nil
	}))
	mux.Handle("POST "+PathSummary, api.Serve(s.Summary()))
	mux.Handle("POST "+protocol.PathFlows, api.Serve(func(context.Context, struct{}) (protocol.FlowsAnswer, error) {
		return s.Reporter.Node.Flows()
	}))
	mux.Handle("POST "+protocol.PathTraffic, api.Serve(s.Traffic.Exchange))
	mux.Handle("POST "+protocol.PathLoad, api.Serve(func(context.Context, struct{}) (protocol.LoadAnswer, error) {
		return s.Load()
	}))
	mux.Handle("POST "+protocol.PathExchange, api.Serve(s.TakePart))
	mux.Handle("POST "+PathCanRelay, api.Serve(s.CanRelay))
	mux.Handle("POST "+pathEndHoldDowns, api.Serve(func(context.Context, struct{}) (struct{}, error) {
		s.Ready.EndHoldDowns()
		return struct{}{}, nil
	}))
	mux.Handle("POST "+pathWaiveStop, api.Serve(func(_ context.Context, service string) (struct{}, error) {
		s.Handoff.WaiveStop(service)
		return struct{}{}, nil
	}))
	mux.Handle("POST "+protocol.PathServerStopped, api.Serve(s.Handoff.ServerStopped))
	mux.Handle("POST "+pathClearLosses, api.Serve(s.clearLosses))
	mux.Handle("POST "+clustermac.Path, api.Serve(s.MACWatch.Fallbacks.Learn))
	mux.Handle("POST "+pathDoubts, api.Serve(s.doubts))
	mux.Handle("POST "+pathTry, api.Serve(s.try))
	mux.Handle("POST "+pathSenders, api.Serve(s.senders))
	mux.Handle("POST "+segment.ViaPath, api.Serve(segment.Via(s.Store.State, s.Peers)))
	s.DetectorRoutes(mux)
	if s.Survivor == nil {
		return mux
	}
	mux.Handle("POST "+protocol.PathBeacon, api.Serve(s.Survivor.Answer))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Reading the status must not change who serves. A peer that has TCP also asks for leases.
		if r.URL.Path != protocol.PathStatus {
			s.Survivor.Hear()
		}
		mux.ServeHTTP(w, r)
	})
}

// tooOldToLead refuses a request of a newer node, unless another node leads by now.
func (s *Server) tooOldToLead(unknown error) error {
	if !s.Store.Leadership().Self {
		return protocol.ErrNotLeader
	}
	return s.tooOld(unknown)
}

// propose commits another node's command.
func (s *Server) propose(ctx context.Context, c cluster.Command) (struct{}, error) {
	if err := s.readable(c); err != nil {
		return struct{}{}, err
	}
	return s.Leader.Propose(ctx, c)
}

// proposeFenced commits a command of another node's operator.
func (s *Server) proposeFenced(ctx context.Context, c protocol.FencedCommand) (protocol.FencedAnswer, error) {
	if err := s.readable(c.Command); err != nil {
		return protocol.FencedAnswer{}, err
	}
	return s.Leader.ProposeFenced(ctx, c)
}

func (s *Server) readable(c cluster.Command) error {
	if c.Version > cluster.NewestFormat {
		return s.tooOldToLead(errors.New("the change needs a later release"))
	}
	return nil
}
