package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/netcheck"
	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/hashmode"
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
		fails := slices.ContainsFunc(s.Services, func(v api.ServiceStatus) bool { return v.Verdict.Fails() })
		lease := min(time.Duration(s.Cluster.LeaseMS)*time.Millisecond, time.Second)
		if !fails || !s.Cluster.Quorum || tries == failoverLeases || !protocol.Pause(ctx, lease) {
			return s, nil
		}
	}
}

// servedFindings name the services whose clients are not served. A fault that only may affect clients is
// among the findings of its node, and each of macFaults has its finding.
func servedFindings(s api.Status, macFaults []netcheck.MACFault) []netcheck.Finding {
	var all []netcheck.Finding
	for _, v := range s.Services {
		if !v.Verdict.Fails() || slices.ContainsFunc(macFaults, func(f netcheck.MACFault) bool { return f.Address.String() == v.Address }) {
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

// apartFindings name services that hash by the client's address as another one of their virtual IP does, and still
// give a client another node.
func apartFindings(s api.Status) (all []netcheck.Finding) {
	type hash struct {
		address, mode string
		prefix        int
	}
	first := map[hash]api.ServiceStatus{}
	for _, v := range s.Services {
		like, known := first[hash{v.Address, v.Hash, v.Prefix}]
		if !known {
			first[hash{v.Address, v.Hash, v.Prefix}] = v
		}
		if !known || hashmode.Mode(v.Hash).SourcePort() || v.Seed == like.Seed && v.Buckets == like.Buckets {
			continue
		}
		mend := fmt.Sprintf("earshot service set %s seed=%d", v.Name, like.Seed)
		if v.Buckets != like.Buckets {
			mend += fmt.Sprint(" buckets=", like.Buckets)
		}
		all = append(all, netcheck.Finding{
			Severity: spec.Warn, Service: v.Name, What: fmt.Sprintf("a client may get another node than for %s, which has the same address", like.Name),
			Mend: mend, Note: "open connections stay on their nodes",
		})
	}
	return all
}

// trapFindings are warnings of the status that no test of the network or of this machine finds.
func trapFindings(s api.Status) (all []netcheck.Finding) {
	for _, w := range s.Details {
		if w.Is(warning.KeyFileStale) || w.Is(warning.UnknownNodes) || w.Is(warning.OutsideNodes) || endangersRole(s, w) {
			all = append(all, netcheck.Finding{Severity: spec.Warn, What: w.Text, Mend: w.Remedy})
		}
	}
	return all
}

// endangersRole reports whether a warning says that the failover of one active node may not work.
func endangersRole(s api.Status, w api.Warning) bool {
	v, _ := serviceIn(s, w.Service())
	return w.Is(warning.FailoverAtRisk) || w.Is(warning.SecondPrimary) || w.Is(warning.Barred) || w.Is(warning.CannotServe) && v.RoleBy != ""
}
