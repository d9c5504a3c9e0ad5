package setup

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"earshot/cmd/earshot/host/boot"
	"earshot/coordinator/readiness/health"
	"earshot/hashmode"
	"earshot/internal/container"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// Inspect asks this machine's servers at the virtual IPs as a client would. It leaves out addresses
// that the agent has not put on this machine.
func Inspect(ctx context.Context, services []cluster.Definition) []spec.Finding {
	services = slices.DeleteFunc(slices.Clone(services), func(d cluster.Definition) bool { return !isLocal(d.Address.Addr()) })
	var owners []cluster.Definition // of each port
	var ports []hashmode.Ports
	for _, d := range services {
		single, _ := singlePorts(d.Ports)
		ports, owners = append(ports, single...), append(owners, slices.Repeat([]cluster.Definition{d}, len(single))...)
	}
	asked := make([]spec.Finding, len(ports))
	var asking sync.WaitGroup
	for i, s := range findServers(ports) {
		asking.Go(func() {
			vip := owners[i].Address.Addr()
			s = s.followed(ctx, vip)
			if s.isRedirected() { // REDIRECT leads to the interface's own address
				s.translated = cmp.Or(s.translated, addressBeside(vip))
			}
			asked[i] = s.ask(ctx, s.entrance(vip))
			asked[i].Service, asked[i].What = owners[i].Name, s.label()+": "+asked[i].What
		})
	}
	asking.Wait()
	return asked
}

// ask finds out whether the server answers at a virtual IP that this machine has. Only a reply from the
// wrong address is a failure: a server may be stopped on purpose, or behind a DNAT rule that requests
// from this machine do not pass.
func (s server) ask(ctx context.Context, vip netip.Addr) spec.Finding {
	if s.behind.CutOff {
		return spec.Finding{
			Severity: spec.Warn, What: "this node's firewall keeps the proxy from the container",
			Fix: fmt.Sprintf("allow outgoing packets to %s", s.behind.At),
		}
	}
	if s.behind.Sight == container.Gone {
		return spec.Finding{
			Severity: spec.Warn, What: "no server listens in the container",
			Fix: fmt.Sprintf("start the server there, and make it listen on port %d of all addresses", s.behind.At.Port()),
		}
	}
	target := netip.AddrPortFrom(vip, s.port.First)
	var err error
	switch p, request := protocolOf(s, vip), datagramFor(s.front.First); {
	case s.isProxy() && p.any.RisksLockout(): // each request would count against the proxy
		return s.listening(vip, s.err)
	case s.port.Protocol == "tcp" && p.name != "":
		err = try(ctx, p.any)
		if err != nil && s.takes(vip) && !s.speaks(ctx, vip) {
			return s.listening(vip, nil) // it has another protocol than its port suggests
		}
	case s.port.Protocol == "tcp":
		err = try(ctx, health.Spec{Kind: "tcp", Target: target.String()})
	case request == nil:
		return s.listening(vip, s.err)
	default:
		var from netip.Addr
		from, err = s.replySource(ctx, target, request)
		if err == nil {
			return s.judgeReply(ctx, vip, from)
		}
	}
	switch {
	case err == nil:
		return s.answering(vip)
	case !s.takes(vip) && !s.listensBehind():
		return s.listening(vip, s.err)
	case s.program == "chronyd": // it listens only if it allows some clients, and this machine need not be among them
		return s.listening(vip, nil)
	}
	return spec.Finding{
		Severity: spec.Warn, What: fmt.Sprintf("%s listens, but does not answer at %s: %v", s.name(), vip, err),
		Fix: "look at the server's log, and at the addresses and interfaces that its config allows",
	}
}

// speaks reports whether the usual protocol of the port may be the server's. It is not if the server
// takes its connections, and fails to answer in that protocol on loopback as well.
func (s server) speaks(ctx context.Context, vip netip.Addr) bool {
	at := s.reachedAt(vip)
	return s.published() || at != vip && try(ctx, protocolOf(s, at).any) == nil ||
		try(ctx, health.Spec{Kind: "socket", Target: s.port.String()}) != nil
}

func (s server) answering(vip netip.Addr) spec.Finding {
	return spec.Finding{Severity: spec.OK, What: fmt.Sprintf("%s answers at %s", s.name(), vip)}
}

// listening judges a server by its sockets alone.
func (s server) listening(vip netip.Addr, unknown error) spec.Finding {
	switch {
	case unknown != nil:
		return spec.Finding{Severity: spec.Warn, What: "cannot look for its server: " + unknown.Error()}
	case s.takes(vip) || s.listensBehind():
		return spec.Finding{Severity: spec.OK, What: fmt.Sprintf("%s listens at %s", s.name(), vip)}
	case len(s.sockets) == 0:
		return spec.Finding{Severity: spec.Warn, What: "no server listens", Fix: "start the server on this node"}
	}
	var addresses []string
	for _, l := range s.sockets {
		addresses = append(addresses, l.Address.Addr().String())
	}
	slices.Sort(addresses)
	return spec.Finding{
		Severity: spec.Warn, Fix: s.listenCure(vip),
		What: fmt.Sprintf("%s listens on %s, but not on %s", s.name(), strings.Join(slices.Compact(addresses), ", "), vip),
	}
}

func (s server) listenCure(vip netip.Addr) string {
	switch s.program {
	case "dnsmasq":
		return "in dnsmasq.conf, replace `bind-interfaces` with `bind-dynamic`, add the address to `listen-address` if that is set, and restart dnsmasq"
	case "unbound":
		return unboundCure
	}
	if s.published() {
		return fmt.Sprintf("publish its port on all addresses; or run `%s`, and publish it on each of %s", boot.AllowBind(vip), neededAddresses(vip))
	}
	all := "0.0.0.0"
	if vip.Is6() {
		all = "[::]"
	}
	return fmt.Sprintf("make it listen on %s, and restart it; or %s", all, bindCure(vip))
}

const unboundCure = "set `interface-automatic: yes` in unbound.conf, and restart unbound"
