package units

import (
	"cmp"
	"slices"

	"earshot/hashmode"
	"earshot/internal/sockets"
	"earshot/raftstore/cluster"
)

// A Socket waits for the clients of a service.
type Socket struct {
	sockets.Listener
	Protocol string
}

// Port is the socket's port, as in "tcp/80".
func (s Socket) Port() hashmode.Ports {
	return hashmode.Ports{Protocol: s.Protocol, First: s.Address.Port(), Last: s.Address.Port()}
}

// Serves reports whether clients of a service come to the socket.
func (s Socket) Serves(d cluster.Definition) bool {
	return s.Takes(d.Address.Addr()) && (len(d.Ports) == 0 || slices.ContainsFunc(serverPorts(d), func(text string) bool {
		p, _ := hashmode.ParsePorts(text) // they have been validated
		return p.Meets(s.Port())
	}))
}

// serverPorts are the ports of a service, and those that its socket checks watch: the firewall may redirect its clients there.
func serverPorts(d cluster.Definition) []string {
	ports := slices.Clip(d.Ports)
	for _, c := range d.Checks {
		if c.Kind == "socket" {
			ports = append(ports, c.Target)
		}
	}
	return ports
}

// AllSockets lists the TCP and UDP sockets at any address. With an error, it has those that it could list.
func AllSockets() ([]Socket, error) {
	tcp, tcpErr := socketsOf("tcp")
	udp, udpErr := socketsOf("udp")
	return slices.Concat(tcp, udp), cmp.Or(tcpErr, udpErr)
}

func socketsOf(protocol string) (all []Socket, err error) {
	listeners, err := sockets.Listeners(protocol, 0)
	for _, l := range listeners {
		all = append(all, Socket{Listener: l, Protocol: protocol})
	}
	return all, err
}

// Sockets lists the TCP and UDP sockets of some services. With an error, it has those that it could list.
func Sockets(services []cluster.Definition) (all []Socket, err error) {
	for _, protocol := range []string{"tcp", "udp"} {
		if !slices.ContainsFunc(services, func(d cluster.Definition) bool { return uses(d, protocol) }) {
			continue
		}
		found, failed := socketsOf(protocol)
		for _, s := range found {
			if slices.ContainsFunc(services, s.Serves) {
				all = append(all, s)
			}
		}
		if failed != nil {
			err = failed
		}
	}
	return all, err
}

func uses(d cluster.Definition, protocol string) bool {
	return len(d.Ports) == 0 || slices.ContainsFunc(d.Ports, func(text string) bool {
		p, _ := hashmode.ParsePorts(text)
		return p.Protocol == protocol
	})
}
