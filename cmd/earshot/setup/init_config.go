package setup

import (
	"net/netip"
	"slices"
	"strings"

	"earshot/cmd/earshot/config"
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cluster"
)

// This file makes the config that init writes.

// first is the config with which the first node starts.
func (m Machine) first(d draft, choices []choice) file {
	lines := append([]string{initialLine}, d.lines(choices)...)
	lines = append(lines, checkLine(checksOf(choices)))
	return file{
		by: "init", node: m.Node, listen: d.listen, peers: []string{d.own.String()}, keyFile: m.keyFile(),
		services: []service{{name: d.name, iface: d.at.iface, lines: d.overridden(lines)}},
	}
}

// initialLine leaves a service to the cluster, so that no file must be edited when it changes.
const initialLine = "initial: true    # only creates the service. To change it, do not edit here: earshot service set"

// lines are the keys of the service, without its interface and its health checks.
func (d draft) lines(choices []choice) []string {
	lines := []string{"address: " + d.address.String()}
	if len(d.ports) > 0 {
		lines = append(lines, "ports: ["+strings.Join(d.ports, ", ")+"]")
	}
	if d.oneActive() { // the keys below are for active-active
		return append(lines, "active: "+cluster.ActiveOne)
	}
	if d.unicast {
		lines = append(lines, unicastLine)
	}
	if len(checksOf(choices)) > 0 && listensAt(d.own, d.address.Addr(), d.ports) {
		lines = append(lines, "local_clients: "+cluster.LocalClientsRedirect+"    # a node whose server fails sends its own programs to a ready node")
	}
	return lines
}

func checksOf(choices []choice) (checks []health.Spec) {
	for _, c := range choices {
		checks = append(checks, c.checks...)
	}
	return checks
}

// listensAt reports whether each server of some ports also listens on the node's own address. Only then
// can another node redirect its local clients there.
func listensAt(own, vip netip.Addr, ports []string) bool {
	single, _ := singlePorts(ports)
	found := false
	for _, s := range findServers(single) {
		if len(s.public()) == 0 {
			continue
		}
		if !s.hasBoth(own, vip) {
			return false
		}
		found = true
	}
	return found && own.Is4() == vip.Is4()
}

// hasBoth reports whether one server gets the clients of both addresses. Otherwise the node's own address may lead past
// a proxy to its backend.
func (s server) hasBoth(own, vip netip.Addr) bool {
	front := s.receivers(vip)
	if len(front) == 0 { // only servers of DNS and NTP open a socket when the address appears
		return s.takes(own) && (s.port.First == 53 || s.port.First == 123)
	}
	return slices.ContainsFunc(s.receivers(own), func(l health.Listener) bool { return s.sharesProcess(l, front) })
}

// checkLine has the health checks, or a proposal as a comment.
func checkLine(checks []health.Spec) string {
	for _, line := range config.Lines(cluster.Definition{Address: netip.PrefixFrom(netip.IPv4Unspecified(), 0)}, checks, nil) {
		if strings.HasPrefix(line, "check: ") {
			return line
		}
	}
	return "# Without a health check, a dead server keeps its clients: `earshot check` proposes one"
}
