package setup

import (
	"context"
	"net/netip"
	"slices"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/internal/cleartext"
	"earshot/cmd/earshot/internal/stateful"
	"earshot/raftstore/cluster"
)

// This file has the keys that init, service add and service set choose by the servers of a service. Each is a setting,
// as if the operator had typed it.

// examined is a new service with its targets, and with the settings on which the choice of its checks depends.
func (d draft) examined(ctx context.Context) draft {
	d.targets = findTargets(ctx, d.address, d.ports)
	if d.impliesOneActive() {
		d = d.with("active=" + cluster.ActiveOne)
	}
	if !d.oneActive() {
		d = d.withoutFlooding()
	}
	return d
}

// impliesOneActive reports that the operator has said who decides the active node. With all nodes active, a check for
// the primary would let replicas take writes while no node passes it, and a former primary beside the new one.
func (d draft) impliesOneActive() bool {
	by, checks := d.word("role_by"), d.typedChecks()
	switch {
	case d.sets("active"), d.sets("follows"):
		return false
	case by == cluster.RoleByEarshot, by == cluster.RoleByHook:
		return true
	}
	return d.targets.hasWriter() && !stateful.ForReaders(checks) && (by == cluster.RoleByDatabase || stateful.Selects(d.ports, checks))
}

// withoutFlooding takes unicast for logins in clear text.
func (d draft) withoutFlooding() draft {
	if protocol := d.targets.login(); protocol != "" && !d.sets("mac_mode") && !d.sets("mac") {
		d = d.with("mac_mode=" + cluster.MACModeUnicast)
		d.login = protocol
	}
	return d
}

// withRole adds the keys of the role to a service that has all other settings. It refuses an undecided database.
func (m Machine) withRole(d draft, service cluster.Definition) (draft, cluster.Definition, error) {
	if err := m.refuseUndecided(d, service); err != nil {
		return d, service, err
	}
	var settings []string
	by := d.roleBy(service)
	if by != "" && !d.sets("role_by") && service.Follows == "" {
		settings = append(settings, "role_by="+by)
	}
	if service.OneActive() && service.Follows == "" && !d.sets("quorum_loss") {
		// Two active nodes need a partition, and harm no server without data. Beacons need a common segment.
		d.survives = by == cluster.RoleByEarshot && d.targets.haveNoData() && isInOwnNetwork(d.address.Addr())
		settings = append(settings, "quorum_loss="+map[bool]string{true: cluster.QuorumLossSurvive, false: cluster.QuorumLossFence}[d.survives])
	}
	if len(settings) == 0 {
		return d, service, nil
	}
	service, _, err := config.Change(service, settings) // its warnings have been shown
	return d.with(settings...), service, err
}

func isInOwnNetwork(vip netip.Addr) bool {
	all, _ := links() // without them, the safe value stays
	return slices.ContainsFunc(all, func(l link) bool {
		return slices.ContainsFunc(l.networks, func(own netip.Prefix) bool { return own.Addr() != vip && own.Contains(vip) })
	})
}

// Revise is a service of the cluster with other values, as "KEY=VALUE". New ports, and a change of `active`, are
// judged as in a new service.
func (m Machine) Revise(ctx context.Context, was cluster.Definition, settings []string) (_ cluster.Definition, warnings []string, _ error) {
	is, warnings, err := config.Change(was, settings)
	needsRole := was.Active != is.Active || slices.Contains(is.Implied, "role_by")
	if err != nil || !needsRole && slices.Equal(was.Ports, is.Ports) {
		return is, warnings, err
	}
	d := draft{name: is.Name, address: is.Address, ports: is.Ports, settings: settings, targets: findTargets(ctx, is.Address, is.Ports)}
	before := findTargets(ctx, was.Address, was.Ports)
	needsRole = needsRole || d.targets.hasWriter() && !before.hasWriter()
	if needsRole && !is.OneActive() && d.impliesOneActive() {
		return m.Revise(ctx, was, d.with("active="+cluster.ActiveOne).settings)
	}
	if is.MACMode != cluster.MACModeUnicast && before.login() == "" {
		d = d.withoutFlooding()
	}
	if d.login != "" {
		is.MACMode = cluster.MACModeUnicast // it keeps its cluster MAC, which clients may still use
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
	if d.login != "" {
		m.sayLogins(d.login)
	}
	if t, found := d.targets.writerBeside(); found && !service.OneActive() && service.OtherPorts != cluster.OtherPortsClosed {
		m.note(t.server().Name+" listens at "+t.port+" of this address, too, and all nodes would take writes there",
			"let no client use that port here, or close it with other_ports=closed")
	}
	m.sayRole(service)
	if d.survives {
		m.say("quorum", "quorum_loss=%s: the servers keep no data, so either of two nodes takes over", cluster.QuorumLossSurvive)
	}
}

func (m Machine) sayLogins(protocol string) {
	m.say("network", "mac_mode=%s: %s", cluster.MACModeUnicast, cleartext.Why(protocol))
}

// sayFlooded says who else receives the frames of a service with a cluster MAC.
func (m Machine) sayFlooded(service cluster.Definition) {
	if service.MACMode != cluster.MACModeUnicast {
		m.say("network", "each host of this VLAN may receive what clients send to %s: use TLS, or mac_mode=%s", service.Address.Addr(), cluster.MACModeUnicast)
	}
}
