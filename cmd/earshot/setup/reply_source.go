package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"earshot/cmd/earshot/host/boot"
	"earshot/internal/container"
	"earshot/internal/text/words"
	"earshot/nft/spec"
)

// proxyCure does not advise to turn the proxy off: Docker then drops what comes from its other networks.
func proxyCure(vip netip.Addr) string {
	return fmt.Sprintf("run the container with `--network host`, or publish the port on each of %s: docs/containers.md has both", neededAddresses(vip))
}

// judgeReply judges a server by the source of its reply to a request at the virtual IP.
func (s server) judgeReply(ctx context.Context, vip, from netip.Addr) spec.Finding {
	if from != vip && !s.isRedirected() { // the kernel translates the replies of a redirected server
		return spec.Finding{
			Severity: spec.Fail, Fix: s.sourceCure(vip),
			What: fmt.Sprintf("%s answers requests to %s from another address, so clients discard its replies", s.name(), vip),
		}
	}
	if s.proxyLosesSource(ctx) {
		return spec.Finding{
			Severity: spec.Warn, Fix: proxyCure(vip),
			What: fmt.Sprintf("other containers on this node get no answer at %s, because Docker's proxy replies to them from another address", vip),
		}
	}
	return s.answering(vip)
}

// proxyLosesSource reports whether Docker's proxy replies from another address than the one that was asked. That
// depends on its version, so it is tried. No DNAT applies to loopback.
func (s server) proxyLosesSource(ctx context.Context) bool {
	second := netip.AddrFrom4([4]byte{127, 0, 0, 2})
	if s.program != container.DockerProxy || !s.takes(second) {
		return false
	}
	from, err := replyTo(ctx, loopback(second), netip.AddrPortFrom(second, s.port.First), datagramFor(s.port.First))
	return err == nil && from != second
}

func (s server) sourceCure(vip netip.Addr) string {
	switch s.program {
	case "unbound":
		return unboundCure
	case container.DockerProxy:
		return proxyCure(vip)
	}
	return "turn on its option to reply from the address of the request (IP_PKTINFO), or " + bindCure(vip)
}

// neededAddresses are where a server must listen that does not take all: for its clients, for the health checks, and for
// the local clients of a node whose own server fails.
func neededAddresses(vip netip.Addr) string {
	all := []string{vip.String(), loopback(vip).String()}
	if own := addressBeside(vip); own.IsValid() {
		all = append(all, "this node's own "+own.String())
	}
	return words.Names(all)
}

func bindCure(vip netip.Addr) string {
	return fmt.Sprintf("run `%s`, make it listen on each of %s, and restart it", boot.AllowBind(vip), neededAddresses(vip))
}

// replySource sends a datagram and returns the address that the reply comes from. It is sent from
// loopback: the reply to a request from the virtual IP would get the right source by chance.
func (s server) replySource(ctx context.Context, target netip.AddrPort, request []byte) (netip.Addr, error) {
	from, err := replyTo(ctx, loopback(target.Addr()), target, request)
	// If DNAT leads to a container, no packet from loopback gets there. IPv4 says so, and IPv6 loses it.
	maybeTranslated := errors.Is(err, syscall.EINVAL) || err != nil && target.Addr().Is6()
	// A server may ignore all but its clients' network, as chronyd does.
	maybeIgnored := err != nil && s.takes(target.Addr())
	if maybeTranslated || maybeIgnored {
		return replyTo(ctx, addressBeside(target.Addr()), target, request)
	}
	return from, err
}

// addressBeside is another address of this machine in the network of a virtual IP, or else on its interface. It is the
// zero Addr if there is none.
func addressBeside(vip netip.Addr) (beside netip.Addr) {
	interfaces, _ := net.Interfaces() // the kernel can choose
	for _, ifi := range interfaces {
		all, _ := ifi.Addrs()
		if !hasIP(all, vip) {
			continue
		}
		for _, a := range all {
			p, _ := netip.ParsePrefix(a.String())
			switch own := p.Addr(); {
			case own == vip || own.Is4() != vip.Is4() || !own.IsGlobalUnicast():
			case p.Contains(vip):
				return own
			default:
				beside = cmp.Or(beside, own)
			}
		}
	}
	return beside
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
	_, err = conn.WriteToUDPAddrPort(request, target)
	if err != nil {
		return netip.Addr{}, err
	}
	_, from, err := conn.ReadFromUDPAddrPort(make([]byte, 1))
	if err != nil && ctx.Err() != nil {
		err = errors.New("no reply in time")
	}
	return from.Addr().Unmap(), err
}
