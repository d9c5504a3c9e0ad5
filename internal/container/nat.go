package container

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// translation returns where DNAT leads a port, unless that is on this machine. It sends a tracer, which is a packet
// with a wrong checksum, and asks conntrack what became of it, so it need not understand anybody's rules.
func translation(ctx context.Context, p Port) (serverPath, error) {
	if !Forwards(p.At.Addr()) {
		return serverPath{}, nil
	}
	entrance := p.entrance()
	if !entrance.IsValid() {
		return serverPath{}, nil
	}
	tracer, err := send(ctx, p.Network, netip.AddrPortFrom(entrance, p.At.Port()), damaged)
	if err != nil {
		return serverPath{}, err
	}
	defer tracer.close()
	flow, err := tracer.askConntrack(getFlow)
	if errors.Is(err, unix.ENOENT) { // nothing tracks the port, so nothing translates it
		return serverPath{}, nil
	}
	to := replySource(flow)
	if err != nil || !to.IsValid() || to.Addr() == entrance || isOwn(to.Addr()) {
		return serverPath{}, err
	}
	// An engine holds a port only for a container on its bridge. So this socket is a server's, and the rule may not be
	// for its clients.
	if p.holder() != 0 && !onInnerBridge(to.Addr(), entrance) {
		return serverPath{}, nil
	}
	return serverPath{at: to, via: tracer.to}, nil
}

// onInnerBridge reports whether an address is a neighbour on a bridge, other than the bridge at which clients arrive.
func onInnerBridge(address, entrance netip.Addr) bool {
	route := routeTo(address)
	link, err := netlink.LinkByIndex(route.LinkIndex)
	if err != nil || route.Gw != nil || link.Type() != "bridge" {
		return false
	}
	own, _ := netlink.AddrList(link, netlink.FAMILY_ALL)
	return !slices.ContainsFunc(own, func(a netlink.Addr) bool { return a.Contains(entrance.AsSlice()) })
}

func isOwn(address netip.Addr) bool { return routeTo(address).Type == unix.RTN_LOCAL }

// Forwards reports whether this machine routes. If not, DNAT leads no client anywhere.
func Forwards(family netip.Addr) bool {
	path := "/proc/sys/net/ipv4/ip_forward"
	if family.Is6() {
		path = "/proc/sys/net/ipv6/conf/all/forwarding"
	}
	return strings.TrimSpace(readFile(path)) != "0"
}

// entrance is the address of this machine to which the tracer goes. A standby lacks the virtual IP. Its own
// address stands in, unless the sockets show that the two differ.
func (p Port) entrance() netip.Addr {
	route := routeTo(p.At.Addr())
	if route.Type == unix.RTN_LOCAL {
		return p.At.Addr()
	}
	own, _ := netip.AddrFromSlice(route.Src)
	if p.boundTo(p.At.Addr()) || p.boundTo(own.Unmap()) {
		return netip.Addr{}
	}
	return own.Unmap()
}

func routeTo(address netip.Addr) netlink.Route {
	routes, _ := netlink.RouteGet(net.IP(address.AsSlice()))
	if len(routes) == 0 {
		return netlink.Route{}
	}
	return routes[0]
}

const (
	getFlow    = unix.NFNL_SUBSYS_CTNETLINK<<8 | nl.IPCTNL_MSG_CT_GET
	deleteFlow = unix.NFNL_SUBSYS_CTNETLINK<<8 | nl.IPCTNL_MSG_CT_DELETE
)

// askConntrack sends a request about the packet's flow, and returns the attributes of the answer.
func (p packet) askConntrack(request int) ([]byte, error) {
	family, source, destination := byte(unix.AF_INET), nl.CTA_IP_V4_SRC, nl.CTA_IP_V4_DST
	if p.to.Addr().Is6() {
		family, source, destination = unix.AF_INET6, nl.CTA_IP_V6_SRC, nl.CTA_IP_V6_DST
	}
	tuple := nl.NewRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_ORIG, nil)
	addresses := tuple.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_IP, nil)
	addresses.AddRtAttr(source, p.from.Addr().AsSlice())
	addresses.AddRtAttr(destination, p.to.Addr().AsSlice())
	ports := tuple.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_PROTO, nil)
	ports.AddRtAttr(nl.CTA_PROTO_NUM, []byte{p.protocol})
	ports.AddRtAttr(nl.CTA_PROTO_SRC_PORT, nl.BEUint16Attr(p.from.Port()))
	ports.AddRtAttr(nl.CTA_PROTO_DST_PORT, nl.BEUint16Attr(p.to.Port()))

	message := nl.NewNetlinkRequest(request, unix.NLM_F_ACK)
	message.AddData(&nl.Nfgenmsg{NfgenFamily: family})
	message.AddData(tuple)
	answers, err := message.Execute(unix.NETLINK_NETFILTER, 0)
	if err != nil || len(answers) == 0 {
		return nil, err
	}
	return answers[0][nl.SizeofNfgenmsg:], nil
}

// replySource reads from a flow's attributes where its replies come from.
func replySource(flow []byte) netip.AddrPort {
	tuple := attribute(flow, nl.CTA_TUPLE_REPLY)
	addresses := attribute(tuple, nl.CTA_TUPLE_IP)
	address, ok := netip.AddrFromSlice(attribute(addresses, nl.CTA_IP_V4_SRC))
	if !ok {
		address, ok = netip.AddrFromSlice(attribute(addresses, nl.CTA_IP_V6_SRC))
	}
	port := attribute(attribute(tuple, nl.CTA_TUPLE_PROTO), nl.CTA_PROTO_SRC_PORT)
	if !ok || len(port) != 2 {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(address, binary.BigEndian.Uint16(port))
}

func attribute(attributes []byte, kind uint16) []byte {
	all, _ := nl.ParseRouteAttr(attributes)
	for _, a := range all {
		if a.Attr.Type&nl.NLA_TYPE_MASK == kind {
			return a.Value
		}
	}
	return nil
}
