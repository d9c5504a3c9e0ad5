package boot

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"time"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/host/firewall"
	"earshot/coordinator/api"
	"earshot/hashmode"
	"earshot/internal/text/words"
	"earshot/nft/spec"
)

// A port is the TCP port on which the nodes talk.
type port struct {
	// packets are what must pass: one of each other node, or of any host in this node's network.
	packets []firewall.Packet
	// used: somebody is turned away if it is closed.
	used bool
}

// Reachable returns an error if the firewall keeps all peers from this machine. Then it cannot join them.
func Reachable(ctx context.Context, cfg config.Config) error {
	for _, p := range nodePort(cfg, addresses(cfg.Peers)) {
		if f, closed := p.closed(firewall.Read(ctx)); closed && f.Severity == spec.Fail {
			return hint.Add(errors.New("on this machine "+f.What), f.Fix)
		}
	}
	return nil
}

// firewall finds ports that are closed, or will be after a boot.
func (m machine) firewall(ctx context.Context) []spec.Finding {
	nodes, rules := m.nodes(ctx), firewall.Read(ctx)
	later, findings := m.afterBoot(ctx, rules)
	if rules.Unlisted() != nil {
		findings = append(findings, spec.Finding{
			Severity: spec.Warn, What: "it is unknown whether the firewall blocks a port: " + rules.Unlisted().Error(),
			Fix: "while lo is down, and before Linux 5.16, each lease renewal changes the ruleset: bring lo up, or use a later kernel or a longer lease; `nft monitor` shows other changes",
		})
	}
	foresee := func(service string, packets ...firewall.Packet) {
		for _, packet := range packets {
			what, fix := later(packet)
			if what != "" {
				findings = append(findings, spec.Finding{Service: service, Severity: spec.Warn, What: what, Fix: fix})
				return
			}
		}
	}
	for _, p := range nodePort(m.cfg, nodes) {
		f, closed := p.closed(rules)
		if closed {
			findings = append(findings, f)
			continue
		}
		foresee("", p.packets...)
	}
	q := spec.FirewallQuery{Nodes: nodes}
	for _, d := range m.cfg.Services {
		q.Add(d.Name, d.Address.Addr(), d.Interface, d.Ports)
	}
	closed := map[spec.FirewallPort]bool{}
	for _, o := range rules.Obstacles(q) {
		findings = append(findings, findingOf(o))
		closed[o.FirewallPort] = closed[o.FirewallPort] || o.Kind == spec.PortClosed
	}
	for _, p := range q.Ports {
		if !closed[p] {
			foresee(p.Service, firewall.FromClient(p, nodes))
		}
	}
	return findings
}

func findingOf(o spec.Obstacle) spec.Finding {
	f := spec.Finding{Service: o.Service, Severity: spec.Warn, What: o.What(), Fix: o.Cure}
	if o.Kind != spec.PortClosed {
		return f
	}
	f.What += ", so this node's clients get no answer"
	if firewall.HasServer(o.FirewallPort) {
		f.Severity = spec.Fail
	}
	return f
}

func (p port) closed(rules firewall.Rules) (f spec.Finding, closed bool) {
	var to []string
	for _, packet := range p.packets {
		if block, blocked := rules.Blocks(packet); blocked {
			f = spec.Finding{Severity: spec.Warn, What: fmt.Sprintf("%s blocks %s", block.By(), packet.Ports), Fix: block.Cure(packet.Ports)}
			to = append(to, packet.From.Addr().String())
		}
	}
	switch {
	case len(to) == 0:
		return f, false
	case p.used:
		f.What += " from " + words.Names(to) + ", and the nodes need that port"
	default:
		f.What += ", so no other node can join"
	}
	if p.used && len(to) == len(p.packets) {
		f.Severity = spec.Fail
	}
	return f, true
}

var nftFile = regexp.MustCompile(`argv\[\]=\S*nft -f (/\S+)`)

// afterBoot returns a function that says why an open port is closed after a boot, or "". unknown says
// what it cannot tell.
func (m machine) afterBoot(ctx context.Context, rules firewall.Rules) (_ func(firewall.Packet) (what, fix string), unknown []spec.Finding) {
	var zones *firewall.Firewalld
	var file string
	var loaded firewall.Rules
	if m.hasSystemd() {
		if rules.Firewalld() {
			zones = firewall.AskFirewalld(ctx, firewall.Exec)
			if zones.Silent() {
				unknown = append(unknown, spec.Finding{
					Severity: spec.Warn, What: "firewalld does not answer, so it is unknown which ports are open after the next boot",
					Fix: "sudo firewall-cmd --permanent --list-all",
				})
			}
		}
		unit, _ := m.ShowOne(ctx, "UnitFileState,ExecStart", "nftables.service")
		if found := nftFile.FindStringSubmatch(unit["ExecStart"]); found != nil && unit["UnitFileState"] == "enabled" && zones == nil {
			file = found[1]
			loaded = firewall.ReadFile(ctx, file)
		}
	}
	return func(p firewall.Packet) (what, fix string) {
		if rules.Diverts(p) {
			return "", ""
		}
		if zones != nil && zones.Forgets(ctx, p) {
			return fmt.Sprintf("firewalld allows %s only until its next reload or the next boot", p.Ports), "sudo firewall-cmd --runtime-to-permanent"
		}
		if block, blocked := loaded.Blocks(p); blocked {
			return fmt.Sprintf("nftables blocks %s after the next boot", p.Ports), block.CureIn(file, p.Ports)
		}
		return "", ""
	}, unknown
}

// nodes are the addresses of the members, or of the peers if no agent tells.
func (m machine) nodes(ctx context.Context) []netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	s, _ := api.NewClient(m.cfg.Socket).Status(ctx)
	if len(s.Nodes) == 0 {
		return addresses(m.cfg.Peers)
	}
	var listen []string
	for _, n := range s.Nodes {
		listen = append(listen, n.Listen)
	}
	return addresses(listen)
}

// addresses leaves out host names.
func addresses(hosts []string) (all []netip.Addr) {
	for _, host := range hosts {
		if a, err := netip.ParseAddrPort(host); err == nil {
			all = append(all, a.Addr().WithZone(""))
		}
	}
	return all
}

// nodePort is the port for other nodes, if it is known. A node that is alone expects them in its network.
func nodePort(cfg config.Config, nodes []netip.Addr) []port {
	listen, _ := cfg.ResolveListen()
	own, err := netip.ParseAddrPort(listen)
	iface, network := networkOf(own.Addr())
	if err != nil || !network.IsValid() || own.Addr().IsLoopback() {
		return nil
	}
	packet := firewall.Packet{
		From: network, NotFrom: []netip.Addr{own.Addr()}, To: own.Addr(), Interface: iface,
		Ports: hashmode.Ports{Protocol: "tcp", First: own.Port(), Last: own.Port()},
	}
	var p port
	for _, node := range nodes {
		if node == own.Addr() || node.Is4() != own.Addr().Is4() {
			continue
		}
		from := packet
		from.From = netip.PrefixFrom(node, node.BitLen())
		if !network.Contains(node) {
			from.Interface = ""
		}
		p.packets, p.used = append(p.packets, from), true
	}
	if !p.used {
		if network.IsSingleIP() { // as from DHCPv6
			packet.From, packet.Interface = netip.PrefixFrom(own.Addr(), 0).Masked(), ""
		}
		p.packets = []firewall.Packet{packet}
	}
	return []port{p}
}

func networkOf(own netip.Addr) (iface string, network netip.Prefix) {
	all, _ := net.Interfaces()
	for _, i := range all {
		networks, _ := i.Addrs()
		for _, a := range networks {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr() == own {
				return i.Name, p.Masked()
			}
		}
	}
	return "", netip.Prefix{}
}
