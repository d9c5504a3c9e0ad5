package handshake

import (
	"fmt"
	"net/netip"

	"earshot/coordinator/netcheck"
	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
)

// describe names the step that fails, and its likely causes.
func describe(addr netip.Addr, at spec.Port, step spec.Step) string {
	switch {
	case step == spec.StepWrongSource:
		return fmt.Sprintf("its server on %s replies from the node's own address: %s", at, causes(addr, at, step))
	case step == stepUnanswered:
		return fmt.Sprintf("datagrams to %s get no reply: %s", at, causes(addr, at, step))
	case at.Protocol == spec.UDP:
		return fmt.Sprintf("datagrams to %s reach no server: %s", at, causes(addr, at, step))
	}
	return fmt.Sprintf("handshakes on %s fail, %s: %s", at, netcheck.FailedStep(step), causes(addr, at, step))
}

func causes(addr netip.Addr, at spec.Port, step spec.Step) string {
	switch {
	case step == spec.StepComplete:
		return ""
	case step == spec.StepWrongSource:
		return fmt.Sprintf("have it reply from the address that was asked (OpenVPN: multihome; Docker: --network host), "+
			"or bind it to each of %s, loopback and the node's own address, with the sysctl ip_nonlocal_bind", addr)
	case step == stepUnanswered:
		return "check which clients the server admits (dnsmasq: local-service), its upstreams, and the route back to the clients"
	case step == spec.StepDropped && at.Protocol == spec.UDP:
		return "check that the firewalls of the node and its hypervisor allow the port for UDP, and rp_filter"
	case step == spec.StepReset, at.Protocol == spec.UDP:
		return fmt.Sprintf("check that a server listens on %s, and that the firewall allows the port", addr)
	case step == spec.StepUnreachable:
		return "check that the firewall allows the port, and the route to a server in a container"
	case step == spec.StepNoACK:
		return fmt.Sprintf("check the routes and rules for replies from %s, source address filters, and stateful firewalls that see one direction (Proxmox VE: %s)",
			addr, netcheck.AllowInvalid)
	}
	return "check the firewalls of the node and its hypervisor, rp_filter, and the route back to the clients; behind a port filter, " + netcheck.AllowAddress(addr)
}

func (f fault) warning(s *service, at spec.Port) warning.Warning {
	switch {
	case f.doubtful && f.step == spec.StepNoACK:
		return warning.HandshakesUnfinished.Of(s.name, "service %s: no sampled handshake on %s gets its ACK: this is a SYN flood, or else %s",
			s.name, at, causes(s.at.Addr, at, f.step))
	case f.doubtful:
		return warning.HandshakesUnfinished.Of(s.name, "service %s: unless these are banned hosts, %s", s.name, describe(s.at.Addr, at, f.step))
	case f.queued:
		return warning.HandshakesFail.Of(s.name, "service %s: handshakes on %s fail, because its server accepts connections too slowly", s.name, at)
	case f.step == spec.StepWrongSource:
		return warning.WrongSource.Of(s.name, "service %s: %s", s.name, describe(s.at.Addr, at, f.step))
	}
	text := describe(s.at.Addr, at, f.step)
	unanswered := f.step == spec.StepNoACK || isSilence(f.step)
	if unanswered && at.Protocol == spec.TCP && !s.at.Single() {
		text += ". If the hypervisor is the cause, `earshot check` prints a way around it"
	}
	w := warning.HandshakesFail.Of(s.name, "service %s: %s", s.name, text)
	if f.all {
		w.Clients = warning.AllClients
	}
	return w
}
