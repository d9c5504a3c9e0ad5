package spec

import (
	"fmt"
	"net/netip"

	"earshot/hashmode"
)

// This file has the plain values in which a node asks what its firewall does to the ports of its services.

// A FirewallQuery has the ports that must be open.
type FirewallQuery struct {
	Ports []FirewallPort
	// Nodes are the own addresses of the members. A rule that admits only these admits no client.
	Nodes []netip.Addr
}

// A FirewallPort is a TCP or UDP port of a service, or a range of them.
type FirewallPort struct {
	Service   string
	Address   netip.Addr
	Interface string
	Numbers   hashmode.Ports
}

// Add adds the TCP and UDP ports among those that a service names.
func (q *FirewallQuery) Add(service string, address netip.Addr, ifname string, ports []string) {
	for _, text := range ports {
		numbers, _ := hashmode.ParsePorts(text) // they have been validated
		if numbers.Protocol == "tcp" || numbers.Protocol == "udp" {
			q.Ports = append(q.Ports, FirewallPort{Service: service, Address: address, Interface: ifname, Numbers: numbers})
		}
	}
}

// A ObstacleKind says what the firewall does to a port.
type ObstacleKind string

// The kinds.
const (
	PortClosed    ObstacleKind = "closed"    // for every client
	PortUntracked ObstacleKind = "untracked" // conntrack does not see its flows
)

// An Obstacle is a rule or policy that harms a port.
type Obstacle struct {
	FirewallPort
	Kind ObstacleKind
	By   string // the firewall's name
	Cure string
	// AdmitsNodes: a member could pass. That may be an allow-list for a service whose only clients are the nodes.
	AdmitsNodes bool
	// SparesOpen: the rules may pass the TCP connections that are open already.
	SparesOpen bool
	// Loading: the firewall is in the middle of a reload, so these are not its final rules.
	Loading bool
}

// What names the obstacle.
func (o Obstacle) What() string {
	if o.Kind == PortUntracked {
		return fmt.Sprintf("%s exempts %s from connection tracking (NOTRACK), so its clients fail during each drain", o.By, o.Numbers)
	}
	return fmt.Sprintf("%s blocks %s", o.By, o.Numbers)
}
