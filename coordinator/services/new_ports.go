package services

import (
	"fmt"
	"slices"
	"strings"

	"earshot/coordinator/api"
	"earshot/coordinator/readiness/health"
	"earshot/coordinator/services/servicetext"
	"earshot/hashmode"
	"earshot/internal/text/words"
	"earshot/raftstore/cluster"
)

// A source is where a change comes from. A missing check is added in the same place.
type source int

const (
	fromCommand source = iota
	fromFile
)

// withPortNotes has a plan name the new ports that have no health check.
func withPortNotes(p api.ApplyPlan, from source) api.ApplyPlan {
	for i, c := range p.Effects {
		ports := uncheckedPorts(c)
		if len(ports) > 0 {
			note := fmt.Sprintf("no health check is added for %s; %s", words.Some(ports, 8), checkAdvice(*c.Definition, ports, from))
			p.Services[i].Notes = append(p.Services[i].Notes, note)
		}
	}
	return p
}

// uncheckedPorts are the ports that a change adds to a service, and that no stored check tests.
func uncheckedPorts(c cluster.ServiceChange) []string {
	d, was := c.Definition, c.Was
	if d == nil || was == nil || len(was.Ports) == 0 || slices.Equal(was.Ports, d.Ports) {
		return nil
	}
	// A service that follows another is checked by that service's checks. And a check could keep a hook from ever
	// starting its server.
	needsNone := !d.Checked() && (d.Follows != "" || d.RoleBy == cluster.RoleByHook)
	if needsNone {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(d.Ports), func(port string) bool {
		return slices.Contains(was.Ports, port) || isTested(port, d.Checks)
	})
}

// isTested reports whether a check tests a port, or one of a range.
func isTested(port string, checks []cluster.Check) bool {
	ports, _ := hashmode.ParsePorts(port)
	return slices.ContainsFunc(checks, func(c cluster.Check) bool {
		check := health.Spec{Kind: health.Kind(c.Kind), Target: c.Target, Address: c.Address, Transport: c.Transport}
		tested, known := hashmode.ParsePorts(check.Port())
		return known && tested.Meets(ports)
	})
}

// checkAdvice says how the ports get a check. A socket check suits any server.
func checkAdvice(d cluster.Definition, ports []string, from source) string {
	var added []cluster.Check
	for _, port := range ports {
		first, _, _ := strings.Cut(port, "-")
		if strings.HasPrefix(first, "tcp/") || strings.HasPrefix(first, "udp/") {
			added = append(added, cluster.Check{Kind: "socket", Target: first})
		}
	}
	switch {
	case len(added) == 0:
		return "that takes an `exec` or `process` check in each node's config file"
	case d.LocalCheck || len(d.Checks)+len(added) > cluster.MaxChecks:
		return fmt.Sprintf("unless each node's config file has one, add `%s` to the service's checks there, and run `earshot reload`", checkList(added))
	case from == fromFile:
		return fmt.Sprintf("to add one, add `%s` to the service's checks in the file, and apply it again", checkList(added))
	}
	return fmt.Sprintf("to add one, run `earshot service set %s %s`", d.Name, servicetext.AddChecks(added))
}

func checkList(checks []cluster.Check) string {
	return servicetext.Values(cluster.Definition{Checks: checks})["check"]
}
