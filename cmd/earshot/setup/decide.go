package setup

import (
	"context"
	"net/netip"
	"slices"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/setup/stateful"
	"earshot/coordinator/services/cleartext"
	"earshot/raftstore/cluster"
)

// This file has the keys that init, service add and service set choose by the servers of a service. Each is a setting,
// as if the operator had typed it.

// A reason is a line of the report.
type reason struct{ topic, setting, why string }

// because is the draft with a further setting.
func (d draft) because(r reason) draft {
	d.reasons = append(slices.Clone(d.reasons), r)
	return d.with(r.setting)
}

// examined is a new service with its targets, and with the settings that do not depend on its checks.
func (d draft) examined(ctx context.Context) draft {
	d.targets = findTargets(ctx, d.address, d.ports)
	d = d.withOneWriter()
	if d.oneActive() {
		return d
	}
	// An address that is in use may have clients at any port, and so has FTP.
	mayClose := !d.sharesAddress && !d.sets("other_ports") && !slices.Contains(d.ports, "tcp/21")
	if t, found := d.targets.writerBeside(); found && mayClose {
		d = d.because(reason{"ports", "other_ports=" + cluster.OtherPortsClosed, t.spread() + ". Name each port that clients need"})
	}
	return d.withoutFlooding()
}

// withOneWriter takes one active node if the operator has said who decides it. With all nodes active, a check for the
// primary would let replicas take writes while no node passes it, and a former primary beside the new one.
func (d draft) withOneWriter() draft {
	by, checks := d.word("role_by"), d.typedChecks()
	asksForPrimary := d.targets.hasWriter() && !stateful.ForReaders(checks) && (by == cluster.RoleByDatabase || stateful.Selects(d.ports, checks))
	switch {
	case d.sets("active"), d.sets("follows"):
	case by == cluster.RoleByEarshot, by == cluster.RoleByHook, asksForPrimary && !d.sharesAddress:
		return d.with("active=" + cluster.ActiveOne)
	case asksForPrimary && !d.sets("fallback"):
		return d.because(reason{"role", "fallback=" + cluster.FallbackRefuse,
			"replicas get no clients while no node passes. To bar a former primary, too, give the database an address of its own"})
	}
	return d
}

// withoutFlooding takes unicast for logins in clear text.
func (d draft) withoutFlooding() draft {
	if protocol := d.targets.login(); protocol != "" && !d.sets("mac_mode") && !d.sets("mac") {
		return d.because(forLogins(protocol))
	}
	return d
}

func forLogins(protocol string) reason {
	return reason{"network", "mac_mode=" + cluster.MACModeUnicast, cleartext.Why(protocol)}
}

// withRole adds the keys of the role to a service that has all other settings. It refuses an undecided database.
func (m Machine) withRole(d draft, service cluster.Definition) (draft, cluster.Definition, error) {
	typed := len(d.settings)
	if d.targets.hasWriter() && service.FollowsPrimary() && !d.mayTellRole(service) && !d.sets("nodes") && m.Node != "" {
		d = d.because(reason{"role", "nodes=" + m.Node, "no check tells the primary from a replica, so only this node serves. Set nodes=all when one does"})
	}
	if err := m.refuseUndecided(d, service); err != nil {
		return d, service, err
	}
	by := d.roleBy(service)
	if by != "" && !d.sets("role_by") && service.Follows == "" {
		d = d.with("role_by=" + by)
	}
	switch {
	case !service.OneActive(), service.Follows != "", d.sets("quorum_loss"):
	case by == cluster.RoleByEarshot && d.targets.haveNoData() && isInOwnNetwork(d.address.Addr()): // beacons need a common segment
		d = d.because(reason{"quorum", "quorum_loss=" + cluster.QuorumLossSurvive, "the servers keep no data, so either of two nodes takes over"})
	default:
		d = d.with("quorum_loss=" + cluster.QuorumLossFence)
	}
	service, _, err := config.Change(service, d.settings[typed:]) // its warnings have been shown
	return d, service, err
}

func isInOwnNetwork(vip netip.Addr) bool {
	all, _ := links() // without them, the safe value stays
	return slices.ContainsFunc(all, func(l link) bool {
		return slices.ContainsFunc(l.networks, func(own netip.Prefix) bool { return own.Addr() != vip && own.Contains(vip) })
	})
}

// Revise is a service of the cluster with other values, as "KEY=VALUE". New ports, and a change of `active`, are
// judged as in a new service. all are the cluster's services.
func (m Machine) Revise(ctx context.Context, was cluster.Definition, settings []string, all []cluster.Definition) (_ cluster.Definition, warnings []string, _ error) {
	is, warnings, err := config.Change(was, settings)
	needsRole := was.Active != is.Active || slices.Contains(is.Implied, "role_by")
	if err != nil || !needsRole && slices.Equal(was.Ports, is.Ports) {
		return is, warnings, err
	}
	d := draft{name: is.Name, address: is.Address, ports: is.Ports, settings: settings, runsOnAll: !was.OneActive()}
	d.sharesAddress = slices.ContainsFunc(all, func(o cluster.Definition) bool { return o.Name != is.Name && o.Address.Addr() == is.Address.Addr() })
	d.targets = findTargets(ctx, is.Address, is.Ports)
	before := findTargets(ctx, was.Address, was.Ports)
	needsRole = needsRole || d.targets.hasWriter() && !before.hasWriter()
	if needsRole && !is.OneActive() {
		d = d.withOneWriter()
	}
	if is.MACMode != cluster.MACModeUnicast && !d.oneActive() && before.login() == "" {
		d = d.withoutFlooding()
	}
	is, _, err = config.Change(was, d.settings)
	if err != nil {
		return was, nil, err
	}
	if needsRole {
		if was.NeedsQuorum() && !d.sets("quorum_loss") { // a split brain stays ruled out
			d = d.with("quorum_loss=" + cluster.QuorumLossFence)
		}
		d, is, err = m.withRole(d, is)
	}
	if err != nil {
		return was, nil, err
	}
	m.sayDecisions(d, is)
	return is, warnings, nil
}

// sayDecisions gives the reasons for the keys that were chosen.
func (m Machine) sayDecisions(d draft, service cluster.Definition) {
	m.sayRole(service)
	for _, r := range d.reasons {
		m.sayReason(r)
	}
	if t, found := d.targets.writerBeside(); found && !service.OneActive() && service.OtherPorts != cluster.OtherPortsClosed {
		m.note(t.spread(), "let no client use that port here, or close it with other_ports=closed")
	}
}

func (m Machine) sayReason(r reason) { m.say(r.topic, "%s: %s", r.setting, r.why) }

// sayFlooded says who else receives the frames of a service with a cluster MAC.
func (m Machine) sayFlooded(service cluster.Definition) {
	if service.MACMode != cluster.MACModeUnicast {
		m.say("network", "each host of this VLAN may receive what clients send to %s: use TLS, or mac_mode=%s", service.Address.Addr(), cluster.MACModeUnicast)
	}
}
