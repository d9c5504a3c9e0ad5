package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"

	"earshot/cmd/earshot/setup/stateful"
	"earshot/coordinator/api"
	"earshot/coordinator/readiness"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// This file has the advice for and about services with one active node.

const addActive = "add active=one to this command"

func (d draft) oneActive() bool { return d.word("active") == cluster.ActiveOne || d.sets("follows") }

// adviseActive is for a new service. voter is the only one of the cluster, if it has fewer than three members. how says
// how to get one active node.
func (m Machine) adviseActive(d draft, service cluster.Definition, voter, how string) {
	switch server := d.targets.stateful().server(); {
	case service.Follows != "":
	case service.OneActive():
		m.adviseWitness(service, voter)
	case !d.sets("active") && server.Kind == stateful.Broker:
		m.note("all nodes will serve clients, but "+server.Name+" usually knows only its own "+server.Knows, "unless the servers share those, "+how)
	}
}

// oneActiveAdvice has the command that gives a new service one active node, and its price. active=one alone would end the
// failover of two nodes, and leave a standby with checks that it cannot pass.
func oneActiveAdvice(service cluster.Definition, choices []choice) string {
	settings := []string{"active=" + cluster.ActiveOne, "role_by=" + cluster.RoleByEarshot}
	price := "Two nodes then need a witness to fail over"
	if service.QuorumLoss != cluster.QuorumLossFence {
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
	if service.RoleBy != "" && !slices.Contains(service.Implied, "role_by") || d.word("role_by") != "" || service.Follows != "" {
		return service.RoleBy
	}
	single, _ := singlePorts(d.ports)
	runs := d.runsOnAll || len(single) == 0 || slices.ContainsFunc(d.targets, func(t target) bool { return t.isOwn && t.listens })
	return stateful.RoleBy(service, nil, !runs && !service.Checked())
}

func (m Machine) sayRole(service cluster.Definition) {
	meaning := map[string]string{
		cluster.RoleByEarshot:  "the server runs on all nodes, and Earshot picks one",
		cluster.RoleByHook:     "the hook on_role starts the server on the active node",
		cluster.RoleByDatabase: "the check must pass only on the primary",
	}
	if service.Follows != "" {
		m.say("role", "it moves together with %s", service.Follows)
	} else if service.RoleBy != "" {
		m.say("role", "role_by=%s: %s", service.RoleBy, meaning[service.RoleBy])
	}
}

// offerFollows is for a further address of a server that has one active node.
func (m Machine) offerFollows(d draft, have []cluster.Definition) {
	for _, other := range have {
		same := slices.Equal(slices.Sorted(slices.Values(other.Ports)), slices.Sorted(slices.Values(d.ports)))
		ofReplicas := other.FollowsPrimary() && !d.oneActive() && d.sets("check")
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

const (
	inviteWitness = "`earshot invite`, then `earshot join --witness HOST CODE` on any small machine"
	addWitness    = "add a third node, or a witness: " + inviteWitness
)

// onlyVoter names the node with the only vote of one or two members, or is "".
func onlyVoter(s api.Status) string {
	i := slices.IndexFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Voter })
	if i < 0 || len(s.Nodes) > 2 {
		return ""
	}
	return s.Nodes[i].Name
}

// adviseWitness says what rule O5 means for two nodes.
func (m Machine) adviseWitness(service cluster.Definition, voter string) {
	switch {
	case voter == "":
	case service.QuorumLoss != cluster.QuorumLossSurvive:
		m.note("with two nodes, "+service.Name+" stops if "+voter+" fails, because no other node votes", addWitness)
	case service.FollowsPrimary():
		m.note("with two nodes and quorum_loss: survive, a partition between them makes both active, and a former primary that boots alone serves old data", addWitness)
	default:
		m.note("with two nodes and quorum_loss: survive, a partition between them makes both active", addWitness)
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
