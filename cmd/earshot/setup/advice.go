package setup

import (
	"context"
	"fmt"
	"slices"

	"earshot/coordinator/health"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// AdvisedCheck is a health check for a service that has none. Unlike init, it sends the server no request.
// caveat is for one that would fail at present.
func AdvisedCheck(ctx context.Context, d cluster.Definition) (check, caveat string) {
	port := hashmode.Ports{Protocol: "tcp", First: 80}
	if len(d.Ports) > 0 && !slices.Contains(d.Ports, "tcp/80") {
		port, _ = hashmode.ParsePorts(d.Ports[0]) // they have been validated
	}
	if hashmode.Portless(port.Protocol) { // they sort first, and IKE is the usual server beside them
		port = hashmode.Ports{Protocol: "udp", First: 500}
	}
	connect := fmt.Sprintf("tcp://127.0.0.1:%d", port.First)
	socket := fmt.Sprintf("{socket: %s/%d}", port.Protocol, port.First)
	own, err := health.Listeners(port.Protocol, port.First)
	if err != nil {
		return connect, ""
	}
	vip := d.Address.Addr()
	s := server{port: port, sockets: own}.followed(ctx, vip)
	switch {
	case s.published(): // an engine's proxy accepts each connection
		return socket, ""
	case port.Protocol == "tcp":
		return connect, ""
	case s.takes(vip):
		return socket, ""
	}
	return socket, "    # it finds no server at present: start that first, or take an `exec` check if one works behind DNAT"
}
