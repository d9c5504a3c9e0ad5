package setup

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/host/boot"
	"earshot/coordinator/readiness"
	"earshot/coordinator/readiness/health"
	"earshot/internal/text/words"
	"earshot/raftstore/cluster"
)

// This file has what follows the commit of a migration.

// conclude writes the config for good, and says what the operator should know.
func (c changeover) conclude(ctx context.Context) {
	cfg, err := c.writeLastConfig(ctx)
	if err != nil {
		c.say("warning", "cannot update %s: %v", c.Config, err)
	}
	c.report("systemd", boot.Check(ctx, cfg))
	c.adviseProxmox(cfg.Services)
	s, _ := c.agent().StatusWithoutFlows(ctx) // it only names the nodes
	var nodes []string
	for _, n := range s.Nodes {
		nodes = append(nodes, n.Name)
	}
	fmt.Fprintf(c.Out, "\nEarshot serves %s on %s. Try it from a client behind your router.\n", listed(c.addresses()), words.Names(nodes))
	fmt.Fprintf(c.Out, "To go back to keepalived, run on each node, the master first:\n  %s\n", rollbackCommand(c.from.File))
}

// writeLastConfig returns the config with all services, as the cluster has them.
func (c changeover) writeLastConfig(ctx context.Context) (config.Config, error) {
	have, err := c.agent().Services(ctx)
	if err != nil {
		return c.cfg, err
	}
	whole := c.cfg
	whole.Services = slices.Clone(whole.Services)
	for i, d := range whole.Services {
		if stored, found := named(have.Services, d.Name); found && d.Follows == "" {
			whole.Services[i].Nodes, whole.Services[i].MACMode = stored.Nodes, stored.MACMode
		}
		if whole.Services[i].MACMode != d.MACMode {
			c.sayUnicast(draft{name: d.Name, at: place{iface: d.Interface}})
		}
	}
	return whole, c.configure(ctx, c.withoutStored(whole, have.Services))
}

func named(services []cluster.Definition, name string) (_ cluster.Definition, found bool) {
	i := slices.IndexFunc(services, func(d cluster.Definition) bool { return d.Name == name })
	if i < 0 {
		return cluster.Definition{}, false
	}
	return services[i], true
}

// withoutStored leaves the services to the cluster, so that `earshot service set` needs no edit of a file. As with init,
// an entry stays if it has to name the interface. Services may follow each other, so it leaves either all or none.
func (mig migration) withoutStored(cfg config.Config, have []cluster.Definition) config.Config {
	for _, d := range cfg.Services {
		stored, _ := named(have, d.Name)
		isOwn := func(c cluster.Check) bool { return !slices.Contains(stored.Checks, c) }
		hasOwnChecks := slices.ContainsFunc(readiness.StoredChecks(cfg.Checks[d.Name]), isOwn)
		hasLocalCheck := slices.ContainsFunc(cfg.Checks[d.Name], func(c health.Spec) bool { return c.WhyLocal() != "" })
		if mig.edited != nil || !stored.Managed || hasOwnChecks || hasLocalCheck {
			return cfg
		}
	}
	all, _ := links() // without them, each entry stays
	namesInterface := func(d cluster.Definition) bool {
		return !slices.ContainsFunc(mig.ownNetworks(all, d.Interface), func(p netip.Prefix) bool { return p.Contains(d.Address.Addr()) })
	}
	if !slices.ContainsFunc(cfg.Services, namesInterface) {
		cfg.Services = nil
	}
	cfg.Initial = map[string]bool{}
	for _, d := range cfg.Services {
		cfg.Initial[d.Name] = true
	}
	return cfg
}
