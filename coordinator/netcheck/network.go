package netcheck

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"earshot/nft/spec"
)

// A network is the network of one service, as its nodes see it.
type network struct {
	service  string
	nodes    []node // those that could exchange test frames, by name
	findings []Finding
}

// A node has its name and what it received.
type node struct {
	name string
	spec.TestResult
	relay    *RelayResult // nil unless the address is unicast
	foreseen bool         // see Report.GatewayFails
}

func networkOf(service string, reports []Report) *network {
	n := &network{service: service}
	for _, r := range reports {
		for _, h := range r.Heard {
			switch {
			case h.Service != service:
			case h.Late:
				n.add(Finding{Severity: spec.Warn, Node: r.Node, What: "was too busy to exchange test frames in time", Mend: "run the test again"})
			case h.Error != "":
				n.add(Finding{
					Severity: spec.Fail, Node: r.Node, What: "cannot exchange test frames: " + h.Error,
					Mend: "ip link show dev " + h.Interface, Note: "on " + r.Node + ": the interface must exist and be up",
				})
			default:
				n.nodes = append(n.nodes, node{r.Node, h, r.relayOf(h.Address), slices.Contains(r.GatewayFails, h.Address)})
			}
		}
	}
	return n
}

func checkNetwork(service string, reports []Report) []Finding {
	n := networkOf(service, reports)
	if w, lossy := n.lossyPort(); lossy {
		n.add(Finding{Severity: spec.Warn, What: w.Text})
	}
	switch {
	case n.reachesNoNode():
		n.reportFilter()
		n.checkQuerier()
	case n.unicast():
		n.checkRelay()
		n.checkGateways()
	case len(n.nodes) > 0:
		n.checkDelivery()
		n.checkQuerier()
		n.checkSenders()
		n.checkReplies()
		n.checkGateways()
	}
	return n.findings
}

func (n *network) add(f Finding) {
	f.Service = n.service
	n.findings = append(n.findings, f)
}

func (n *network) ok(format string, args ...any) {
	n.add(Finding{Severity: spec.OK, What: fmt.Sprintf(format, args...)})
}

// mac returns the cluster MAC.
func (n *network) mac() string { return n.nodes[0].MAC }

// stealth reports whether the cluster MAC is a unicast MAC: then the second digit of its first byte
// is even.
func (n *network) stealth() bool { return strings.ContainsRune("02468ace", rune(n.mac()[1])) }

// checkQuerier tells whether a host asks for members of multicast groups. Only then do switches with
// IGMP or MLD snooping filter frames.
func (n *network) checkQuerier() {
	if n.stealth() {
		return // snooping is only about multicast MACs
	}
	if q := n.querier(); q != nil {
		n.ok("there is a multicast querier, so switches with snooping filter multicast frames%s", describe(q))
		return
	}
	var longest time.Duration
	for _, node := range n.nodes {
		longest = max(longest, node.Listening)
	}
	note := ""
	if longest < 125*time.Second {
		note = ". There may be one, because queriers are silent for up to 125 s"
	}
	n.ok("no multicast querier was heard for %s%s", longest.Round(time.Second), note)
}

// querier returns the querier that a node heard last, or nil.
func (n *network) querier() (last *spec.Querier) {
	for _, node := range n.nodes {
		for _, q := range node.Queriers {
			if last == nil || q.Ago < last.Ago {
				last = &q
			}
		}
	}
	return last
}

func describe(q *spec.Querier) string {
	if q == nil {
		return ""
	}
	return fmt.Sprintf(" (querier %s at %s, heard %s ago)", q.Address, q.MAC, q.Ago.Round(time.Second))
}

// checkSenders finds hosts and routers that send to the MAC of one node, because they learned it for
// the virtual IP.
func (n *network) checkSenders() {
	type wrong struct{ from, to string } // MACs
	var all []wrong
	receivers := map[wrong][]string{}
	right := map[string]bool{}
	for _, node := range n.nodes {
		for _, s := range node.Senders {
			right[s.MAC] = right[s.MAC] || s.Cluster > 0
			if w := (wrong{s.MAC, s.To}); s.Other > 0 {
				all, receivers[w] = append(all, w), append(receivers[w], node.name)
			}
		}
	}
	slices.SortFunc(all, func(a, b wrong) int { return strings.Compare(a.from+a.to, b.from+b.to) })
	for _, w := range slices.Compact(all) {
		n.add(Finding{
			Severity: spec.Fail,
			What: fmt.Sprintf("%s sends packets for %s to the MAC %s, not to the cluster MAC, so they reach only %s",
				n.host(w.from), n.nodes[0].Address, w.to, strings.Join(receivers[w], ", ")),
			Mend: fmt.Sprintf("ip neigh replace %s lladdr %s nud permanent dev DEVICE", n.nodes[0].Address, n.mac()),
			Note: "on that host, if it runs Linux; DEVICE is its interface to this network. " + otherDevices,
		})
	}
	for _, g := range n.gateways() {
		if right[g.MAC] {
			n.ok("the gateway %s (%s) sends to the cluster MAC", g.Address, g.MAC)
		}
	}
}

// host names the host with a MAC.
func (n *network) host(mac string) string {
	for _, g := range n.gateways() {
		if g.MAC == mac {
			return fmt.Sprintf("the gateway %s (%s)", g.Address, mac)
		}
	}
	return "the host " + mac
}

// gateways lists the default gateways of the nodes.
func (n *network) gateways() (all []spec.Gateway) {
	for _, node := range n.nodes {
		if g := node.Gateway; g != nil && !slices.Contains(all, *g) {
			all = append(all, *g)
		}
	}
	return all
}

// pings reports whether a gateway answers pings of a node.
func (n *network) pings(g spec.Gateway) bool {
	return slices.ContainsFunc(n.nodes, func(node node) bool { return node.GatewayPings && *node.Gateway == g })
}

// refuses reports whether a gateway answers no node's ARP request from the cluster MAC.
func (n *network) refuses(g spec.Gateway) bool {
	asked := slices.DeleteFunc(slices.Clone(n.nodes), func(node node) bool { return node.Gateway == nil || *node.Gateway != g })
	return len(asked) > 0 && !slices.ContainsFunc(asked, func(node node) bool { return !node.GatewayRefuses })
}

// sent counts the packets of the gateway with a MAC to the virtual IP: at the cluster MAC, and at others.
func (n *network) sent(mac string) (cluster, other int) {
	for _, node := range n.nodes {
		for _, s := range node.Senders {
			if s.MAC == mac || s.Gateway && node.Gateway != nil && node.Gateway.MAC == mac {
				cluster, other = cluster+s.Cluster, other+s.Other
			}
		}
	}
	return cluster, other
}

// fails reports a gateway that has not sent to the virtual IP the right way, although it should have, or is known
// not to learn that. An entry from the time before Earshot leads to one node's MAC, and proves nothing.
func (n *network) fails(g spec.Gateway) bool {
	cluster, other := n.sent(g.MAC)
	if n.unicast() {
		return n.pings(g) && cluster+other == 0
	}
	return cluster == 0 && (n.pings(g) || n.refuses(g) || other > 0)
}

// checkGateways finds default gateways that do not answer, or not at the virtual IP.
func (n *network) checkGateways() {
	for _, g := range n.gateways() {
		var nodes []string
		for _, node := range n.nodes {
			if node.Gateway != nil && *node.Gateway == g {
				nodes = append(nodes, node.name)
			}
		}
		if g.MAC == "" {
			n.add(Finding{
				Severity: spec.Warn,
				What:     fmt.Sprintf("the default gateway %s does not answer %s, so clients behind it are not served", g.Address, strings.Join(nodes, ", ")),
				Mend:     "ip route show default; ping -c 3 " + g.Address.String(),
				Note:     "on " + nodes[0] + ": check the address of the gateway, and whether it is up",
			})
			continue
		}
		switch _, other := n.sent(g.MAC); {
		case !n.fails(g), other > 0: // checkSenders names that
		case n.misses(g):
			n.add(Finding{
				Severity: spec.Fail, What: n.missedBy(g) + ", so clients behind it are not served", Mend: UnicastCommand(n.firstService()),
				Note: n.staticEntry(),
			})
		case !n.unicast() && n.refuses(g):
			n.add(Finding{
				Severity: spec.Warn, // it may have a static entry
				What: fmt.Sprintf("the default gateway %s ignores %s from the cluster MAC, or a switch port drops that. Without a static entry there, clients behind it are not served",
					g.Address, resolution(g.Address)),
				Mend: UnicastCommand(n.firstService()),
				Note: n.staticEntry(),
			})
		case n.unicast():
			n.add(Finding{
				Severity: spec.Warn, // it may also filter pings
				What:     fmt.Sprintf("the default gateway %s replies to the nodes, but not to the virtual IP, so clients behind it may not be served", g.Address),
				Mend:     "remove a static ARP entry for it on the gateway, and " + AllowAddress(n.nodes[0].Address),
			})
		default:
			n.add(Finding{
				Severity: spec.Warn, // it may also filter pings
				What: fmt.Sprintf("the default gateway %s replies to the nodes, but not to the virtual IP: it probably does not learn the cluster MAC by ARP, and then clients behind it are not served",
					g.Address),
				Mend: fmt.Sprintf("earshot check --for VENDOR, for an ARP entry of %s at %s", n.nodes[0].Address, n.mac()),
				Note: "or run `" + UnicastCommand(n.firstService()) + "`, which needs no cluster MAC",
			})
		}
	}
}

// staticEntry is the other cure for a gateway that does not learn the cluster MAC.
func (n *network) staticEntry() string {
	vip := n.nodes[0].Address
	return fmt.Sprintf("or see `earshot check --for VENDOR`, for an entry of %s at %s. If the ports filter addresses, first %s", vip, n.mac(), AllowAddress(vip))
}

// dropsReplies reports that no node can tell a client the cluster MAC. A host that sends there has a static entry.
func (n *network) dropsReplies() bool {
	dropped := false
	for _, node := range n.nodes {
		if node.PeerReplyPasses || node.hasClients() {
			return false
		}
		dropped = dropped || node.PeerReplyDropped
	}
	return dropped
}

// checkReplies is for networks without a gateway.
func (n *network) checkReplies() {
	if !n.dropsReplies() {
		return
	}
	vip := n.nodes[0].Address
	n.add(Finding{
		Severity: spec.Fail,
		What:     fmt.Sprintf("the nodes' switch ports drop %s from %s at the cluster MAC, so clients without a static entry are not served", resolution(vip), vip),
		Mend:     UnicastCommand(n.firstService()),
		Note:     "if the ports filter addresses, first " + AllowAddress(vip),
	})
}

func resolution(of netip.Addr) string {
	if of.Is6() {
		return "neighbour discovery"
	}
	return "ARP"
}

// Detours name the nodes whose replies to remote clients leave by another interface than their requests come by. Only
// some routers and firewalls drop those, so it is a warning.
func Detours(reports []Report) (findings []Finding) {
	for _, r := range reports {
		for _, h := range r.Heard {
			if h.RepliesBy == "" {
				continue
			}
			findings = append(findings, Finding{
				Severity: spec.Warn, Node: r.Node, Service: h.Service,
				What: fmt.Sprintf("replies from %s to other networks leave by %s, not by %s: a router that checks sources drops them", h.Address, h.RepliesBy, h.Interface),
				Mend: spec.ReplyRouteCommand(h.Address, h.Interface, h.Networks),
				Note: "if clients come through a router on " + h.Interface + ". ROUTER is its address; " + spec.StoreRoutes,
			})
		}
	}
	return findings
}
