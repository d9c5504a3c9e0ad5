package fault

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
)

// Unplug takes a node's carrier.
func Unplug() Fault {
	return onEach(
		func(_ context.Context, _ *site.Site, n *lab.Node) error { return n.Port.Unplug() },
		func(_ context.Context, _ *site.Site, n *lab.Node) error { return n.Port.Replug() })
}

// Isolate loses the frames between a node and all other nodes. Clients still reach it.
func Isolate() Fault {
	return cutting(func(l *lab.Lab, n *lab.Node) error { return l.Isolate(n) })
}

func cutting(cut func(*lab.Lab, *lab.Node) error) Fault {
	return func(_ context.Context, s *site.Site, nodes ...*lab.Node) (End, error) {
		return s.Heal, site.Each(nodes, func(n *lab.Node) error { return cut(s.Lab, n) })
	}
}

// Loss loses a part of the frames from and to the nodes.
func Loss(percent int) Fault {
	return inSwitch(eitherWay(fmt.Sprintf("numgen random mod 100 < %d drop", percent)))
}

// BlockPort passes no frame. The port keeps its carrier, as in spanning tree or in a wrong VLAN.
func BlockPort() Fault { return inSwitch(blocked) }

const blocked = "iifname @hit drop; oifname @hit drop"

// Deafen delivers no frame to a node. Its own frames pass.
func Deafen() Fault { return inSwitch("oifname @hit drop") }

// Mute loses the frames of a node. It receives all.
func Mute() Fault { return inSwitch("iifname @hit drop") }

// SmallMTU loses frames of full size.
func SmallMTU() Fault { return inSwitch(eitherWay("meta length > 1400 drop")) }

// FilterClusterMAC delivers no multicast to a node, apart from broadcasts.
func FilterClusterMAC() Fault {
	return inSwitch("oifname @hit ether daddr != ff:ff:ff:ff:ff:ff ether daddr & 01:00:00:00:00:00 == 01:00:00:00:00:00 drop")
}

// FilterService is a hypervisor's firewall that lacks the service's port.
func FilterService(ctx context.Context, s *site.Site, nodes ...*lab.Node) (End, error) {
	return inSwitch(fmt.Sprintf("oifname @hit meta l4proto {tcp, udp} th dport %d drop", s.Port))(ctx, s, nodes...)
}

// BlockTCP is like a dead management network: beacons and adverts still pass.
func BlockTCP() Fault { return inSwitch(eitherWay("tcp dport 7440 drop", "tcp sport 7440 drop")) }

// BlockAgents is a firewall whose author forgot the cluster.
func BlockAgents() Fault {
	return inSwitch(eitherWay("meta l4proto {tcp, udp} th dport 7440 drop", "meta l4proto {tcp, udp} th sport 7440 drop", "ip protocol 112 drop"))
}

// SwitchReboot blocks the nodes' ports. At its end they open one after another.
func SwitchReboot(apart time.Duration) Fault {
	return func(ctx context.Context, s *site.Site, nodes ...*lab.Node) (End, error) {
		removeRules, err := BlockPort()(ctx, s, nodes...)
		open := func() (err error) {
			for i, n := range nodes {
				if i > 0 {
					err = errors.Join(err, lab.Wait(ctx, apart))
				}
				err = errors.Join(err, lab.Nft(ctx, s.Service, fmt.Sprintf("delete element bridge fault hit { %q }", n.Port.SwitchPort())))
			}
			return errors.Join(err, removeRules())
		}
		return open, err
	}
}

// eitherWay applies rules to the frames from and to the nodes.
func eitherWay(rules ...string) string {
	return strings.Join(slices.Insert(rules, 0, "iifname != @hit oifname != @hit accept"), "; ")
}

// inSwitch gives rules to the switch. The set @hit has the ports of the nodes.
func inSwitch(rules string) Fault {
	const table = `table bridge fault { set hit { type ifname; elements = { %s }; }
chain frames { type filter hook forward priority 0; %s; }; }`
	return func(ctx context.Context, s *site.Site, nodes ...*lab.Node) (End, error) {
		var ports []string
		for _, n := range nodes {
			ports = append(ports, fmt.Sprintf("%q", n.Port.SwitchPort()))
		}
		remove := func() error { return lab.Nft(ctx, s.Service, "delete table bridge fault") }
		return remove, lab.Nft(ctx, s.Service, fmt.Sprintf(table, strings.Join(ports, ", "), rules))
	}
}
