package server

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"earshot/coordinator/readiness"
	"earshot/coordinator/services/servicetext"
	"earshot/internal/text/shell"
	"earshot/internal/text/words"
	"earshot/raftstore/cluster"
)

// oneActiveAdvice says how to change to one active node, for a network that does not carry equal peers. It has one
// entry for each address, under the name of one of its services. It can quote health checks, so it is not for the
// status or the log.
func oneActiveAdvice(st *cluster.State) map[string]string {
	advice := map[string]string{}
	for _, all := range peersByAddress(st) {
		advice[all[0].Name] = oneActiveAt(all)
	}
	return advice
}

// peersByAddress has the services with equal peers, by address and with the main service first.
func peersByAddress(st *cluster.State) map[netip.Addr][]cluster.Definition {
	byAddress := map[netip.Addr][]cluster.Definition{}
	for _, name := range st.ServiceNames() {
		v := st.Services[name]
		switch vip := v.Address.Addr(); {
		case v.OneActive():
		case v.Main:
			byAddress[vip] = slices.Insert(byAddress[vip], 0, v.Definition)
		default:
			byAddress[vip] = append(byAddress[vip], v.Definition)
		}
	}
	return byAddress
}

// oneActiveAt has the whole command line for the services of an address, and its price.
func oneActiveAt(all []cluster.Definition) string {
	if len(all) == 0 { // they have just been changed
		return "run `earshot check`"
	}
	// The service that stays is one that the config files have, or else the main one.
	stays := max(0, slices.IndexFunc(all, func(d cluster.Definition) bool { return !d.Managed }))
	was, is := all[stays], all[stays]
	var names, commands []string
	mergeable := true
	for _, d := range slices.Concat(all[:stays], all[stays+1:]) {
		names = append(names, d.Name)
		commands = append(commands, "sudo earshot service remove "+d.Name)
		is.Ports, is.Checks = slices.Concat(is.Ports, d.Ports), slices.Concat(is.Checks, d.Checks)
		mergeable = mergeable && !d.LocalCheck && !was.LocalCheck && slices.Equal(d.Nodes, was.Nodes)
	}
	if !mergeable {
		return fmt.Sprintf("take one active node. Its address has one service, so merge %s into %s, with ports, nodes and health checks; then `earshot check` prints the command",
			words.Names(names), was.Name)
	}
	var replaced bool
	is.Checks, replaced = standbyChecks(is)
	commands = append(commands, oneActiveCommand(was, is))
	text := fmt.Sprintf("run `%s`. Then one node serves all clients, and this change and each move reset their connections", strings.Join(commands, " && "))
	if !was.NeedsQuorum() {
		text += "; a partition of two nodes makes both active"
	}
	if len(names) > 0 {
		text += fmt.Sprintf(". Such an address has one service, so %s takes the ports and health checks of %s", was.Name, words.Names(names))
	}
	switch vip := was.Address.Addr(); {
	case replaced:
		text += fmt.Sprintf(". A standby does not have %s, so `socket`, which sends no request, replaces the checks of that address; the server must listen without it, as with ip_nonlocal_bind", vip)
	case was.LocalCheck:
		text += fmt.Sprintf(". A standby does not have %s, so first replace any check of that address in the config files", vip)
	}
	return text
}

// oneActiveCommand keeps the failover of two nodes, which active=one alone would end. One active node cannot have last_node.
func oneActiveCommand(was, is cluster.Definition) string {
	var command strings.Builder
	fmt.Fprintf(&command, "sudo earshot service set %s active=one role_by=%s", was.Name, cmp.Or(was.RoleBy, cluster.RoleByEarshot))
	if !was.NeedsQuorum() {
		command.WriteString(" quorum_loss=" + cluster.QuorumLossSurvive)
	}
	values := servicetext.Values(is)
	for _, key := range servicetext.Changed(was, is) {
		command.WriteString(" " + key + "=" + shell.Quote(values[key]))
	}
	return command.String()
}

// standbyChecks has a socket check in place of each one that connects to the virtual IP.
func standbyChecks(d cluster.Definition) (checks []cluster.Check, replaced bool) {
	for i, s := range readiness.CheckSpecs(d.Checks) {
		c := d.Checks[i]
		host, _ := netip.ParseAddr(s.Server()) // a name is not the virtual IP
		if host == d.Address.Addr() {
			c, replaced = cluster.Check{Kind: "socket", Target: s.ServerPort()}, true
		}
		if !slices.Contains(checks, c) {
			checks = append(checks, c)
		}
	}
	return checks, replaced
}
