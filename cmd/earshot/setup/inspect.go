package setup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"earshot/coordinator/health"
	"earshot/hashmode"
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
			asked[i] = s.ask(ctx, owners[i].Address.Addr())
			asked[i].Service, asked[i].What = owners[i].Name, s.port.String()+": "+asked[i].What
		})
	}
	asking.Wait()
	return asked
}

// ask finds out whether the server answers at a virtual IP that this machine has. Only a reply from the
// wrong address is a failure: a server may be stopped on purpose, or behind a DNAT rule that requests
// from this machine do not pass.
func (s server) ask(ctx context.Context, vip netip.Addr) spec.Finding {
	target := netip.AddrPortFrom(vip, s.port.First)
	var err error
	switch p, request := protocolOf(s, vip), datagramFor(s.port.First); {
	case s.port.Protocol == "tcp" && p.name != "":
		if err = try(ctx, p.any); err != nil && s.takes(vip) && !s.speaks(ctx, vip) {
			return s.listening(vip, nil) // it has another protocol than its port suggests
		}
	case s.port.Protocol == "tcp":
		err = try(ctx, health.Spec{Kind: "tcp", Target: target.String()})
	case request == nil:
		return s.listening(vip, s.err)
	default:
		var from netip.Addr
		if from, err = replySource(ctx, target, request); err == nil && from != vip {
			return spec.Finding{
				Severity: spec.Fail, Fix: s.sourceCure(vip),
				What: fmt.Sprintf("%s answers requests to %s from another address, so clients discard its replies", s.name(), vip),
			}
		}
	}
	switch {
	case err == nil:
		return spec.Finding{Severity: spec.OK, What: fmt.Sprintf("%s answers at %s", s.name(), vip)}
	case !s.takes(vip):
		return s.listening(vip, s.err)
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

// listening judges a server by its sockets alone.
func (s server) listening(vip netip.Addr, unknown error) spec.Finding {
	switch {
	case unknown != nil:
		return spec.Finding{Severity: spec.Warn, What: "cannot look for its server: " + unknown.Error()}
	case s.takes(vip):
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
	all, setting := "0.0.0.0", "net.ipv4.ip_nonlocal_bind=1"
	if vip.Is6() {
		all, setting = "[::]", "net.ipv6.ip_nonlocal_bind=1"
	}
	return fmt.Sprintf("make it listen on %s, or on %s with the sysctl %s, and restart it", all, vip, setting)
}

const unboundCure = "set `interface-automatic: yes` in unbound.conf, and restart unbound"

func (s server) sourceCure(vip netip.Addr) string {
	if s.program == "unbound" {
		return unboundCure
	}
	return fmt.Sprintf("make it listen on %s itself, or turn on its option to reply from the address of the request (IP_PKTINFO)", vip)
}

// replySource sends a datagram and returns the address that the reply comes from. It is sent from
// loopback: the reply to a request from the virtual IP would get the right source by chance.
func replySource(ctx context.Context, target netip.AddrPort, request []byte) (netip.Addr, error) {
	from, err := replyTo(ctx, loopback(target.Addr()), target, request)
	if errors.Is(err, syscall.EINVAL) { // DNAT leads to a container, and no packet from loopback may leave for there
		return replyTo(ctx, netip.Addr{}, target, request)
	}
	return from, err
}

// replyTo sends from an address. With the zero Addr the kernel chooses one.
func replyTo(ctx context.Context, source netip.Addr, target netip.AddrPort, request []byte) (netip.Addr, error) {
	conn, err := net.ListenUDP("udp", &net.UDPAddr{IP: source.AsSlice()})
	if err != nil {
		return netip.Addr{}, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, tryLimit)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	if _, err := conn.WriteToUDPAddrPort(request, target); err != nil {
		return netip.Addr{}, err
	}
	_, from, err := conn.ReadFromUDPAddrPort(make([]byte, 1))
	if err != nil && ctx.Err() != nil {
		err = errors.New("no reply in time")
	}
	return from.Addr().Unmap(), err
}
