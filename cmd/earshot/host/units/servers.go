package units

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// A Server is a socket with the units that serve it. It has none if they are unknown: on a machine with
// cgroup v1 alone, or for a server in the kernel.
type Server struct {
	Socket
	Units []string
}

// Servers finds the units of sockets.
func (s Systemd) Servers(ctx context.Context, sockets []Socket) ([]Server, error) {
	if len(sockets) == 0 {
		return nil, nil
	}
	cgroups := s.cgroupsByID()
	servers := make([]Server, len(sockets))
	for i, socket := range sockets {
		servers[i] = Server{Socket: socket, Units: stoppedBy(cgroups[uint32(socket.Cgroup)])}
	}
	if !slices.ContainsFunc(servers, Server.unknown) {
		return servers, nil
	}
	activating, err := s.Show(ctx, "ActiveState,Listen,Triggers", "*.socket")
	for i, server := range servers {
		if server.unknown() {
			servers[i].Units = activatedBy(server.Socket, activating)
		}
	}
	return servers, err
}

// UnitOf is the unit that has made a socket, or "".
func (s Systemd) UnitOf(socket Socket) string { return unitIn(s.cgroupsByID()[uint32(socket.Cgroup)]) }

func (s Server) unknown() bool { return len(s.Units) == 0 }

// activatedBy finds the socket units that listen on the port of a socket, and their services.
func activatedBy(socket Socket, all []Properties) (names []string) {
	end := fmt.Sprintf(":%d (Stream)", socket.Address.Port())
	if socket.Protocol == "udp" {
		end = fmt.Sprintf(":%d (Datagram)", socket.Address.Port())
	}
	for _, p := range all {
		if p["ActiveState"] == "active" && strings.Contains(p["Listen"], end) {
			names = append(append(names, p["Id"]), p.List("Triggers")...)
		}
	}
	return names
}
