package setup

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// An Adviser looks at this machine's processes once, for all services.
type Adviser struct{ holders map[uint32][]process }

// AdvisedCheck is a health check for a service that has none. Unlike init, it sends the server no request.
// caveat is for one that would fail at present.
func (a *Adviser) AdvisedCheck(ctx context.Context, d cluster.Definition) (check, caveat string) {
	if a.holders == nil {
		a.holders = holdersBySocket()
	}
	port := hashmode.Ports{Protocol: "tcp", First: 80}
	if len(d.Ports) > 0 && !slices.Contains(d.Ports, "tcp/80") {
		port, _ = hashmode.ParsePorts(d.Ports[0]) // they have been validated
	}
	if hashmode.Portless(port.Protocol) { // they sort first, and IKE is the usual server beside them
		port = hashmode.Ports{Protocol: "udp", First: 500}
	}
	vip := d.Address.Addr()
	port.Last = port.First
	s := serverOn(port, a.holders).followed(ctx, vip)
	connect, socket := fmt.Sprintf("tcp://127.0.0.1:%d", s.port.First), fmt.Sprintf("{socket: %s}", s.port)
	switch {
	case s.err != nil:
		return connect, ""
	case s.published(): // an engine's proxy accepts each connection
		return socket, ""
	case s.isProxy(): // it would pass each connection on to a server, which may lock it out
		return socket, ""
	case s.takes(vip) && !s.takes(loopback(netip.IPv4Unspecified())):
		return socket, ""
	case port.Protocol == "tcp":
		return connect, ""
	case s.takes(vip):
		return socket, ""
	}
	return socket, "    # it finds no server at present: start that first, or take an `exec` check if one works behind DNAT"
}
