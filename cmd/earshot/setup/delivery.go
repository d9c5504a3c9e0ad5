package setup

import (
	"context"
	"fmt"
	"slices"

	"earshot/coordinator/api"
	"earshot/coordinator/netcheck"
	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// examine has no reports if the test cannot run. `earshot check` tells why.
func examine(ctx context.Context, agent *api.Client) api.Examination {
	e, _ := agent.Examine(ctx)
	return e
}

// examine tests only the new address.
func (d draft) examine(ctx context.Context, agent *api.Client) api.Examination {
	e, _ := agent.ExamineAddress(ctx, d.address.Addr())
	return e
}

// testDelivery has a new node exchange test frames and handshakes with the others. The cluster may serve clients, so
// the agent decides about a change of the mode, as it does at any time.
func (m Machine) testDelivery(ctx context.Context, services []cluster.Definition) {
	e := examine(ctx, m.agent())
	if len(netcheck.MACFaults(e.Reports)) > 0 && m.agent().FallBack(ctx) == nil {
		e = examine(ctx, m.agent())
	}
	m.sayFallbacks(ctx)
	m.warnOfDetours(e)
	m.warnOfIgnored(e)
	m.warnOfHostKeys(e)
	for _, f := range slices.Concat(clusterMACFaults(e), deliveryFaults(e)) {
		m.warn(f.What, f.Mend)
	}
	m.adviseProxmox(services)
}

func (m Machine) sayFallbacks(ctx context.Context) {
	s, _ := m.agent().StatusWithoutFlows(ctx) // `earshot status` says it, too
	for _, w := range s.Details {
		if w.Is(warning.UnicastFallback) {
			m.warn(w.Text, "to stay with unicast, clear this warning with `sudo earshot status --seen`")
		}
	}
}

// confirmFaults tests again if the first test has found a fault. A node may not have had the service then, and its mode
// and checks may have changed since.
func (s NewService) confirmFaults(ctx context.Context, agent *api.Client, first api.Examination) {
	own := func(f netcheck.Finding) bool { return f.Service == s.Definition.Name }
	if !slices.ContainsFunc(slices.Concat(clusterMACFaults(first), deliveryFaults(first)), own) {
		return
	}
	e := s.draft.examine(ctx, agent)
	faults := deliveryFaults(e)
	if !s.untested { // otherwise unicast has been tried
		faults = slices.Concat(clusterMACFaults(e), faults)
	}
	for _, f := range faults {
		if own(f) {
			s.m.warn(f.What, f.Mend)
		}
	}
}

func clusterMACFaults(e api.Examination) (all []netcheck.Finding) {
	for _, service := range netcheck.NeedUnicast(e.Reports) {
		all = append(all, netcheck.Finding{
			Service: service, Mend: "sudo " + netcheck.UnicastCommand(service),
			What: "the network does not carry the cluster MAC of " + service + ", so clients are not served; `earshot check` has the details",
		})
	}
	return all
}

// deliveryFaults are those that unicast does not cure.
func deliveryFaults(e api.Examination) (all []netcheck.Finding) {
	for _, f := range netcheck.Handshakes(e.Reports) {
		if f.Severity != spec.Fail {
			continue
		}
		f.What = fmt.Sprintf("service %s on %s: %s", f.Service, f.Node, f.What)
		if f.Note != "" {
			f.Mend = f.Note + "; otherwise " + f.Mend
		}
		all = append(all, f)
	}
	for _, f := range netcheck.NeedOneActive(e.Reports) {
		f.What = fmt.Sprintf("service %s: %s; `earshot check` has the details", f.Service, f.What)
		all = append(all, f)
	}
	return all
}
