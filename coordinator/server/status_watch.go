package server

import (
	"context"
	"slices"
	"sync"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/leader"
	"earshot/coordinator/protocol"
	"earshot/coordinator/status"
)

const (
	// PathSummary asks the leader for its status without the services' shares. No node counts flows for it.
	PathSummary = "/v1/summary"
	// summaryPace is the shortest time between two summaries, and summaryIdle the time without a change
	// of the state: the nodes' problems are not in it.
	summaryPace = time.Second
	summaryIdle = 5 * time.Second
)

// WatchStatus calls show with the status, soon after each change and every few seconds, until ctx ends.
func (s *Server) WatchStatus(ctx context.Context, show func(api.Status)) {
	changed, cancel := s.Store.Changed()
	defer cancel()
	reporter := s.reporterFor(true)
	reporter.Client = leader.NewClient(s.Leader, summaryPeers{s.Peers})
	for settling := true; ; {
		now := reporter.Status(ctx)
		if ctx.Err() != nil {
			return
		}
		show(now)
		idle := summaryIdle
		if settling { // leases follow a change of the state
			idle = 0
		}
		if !protocol.Pause(ctx, summaryPace) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
			settling = true
		case <-time.After(idle - summaryPace):
			settling = false
		}
	}
}

// summaryPeers asks for the summary in place of the status.
type summaryPeers struct {
	protocol.Peers
}

func (p summaryPeers) Call(ctx context.Context, address, _ string, request, answer any) error {
	return p.Peers.Call(ctx, address, PathSummary, request, answer)
}

// Summary returns the handler of PathSummary. All nodes ask after a change, and get the same answer.
func (s *Server) Summary() func(context.Context, struct{}) (api.Status, error) {
	var mu sync.Mutex
	var last api.Status
	var made time.Time
	return func(ctx context.Context, _ struct{}) (api.Status, error) {
		mu.Lock()
		defer mu.Unlock()
		if !s.Store.Leadership().Self {
			return api.Status{}, protocol.ErrNotLeader
		}
		if time.Since(made) > summaryPace/2 {
			last = s.reporterFor(true).LeaderStatus(context.WithoutCancel(ctx))
			last.Services = outlines(last.Services)
			made = time.Now()
		}
		return last, nil
	}
}

// outlines are the services as far as the first line of the status needs them: a change of roles, one share of each
// node that serves, and all shares of a service that some node cannot serve.
func outlines(services []api.ServiceStatus) (all []api.ServiceStatus) {
	serves := map[string]bool{}
	for _, v := range services {
		outline := api.ServiceStatus{Name: v.Name, Verdict: v.Verdict}
		hasUnfit := slices.ContainsFunc(v.Nodes, func(n api.ShareStatus) bool { return n.Unfit != "" })
		for _, n := range v.Nodes {
			changesRole := n.Role == api.RoleStopping || n.Role == api.RoleStarting
			showsWhoServes := n.Own != "" && (hasUnfit || !serves[n.Name])
			if changesRole || showsWhoServes {
				outline.Nodes = append(outline.Nodes, api.ShareStatus{Name: n.Name, Role: n.Role, Own: n.Own})
				serves[n.Name] = serves[n.Name] || n.Own != ""
			}
		}
		all = append(all, outline)
	}
	return all
}

func (s *Server) reporterFor(noFlows bool) status.Reporter {
	return status.Reporter{Config: s.Reporter.Config, NoFlows: noFlows}
}
