package main

import (
	"context"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/netcheck"
	"earshot/coordinator/protocol"
	"earshot/coordinator/status"
	"earshot/nft/spec"
)

// failoverLeases is how long a failover may take, in leases.
const failoverLeases = 4

// settledStatus asks again for a moment while clients are not served: a failover that is under way is no failed check.
func settledStatus(ctx context.Context, agent *api.Client) (api.Status, error) {
	for tries := 0; ; tries++ {
		s, err := agent.Status(ctx)
		if err != nil {
			return s, err
		}
		s = status.Complete(s)
		fails := slices.ContainsFunc(s.Services, func(v api.ServiceStatus) bool { return v.Verdict.Fails() })
		lease := min(time.Duration(s.Cluster.LeaseMS)*time.Millisecond, time.Second)
		if !fails || !s.Cluster.Quorum || tries == failoverLeases || !protocol.Pause(ctx, lease) {
			return s, nil
		}
	}
}

// servedFindings name the services whose clients are not served. A fault that only may affect clients is
// among the findings of its node.
func servedFindings(s api.Status) []netcheck.Finding {
	var all []netcheck.Finding
	for _, v := range s.Services {
		if !v.Verdict.Fails() {
			continue
		}
		what := "some clients are not served"
		if v.Verdict.Served == api.ServedNone {
			what = "no clients are served"
		}
		f := netcheck.Finding{Severity: spec.Fail, Service: v.Name, What: what, Mend: "`earshot status` says why", Note: v.Verdict.Why}
		if i := slices.IndexFunc(s.Details, func(w api.Warning) bool { return w.Text == v.Verdict.Why }); i >= 0 {
			f.Mend = s.Details[i].Remedy
		}
		all = append(all, f)
	}
	return all
}
