package setup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"reflect"
	"slices"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cluster"
)

// This file makes the config of a node that replaces a keepalived.

// planFirst plans for the master, whose config gives the services their keys.
func (mig *migration) planFirst(ctx context.Context) error {
	all, err := links()
	if err != nil {
		return err
	}
	own, err := mig.ownAddress(all)
	if err != nil {
		return err
	}
	mig.node = file{by: "init", node: mig.Node, listen: listenOn(all, own), peers: []string{own.String()}, keyFile: mig.keyFile()}
	for _, d := range mig.old.Config.Services {
		if isLocal(d.Address.Addr()) {
			continue
		}
		if mac, err := mig.Kernel.WhoHas(d.Interface, d.Address.Addr()); err == nil && mac == nil {
			return hint.Add(fmt.Errorf("no machine has %s", d.Address.Addr()), "repair keepalived first, or remove the address from its config")
		}
	}
	f, servers := mig.node, findListening(mig.addresses())
	if mig.edited == nil {
		for _, d := range mig.old.Config.Services {
			choices := servers.chooseChecks(ctx, d.Address)
			mig.choices = append(mig.choices, choices...)
			if isShared(d) && findTargets(ctx, d.Address, nil).login() != "" { // keepalived gave these frames to one machine
				d.MACMode = cluster.MACModeUnicast
			}
			entry, todo := servers.complete(d, mig.old.Config.Checks[d.Name], checksOf(choices), own)
			f.services, mig.todo = append(f.services, entry), append(mig.todo, todo...)
		}
		mig.cfg, err = config.Parse(mig.Config, f.text())
	}
	mig.unchecked = servers.others(mig.cfg.Services)
	return err
}

// ownAddress is where the master listens for the other nodes: beside a virtual IP, or else where VRRP does.
func (mig migration) ownAddress(all []link) (netip.Addr, error) {
	if mig.edited != nil {
		listen, err := mig.cfg.ResolveListen()
		return cluster.Node{Listen: listen}.Address(), err
	}
	var found []netip.Addr
	for _, d := range mig.old.Config.Services {
		for _, p := range mig.ownNetworks(all, d.Interface) {
			found = append(found, p.Addr())
		}
	}
	found = append(found, slices.DeleteFunc(slices.Clone(mig.old.Machines), func(ip netip.Addr) bool { return !isLocal(ip) })...)
	if len(found) == 0 {
		return netip.Addr{}, hint.Add(errors.New("this machine has no address of its own beside the virtual IPs"), "give each machine one")
	}
	return found[max(slices.IndexFunc(found, netip.Addr.Is4), 0)], nil
}

// ownNetworks are the addresses of an interface, without keepalived's.
func (mig migration) ownNetworks(all []link, iface string) (own []netip.Prefix) {
	for _, l := range all {
		if l.name == iface {
			own = slices.Concat(l.networks, l.lone)
		}
	}
	return slices.DeleteFunc(own, func(p netip.Prefix) bool { return slices.Contains(mig.addresses(), p.Addr()) })
}

// planBackup takes the services from the master, and their interfaces and scripts from this machine's own files.
func (mig *migration) planBackup(w Welcome, local net.Addr) error {
	all, err := links()
	if err != nil {
		return err
	}
	own := lasting(all, netip.MustParseAddrPort(local.String()).Addr().Unmap())
	if slices.Contains(mig.addresses(), own) {
		own, err = mig.ownAddress(all)
		if err != nil {
			return err
		}
	}
	mig.node, err = mig.fileFor(w, listenOn(all, own))
	if err != nil {
		return err
	}
	offered, err := mig.offered(w)
	if err != nil {
		return err
	}
	if theirs := addressesOf(offered); !slices.Equal(theirs, mig.addresses()) {
		return hint.Add(fmt.Errorf("keepalived has %s here, but %s on %s", listed(mig.addresses()), listed(theirs), w.Node),
			"give all machines the same virtual IPs, reload keepalived, and begin again")
	}
	if !slices.ContainsFunc(offered.Services, isShared) {
		if err := mig.importOld(true); err != nil {
			return err
		}
	}
	mine := mig.old.Config
	if mig.edited != nil {
		mine = mig.cfg
	}
	mig.cfg = adopted(offered, mine)
	return nil
}

// isShared reports that all nodes serve a service.
func isShared(d cluster.Definition) bool { return !d.OneActive() }

// offered reads the master's services. It leaves out each check that the cluster would not store, so that no other
// machine names a program or a file here.
func (mig migration) offered(w Welcome) (config.Config, error) {
	f := mig.node
	for _, s := range w.Services {
		if err := s.checkLines(); err != nil {
			return config.Config{}, err
		}
		f.services = append(f.services, service{name: s.Name, iface: mig.old.Config.Services[0].Interface, lines: s.Lines})
	}
	cfg, err := config.Parse(mig.Config, f.text())
	for _, checks := range []map[string][]health.Spec{cfg.Checks, cfg.FallbackChecks} {
		for name := range checks {
			checks[name] = slices.DeleteFunc(checks[name], func(c health.Spec) bool {
				return c.WhyLocal() != "" || testedHost([]health.Spec{c}, []string{w.Node, w.host()}) != ""
			})
		}
	}
	return cfg, err
}

// adopted has the offered services, each with the interface and the checks of the own service at its address.
func adopted(offered, own config.Config) config.Config {
	for i, d := range offered.Services {
		atAddress := slices.DeleteFunc(slices.Clone(own.Services), func(o cluster.Definition) bool { return o.Address.Addr() != d.Address.Addr() })
		match := atAddress[max(slices.IndexFunc(atAddress, func(o cluster.Definition) bool { return o.Name == d.Name }), 0)]
		offered.Services[i].Interface, offered.Services[i].Nodes = match.Interface, nil
		offered.Checks[d.Name] = joinChecks(own.Checks[match.Name], offered.Checks[d.Name])
		offered.FallbackChecks[d.Name] = joinChecks(own.FallbackChecks[match.Name], offered.FallbackChecks[d.Name])
		offered.Prefer[d.Name] = own.Prefer[match.Name]
	}
	return offered
}

func joinChecks(own, offered []health.Spec) []health.Spec {
	all := slices.Clone(own)
	for _, c := range offered {
		if !slices.ContainsFunc(own, func(o health.Spec) bool { return reflect.DeepEqual(o, c) }) {
			all = append(all, c)
		}
	}
	return all
}

// text is the config file with the services of cfg. It keeps the keys that the operator has added.
func (mig migration) text(cfg config.Config) []byte {
	f := mig.node
	for _, d := range cfg.Services {
		lines := config.Lines(d, cfg.Checks[d.Name], cfg.FallbackChecks[d.Name])
		if cfg.Initial[d.Name] {
			lines = slices.Insert(lines, 0, initialLine)
		}
		if cfg.Prefer[d.Name] != "" {
			lines = append(lines, "prefer: "+scalar(cfg.Prefer[d.Name]))
		}
		f.services = append(f.services, service{name: d.Name, iface: d.Interface, lines: lines})
	}
	merged, _, _ := mergeConfig(mig.edited, f.text(), nil)
	return merged
}
