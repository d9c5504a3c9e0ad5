package importer

import (
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"earshot/cmd/earshot/setup/stateful"
	"earshot/coordinator/readiness/health"
	"earshot/coordinator/services/cleartext"
	"earshot/raftstore/cluster"
)

// This file has what makes an address unfit for sharing: a single writer, or routing.

const (
	oneMachine   = "active-active: all nodes serve it. For active/passive, set active: one"
	singleWriter = "only one machine at a time may write this data, and Earshot cannot fence a disk: keep the old cluster for it"
	noGateway    = "A virtual IP of Earshot is no gateway and no SNAT source: nothing is routed through it, and outgoing connections " +
		"from it fail. Keep the old cluster for an address that is used so"
	maybeGateway = "TODO: this may be a router's address. If clients do not just connect to it, remove the service. " + noGateway
)

var (
	// routerTool matches programs that run on redundant routers and firewalls.
	routerTool = regexp.MustCompile(`(?i)conntrackd|primary-backup|iptables|\bnft\b|snat|masquerade|ipsec|openvpn|gateway|(^|[^a-z])(gw|wan|route|router)([^a-z]|$)`)
	ftpServer  = regexp.MustCompile(`(?i)ftpd`)
)

// asksForPrimary is stateful.AsksForPrimary for a check in YAML.
func asksForPrimary(check string) bool {
	if !stateful.NamesPrimary(check) { // to parse every check would slow down a large import
		return false
	}
	var keys map[health.Kind]yaml.Node
	_ = yaml.Unmarshal([]byte(check), &keys) // examine reports a broken check
	return slices.ContainsFunc(health.Kinds(), func(kind health.Kind) bool {
		target, found := keys[kind]
		spec := health.Spec{Kind: kind, Target: target.Value, Expect: keys["expect"].Value}
		for _, word := range target.Content {
			spec.Command = append(spec.Command, word.Value)
		}
		return found && stateful.AsksForPrimary(spec)
	})
}

// dataStoreIn returns the name of a database, a file server or a broker in a text, or "".
func dataStoreIn(text string) string {
	return stateful.Named(text, stateful.Database, stateful.Disk, stateful.Broker)
}

func (s *service) isDataStore() bool {
	return slices.ContainsFunc(s.portNames(), isDataPort)
}

// isDataPort reports the port of a database, a file server or a broker.
func isDataPort(port string) bool { return stateful.At(port).Kind != stateful.None }

func isDiskPort(port string) bool { return stateful.At(port).Kind == stateful.Disk }

// refuseWriter refuses an address that is known to go with a disk, in whatever file.
func (d *draft) refuseWriter(at *line, address, data string) {
	host, _, _ := strings.Cut(address, "/")
	if ip, err := netip.ParseAddr(host); err == nil {
		d.exclusive[ip] = true
	}
	d.refuse(at, "%s goes with %s: %s", clean(host), clean(data), singleWriter)
}

// routes records that a statement uses an address as a gateway or as a source.
func (d *draft) routes(at *line, address string) {
	host, _, _ := strings.Cut(address, "/")
	if ip, err := netip.ParseAddr(host); err == nil && d.routing[ip] == nil {
		r := remarkAt(at, at.String(), maybeGateway)
		d.routing[ip] = &r
	}
}

// findGateways marks the virtual IPs that the machines seem to use as routers do. No format says so
// outright. The addresses of load balancers are not in question.
func (d *draft) findGateways(balanced map[netip.Addr][]*service) {
	vips := slices.DeleteFunc(slices.Clone(d.vips), func(v *vip) bool { return v.shared || balanced[v.address] != nil })
	first := map[string]*vip{}      // by file
	multihomed := map[string]bool{} // the file has virtual IPs on several interfaces
	for _, v := range vips {
		switch f := first[v.at.file]; {
		case v.iface == "":
		case f == nil:
			first[v.at.file] = v
		case f.address != v.address && f.iface != v.iface:
			multihomed[v.at.file] = true
		}
	}
	services, served := d.byAddress(), slices.Collect(maps.Keys(balanced))
	for _, v := range vips {
		subnet := subnetOf(v.address, v.length)
		behind := slices.ContainsFunc(d.behindNAT, subnet.Contains)
		inner := behind && !slices.ContainsFunc(served, subnet.Contains) // clients are on the director's other side
		wiredAsRouter := v.routes || (behind || multihomed[v.at.file]) && !testsServer(v.checks)
		namedAsRouter := routerTool.MatchString(v.context) || looksLikeGateway(v.address, v.length)
		for _, s := range services[v.address] {
			s.gateway = s.gateway || inner
			if inner || wiredAsRouter || namedAsRouter {
				s.note(v.at, v.at.String(), maybeGateway)
			}
		}
	}
}

func testsServer(checks []string) bool {
	return slices.ContainsFunc(checks, func(check string) bool { return !strings.Contains(check, "/operstate") })
}

// isGateway reports an address that the files use for routing, and at which they show no server.
func (s *service) isGateway() bool {
	return s.gateway || s.draft.routing[s.address] != nil && len(s.ports) == 0 && !testsServer(s.checks)
}

// doubtGateway says where the files use the address for routing, and comments out one that is for nothing else.
func (s *service) doubtGateway() {
	if r := s.draft.routing[s.address]; r != nil {
		s.notes.add(*r)
	}
	if s.isGateway() && s.doubt == "" {
		s.doubt = "Not shared, because it seems to be a gateway or a source address. TODO: uncomment it only if clients just connect to it:"
	}
}

// doubtOwnAddress looks at an address on which a HAProxy listens that stays. Only the failover cluster knows whether it is virtual.
func (s *service) doubtOwnAddress() {
	switch {
	case !s.bound || s.doubt != "":
	case len(s.draft.vips) == 0:
		s.note(s.from, "", "TODO: if a machine has this address as its own, write a free one here and in HAProxy's bind")
	default:
		s.doubt = "Not shared, because the old cluster did not move this address, so it may be a machine's own. TODO: uncomment it only if it is a virtual IP:"
	}
}

// subnetOf takes the usual length if it is unknown.
func subnetOf(ip netip.Addr, length int) netip.Prefix {
	if length == 0 {
		length = map[bool]int{true: 24, false: 64}[ip.Is4()]
	}
	return netip.PrefixFrom(ip, length).Masked()
}

// looksLikeGateway reports the first or last address of a subnet, which routers usually have.
func looksLikeGateway(ip netip.Addr, length int) bool {
	subnet := subnetOf(ip, length)
	return ip == subnet.Addr().Next() || ip.Is4() && !subnet.Contains(ip.Next().Next())
}

// hideLogins takes unicast for the ports with logins in clear text. The old cluster gave their frames to one machine.
func (d *draft) hideLogins() {
	for _, s := range d.services {
		if protocol := cleartext.At(s.portNames()); protocol != "" && s.value("active") == "" && s.value("mac_mode") == "" {
			s.set(s.from, "mac_mode", cluster.MACModeUnicast)
			s.note(s.from, "", "mac_mode: "+cleartext.Why(protocol))
		}
	}
}
