package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"earshot/e2e/internal/fault"
	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// A shape is what a site has beyond one server at one port on equal nodes.
type shape struct {
	name string
	// change edits the options of the plain site.
	change func(*site.Options)
	// more is typed after the set-up.
	more func(site.Options) []string
	// fits says which cells it suits.
	fits func(cell) bool
}

const (
	plain      = "plain"
	tlsProxy   = "tls-proxy"
	secondPort = "second-port"
)

const (
	tlsPort, sidePort, latePort = 443, 8443, 69
	spareAddress                = "192.168.56.21"
)

var shapes = []shape{
	{name: plain, fits: func(cell) bool { return true }},
	{name: tlsProxy, change: addProxy, fits: func(c cell) bool { return isHTTP(c) && c.Event != "server-on-loopback" }},
	{name: secondPort, change: addPort, fits: keepsItsConfig},
	{name: "second-service", more: addSpareService, fits: func(c cell) bool { return hasClusterMAC(c) && !c.event().atSetUp }},
	{name: "binds-late", change: addLatePort, fits: func(c cell) bool { return c.protocol().isUDP() && c.service().oneActive && keepsItsConfig(c) }},
	{name: "management-route", change: joining(addManagementRoute), fits: func(c cell) bool { return c.Gateway == ownGateway && !c.event().ofRoute }},
	// The lab's faults of cables and firewalls name the card, and would miss a bridge.
	{name: "card-in-bridge", change: joining(addBridge), fits: func(c cell) bool { return c.Event == "agent-restart" && c.Gateway == noGateway }},
}

func (c cell) shape() shape {
	return shapes[slices.IndexFunc(shapes, func(s shape) bool { return s.name == c.Shape })]
}

// keepsItsConfig leaves out the event that writes a config for one port.
func keepsItsConfig(c cell) bool { return c.Event != "reinstall" }

func addProxy(o *site.Options) {
	const backend = "127.0.0.1:8080"
	o.Servers = load.Service{HTTP: []string{backend}}
	o.Beside = &load.Service{Proxies: []load.Proxy{{Listen: fmt.Sprint(":", tlsPort), Backend: backend}}}
	o.Port, o.Init[0] = tlsPort, fmt.Sprint("tcp/", tlsPort)
}

// addPort adds a server that no client of the cell uses.
func addPort(o *site.Options) {
	o.Beside = &load.Service{Talk: []string{fmt.Sprint(":", sidePort)}}
	o.Init = slices.Insert(o.Init, 1, fmt.Sprint("tcp/", sidePort))
}

// addLatePort makes the DNS server one for PXE.
func addLatePort(o *site.Options) {
	o.Servers.LatePort = latePort
	o.Init = slices.Insert(o.Init, 1, fmt.Sprint("udp/", latePort))
}

// addSpareService gives the same server a second address, to which no client comes.
func addSpareService(o site.Options) []string {
	keys := slices.DeleteFunc(slices.Clone(o.Init), func(word string) bool { return strings.HasPrefix(word, "name=") })
	return slices.Concat([]string{"service", "add", spareAddress, "name=spare", "--yes"}, keys)
}

// joining changes the second node. It joins a cluster that has formed, as it does when a person types the commands.
func joining(change func(context.Context, *site.Site, *lab.Node) error) func(*site.Options) {
	return func(o *site.Options) {
		o.BeforeJoin = func(ctx context.Context, s *site.Site, n *lab.Node) error {
			if n != s.Nodes[1] {
				return nil
			}
			if err := lab.Wait(ctx, formation); err != nil {
				return err
			}
			return change(ctx, s, n)
		}
	}
}

func addManagementRoute(ctx context.Context, s *site.Site, n *lab.Node) error {
	_, err := fault.SecondUplink()(ctx, s, n) // it stays
	return err
}

// addBridge moves the node's address to a bridge over its card, as libvirt and Proxmox VE do.
func addBridge(ctx context.Context, _ *site.Site, n *lab.Node) error {
	const script = "link add br0 up type bridge\naddress del %[2]s/24 dev %[1]s\nlink set %[1]s master br0\naddress add %[2]s/24 dev br0"
	return lab.IP(ctx, n.Namespace, fmt.Sprintf(script, n.Port.Device, n.Port.Addr))
}
