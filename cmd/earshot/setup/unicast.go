package setup

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"earshot/coordinator/api"
	"earshot/coordinator/netcheck"
	wait "earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

const unicastLine = "mac_mode: " + cluster.MACModeUnicast + "    # this network does not carry the cluster MAC"

// tryUnicast makes a new service unicast if the gateway answers this machine, but not the virtual
// IP. The gateway may just filter pings, so the mode stays only if it helps, or if ARP fails as well.
func (m Machine) tryUnicast(ctx context.Context, agent *api.Client, d draft, e api.Examination) (unicast bool) {
	if d.at.own.IsValid() { // otherwise sayRoutes has the same command
		m.warnOfDetours(e)
	}
	if !slices.Contains(netcheck.NeedUnicast(e.Reports), d.name) {
		return false
	}
	refused := refusesClusterMAC(e, d.address.Addr())
	if err := setMACMode(ctx, agent, d.name, cluster.MACModeUnicast); err != nil {
		m.warn(fmt.Sprintf("the gateway does not reach %s at the cluster MAC, and the mode cannot be changed: %v", d.address.Addr(), err),
			netcheck.UnicastCommand(d.name)+"; or "+cmp.Or(netcheck.OneActiveFor(d.name, e.Reports), "take active=one"))
		return false
	}
	for range 2 { // the gateway may get the announcement after the first pings
		if e, err := agent.ExamineAddress(ctx, d.address.Addr()); err == nil && !netcheck.GatewayFails(e.Reports) {
			m.sayUnicast(d)
			return true
		}
	}
	m.warn(fmt.Sprintf("the gateway answers this machine, but not %s", d.address.Addr()),
		"if clients behind it are not served, "+netcheck.AllowAddress(d.address.Addr())+", and run `earshot check`")
	if refused { // the cluster MAC would fail after that cure, too
		m.sayUnicast(d)
		return true
	}
	if err := setMACMode(ctx, agent, d.name, "multicast"); err != nil {
		m.say("warning", "%s keeps mac_mode: unicast: %v", d.name, err)
	}
	return false
}

func (m Machine) sayUnicast(d draft) {
	m.say("network", "does not carry the cluster MAC, so %s has mac_mode: unicast", d.name)
	m.adviseProxmox([]cluster.Definition{{Interface: d.at.iface, MACMode: cluster.MACModeUnicast}})
}

func refusesClusterMAC(e api.Examination, vip netip.Addr) bool {
	return slices.ContainsFunc(e.Reports, func(r netcheck.Report) bool {
		return slices.ContainsFunc(r.Heard, func(h spec.TestResult) bool { return h.Address == vip && h.GatewayRefuses })
	})
}

// setMACMode changes the mode of a service, and waits until it is in effect.
func setMACMode(ctx context.Context, agent *api.Client, service, mode string) error {
	have, err := agent.Services(ctx)
	i := slices.IndexFunc(have.Services, func(d cluster.Definition) bool { return d.Name == service })
	if err != nil || i < 0 {
		return cmp.Or(err, cluster.ErrUnknownService)
	}
	is := have.Services[i]
	is.MACMode = mode
	plan, err := agent.PlanChange(ctx, cluster.ServiceChange{Service: service, Was: &have.Services[i], Definition: &is})
	if err := cmp.Or(err, plan.Refusal(false)); err != nil {
		return err
	}
	if err := agent.Apply(ctx, plan.Changes); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, settleLimit)
	defer cancel()
	wait.Await(ctx, pollPause, func() bool { // a node that is not ready has no entry yet
		s, _ := agent.StatusWithoutFlows(ctx)
		return slices.ContainsFunc(s.Services, func(v api.ServiceStatus) bool {
			return v.Name == service && (v.Entry != "") == (mode == cluster.MACModeUnicast)
		})
	})
	return nil
}

// warnOfDetours says if this machine's replies leave by another interface.
func (m Machine) warnOfDetours(e api.Examination) {
	for _, f := range netcheck.Detours(e.Reports) {
		if f.Node == e.Node {
			m.warn(f.What, "if clients come through the router ROUTER: "+f.Mend)
		}
	}
}
