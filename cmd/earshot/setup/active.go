package setup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"

	"earshot/cmd/earshot/internal/stateful"
	"earshot/cmd/earshot/typed"
	"earshot/coordinator/health"
	"earshot/coordinator/readiness"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// This file has the advice for and about services with one active node.

const addActive = "add active=one to this command"

func (d draft) oneActive() bool {
	value, _ := d.setting("active")
	return typed.Word(value) == cluster.ActiveOne || d.sets("follows")
}

// adviseActive is for a new service, whose checks are chosen unless the operator has given them. members counts the
// cluster's nodes and witnesses, and how says how to get one active node.
func (m Machine) adviseActive(d draft, service cluster.Definition, chosen bool, members int, how string) {
	server := d.statefulServer()
	m.sayRole(service)
	switch {
	case service.Follows != "":
	case service.OneActive():
		if server.Kind == stateful.Database && chosen && (service.RoleBy != cluster.RoleByHook || !d.sets("role_by")) {
			m.note("a replica of "+server.Name+" can become the active node, too",
				followPrimary(server)+". Or have the hook on_role start the server, with role_by=hook")
		}
		m.adviseWitness(service, members)
	case d.sets("active"), service.RoleBy != "":
	case server.Kind == stateful.Database:
		next := followPrimary(server) // only the operator knows how to ask for the primary, so there is no command
		if how == addActive {
			next = addActive + ", and " + next
		}
		m.note("all nodes will serve clients, but "+server.Name+" usually has one writer", "unless all nodes may write at once, "+next)
		m.say("", "without such a check, a replica can become the active node, too")
	case server.Kind == stateful.Disk:
		m.note("all nodes will serve clients, but "+server.Name+" usually has one writer", "unless all nodes may write at once, "+how)
	case server.Kind == stateful.Broker:
		m.note("all nodes will serve clients, but "+server.Name+" usually knows only its own "+server.Knows, "unless the servers share those, "+how)
	}
}

// statefulServer is what usually has the service's ports. A proxy there is not that server, and chooses one itself.
func (d draft) statefulServer() stateful.Server {
	single, _ := singlePorts(d.ports)
	ports := slices.Clone(d.ports)
	for _, s := range findServers(single) {
		if slices.Contains(proxies, s.at(d.address.Addr()).program) {
			ports = slices.DeleteFunc(ports, func(port string) bool { return port == s.port.String() })
		}
	}
	return stateful.At(ports...)
}

// followPrimary names the recipe for a database, or one to go by.
func followPrimary(database stateful.Server) string {
	recipe := map[string]string{"MySQL": "MariaDB with a replica", "Redis": "Redis with Sentinel"}[database.Name]
	return fmt.Sprintf("let the address follow the primary, with role_by=database and a check that only the primary passes: see %q in docs/recipes.md",
		cmp.Or(recipe, "PostgreSQL with a standby"))
}

// oneActiveAdvice has the command that gives a new service one active node, and its price. active=one alone would end the
// failover of two nodes, and leave a standby with checks that it cannot pass.
func oneActiveAdvice(service cluster.Definition, choices []choice) string {
	settings := []string{"active=" + cluster.ActiveOne, "role_by=" + cluster.RoleByEarshot}
	price := "Two nodes then need a witness to fail over"
	if service.QuorumLoss != cluster.QuorumLossFence && stateful.At(service.Ports...).Kind != stateful.Disk { // two writers would ruin a disk
		settings = append(settings, "quorum_loss="+cluster.QuorumLossSurvive)
		price = "A partition of two nodes then makes both active"
	}
	checks := checksOf(choices)
	if len(checks) == 0 {
		checks = readiness.CheckSpecs(service.Checks)
	}
	if suited := forStandby(checks, service.Address.Addr()); checkList(suited) != checkList(checks) {
		settings = append(settings, checkSetting(suited...))
	}
	return fmt.Sprintf("run `%s`. %s", setCommand(service.Name, settings...), price)
}

// roleBy is the operator's value, or a guess.
func (d draft) roleBy(service cluster.Definition) string {
	if d.sets("role_by") || service.Follows != "" {
		return service.RoleBy
	}
	single, _ := singlePorts(d.ports)
	runs := len(single) == 0 || slices.ContainsFunc(single, func(p hashmode.Ports) bool {
		sockets, _ := health.Listeners(p.Protocol, p.First)
		return len(sockets) > 0
	})
	return stateful.RoleBy(service, nil, !runs && !service.Checked())
}

func (m Machine) sayRole(service cluster.Definition) {
	meaning := map[string]string{
		cluster.RoleByEarshot:  "the server runs on all nodes, and Earshot picks one",
		cluster.RoleByHook:     "the hook on_role starts the server on the active node",
		cluster.RoleByDatabase: "the check tells the primary from its replicas",
	}
	if service.Follows != "" {
		m.say("role", "it moves together with %s", service.Follows)
	} else if service.RoleBy != "" {
		m.say("role", "role_by=%s: %s", service.RoleBy, meaning[service.RoleBy])
	}
}

// offerFollows is for a further address of a server that has one active node.
func (m Machine) offerFollows(d draft, have []cluster.Definition, checks []string) {
	for _, other := range have {
		same := slices.Equal(slices.Sorted(slices.Values(other.Ports)), slices.Sorted(slices.Values(d.ports)))
		ofReplicas := other.FollowsPrimary() && !d.oneActive() && (len(checks) > 0 || d.sets("check"))
		if same && other.OneActive() && other.Follows == "" && other.Address.Addr() != d.address.Addr() && !d.sets("follows") && !ofReplicas {
			m.note(other.Name+" has the same ports, and the two addresses may go to different nodes", "if one server has both, add follows="+other.Name+" to this command")
			return
		}
	}
}

// followerName is the first free name that derives from the lead's.
func followerName(lead string, address netip.Addr, have []cluster.Definition) string {
	for i := 2; ; i++ {
		name := fmt.Sprintf("%.20s-%d", lead, i)
		if !slices.ContainsFunc(have, func(d cluster.Definition) bool { return d.Name == name && d.Address.Addr() != address }) {
			return name
		}
	}
}

// sayStarted is for the first node, which may be a replica.
func (m Machine) sayStarted(service cluster.Definition) {
	if service.FollowsPrimary() {
		m.say("started", "%s: %s has %s while its database is the primary", unit, m.Node, service.Address.Addr())
		return
	}
	m.say("started", "%s: %s answers at %s", unit, m.Node, service.Address.Addr())
}

// adviseWitness says what rule O5 means for two nodes.
func (m Machine) adviseWitness(service cluster.Definition, members int) {
	const witness = "add a third node, or a witness on any small machine: `earshot invite`, then `earshot join --witness HOST CODE` there"
	switch {
	case members > 2:
	case service.FollowsPrimary() && service.QuorumLoss == cluster.QuorumLossSurvive:
		m.note("with two nodes and quorum_loss: survive, a partition between them makes both active, and a former primary that boots alone serves old data", witness)
	case service.FollowsPrimary():
		m.note("with two nodes, "+service.Name+" does not fail over if the leader dies", witness)
	case service.QuorumLoss == cluster.QuorumLossSurvive:
		m.note("with two nodes and quorum_loss: survive, a partition between them makes both active", witness)
	default:
		m.note("with two nodes, "+service.Name+" does not fail over if the leader dies. "+
			"With quorum_loss=survive it does, at the risk of a split brain", witness)
	}
}

func (m Machine) note(what, next string) {
	m.say("note", "%s", what)
	m.say("", "hint: %s", next)
}

// unsuitable is the error for a finding by which this machine cannot serve a new service. A kernel that only
// refuses to rewrite packets, as in a user namespace, can serve it with one active node.
func (m Machine) unsuitable(f spec.Finding, only []cluster.Definition) error {
	if service := only[0]; errors.Is(f.Err, fs.ErrPermission) && !service.OneActive() {
		service.Active = cluster.ActiveOne
		if !slices.ContainsFunc(m.Kernel.Probe([]cluster.Definition{service.Settled()}), fails) {
			f.Fix = addActive + ": one node then serves at a time, which works here. For active-active, " + f.Fix
		}
	}
	return asFound(f, only)
}
