package config

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"

	"earshot/coordinator/readiness"
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cluster"
)

// stored is the definition that the cluster gets of a service: with its health checks, if they fit every node.
func (l *loader) stored(s service) cluster.Definition {
	d := s.Definition
	if l.whyLocal(s) != "" {
		d.LocalCheck = true
	} else {
		d.Checks, d.FallbackChecks = readiness.StoredChecks(s.check), readiness.StoredChecks(s.fallbackCheck)
	}
	if s.initial && d.LocalCheck {
		l.advise("delete the line `initial: true`, copy the service into each node's config file, and run `earshot reload` there", serviceKey(d.Name, "check"), "the cluster cannot store it: %s", l.whyLocal(s))
	}
	d.Managed = s.initial
	return d
}

// whyLocal says why the cluster cannot store the health checks of a service, or is empty.
func (l *loader) whyLocal(s service) string {
	if len(s.check) > cluster.MaxChecks || len(s.fallbackCheck) > cluster.MaxChecks {
		return fmt.Sprintf("there are more than %d checks", cluster.MaxChecks)
	}
	for _, c := range slices.Concat(s.check, s.fallbackCheck) {
		if why := c.WhyLocal(); why != "" {
			return "it " + why
		}
		if l.isThisMachine(c.Server(), s.Address.Addr()) {
			return fmt.Sprintf("all nodes would test %s; write %s for each node's own address", c.Server(), health.ThisNode)
		}
	}
	return ""
}

// isThisMachine reports whether a host in a check is this machine on every node that runs the check.
func (l *loader) isThisMachine(host string, vip netip.Addr) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip != vip && !ip.IsLoopback() && l.networks().has(ip.WithZone(""))
	}
	own, _ := os.Hostname()
	first := func(name string) string { return strings.ToLower(strings.Split(name, ".")[0]) }
	return !l.elsewhere && host != "" && first(host) != "localhost" && first(host) == first(own)
}

// ByHand returns the config without its initial services, and those apart. The agent goes by the cluster's
// definitions of these.
func (c Config) ByHand() (_ Config, initial []cluster.Definition) {
	all, checks, fallbacks := c.Services, c.Checks, c.FallbackChecks
	c.Services, c.Checks, c.FallbackChecks = nil, map[string][]health.Spec{}, map[string][]health.Spec{}
	for _, d := range all {
		if c.Initial[d.Name] {
			initial = append(initial, d)
			continue
		}
		c.Services, c.Checks[d.Name], c.FallbackChecks[d.Name] = append(c.Services, d), checks[d.Name], fallbacks[d.Name]
	}
	return c, initial
}
