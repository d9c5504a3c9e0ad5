package main

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"earshot/hashmode"
	"earshot/internal/container"
	"earshot/internal/sockets"
	"earshot/raftstore/cluster"
)

// advisedCheck is a health check for a service that has none. caveat is for one that would fail at present.
func advisedCheck(ctx context.Context, d cluster.Definition) (check, caveat string) {
	port := hashmode.Ports{Protocol: "tcp", First: 80}
	if len(d.Ports) > 0 && !slices.Contains(d.Ports, "tcp/80") {
		port, _ = hashmode.ParsePorts(d.Ports[0]) // they have been validated
	}
	if hashmode.Portless(port.Protocol) { // they sort first, and IKE is the usual server beside them
		port = hashmode.Ports{Protocol: "udp", First: 500}
	}
	connect := fmt.Sprintf("tcp://127.0.0.1:%d", port.First)
	socket := fmt.Sprintf("{socket: %s/%d}", port.Protocol, port.First)
	own, err := sockets.Listeners(port.Protocol, port.First)
	if err != nil {
		return connect, ""
	}
	at := netip.AddrPortFrom(d.Address.Addr(), port.First)
	behind := new(container.Finder).Look(ctx, container.Port{Network: port.Protocol, At: at, Own: own})
	switch {
	case behind.Sight != container.Direct: // an engine's proxy accepts each connection
		return socket, ""
	case port.Protocol == "tcp":
		return connect, ""
	case slices.ContainsFunc(own, func(l sockets.Listener) bool { return l.Takes(at.Addr()) }):
		return socket, ""
	}
	return socket, "    # it finds no server at present: start that first, or take an `exec` check if one works behind DNAT"
}
