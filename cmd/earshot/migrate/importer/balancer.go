package importer

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// What keepalived, ldirectord and HAProxy have in common: a load balancer sends clients to real
// servers. With Earshot the real servers are the nodes, and no load balancer is left.
const (
	onRealServers = "runs on the real servers, which become the nodes: no director is left. They must be in the subnet of the virtual IP"
	wasGateway    = "TODO: with NAT the director was the gateway of the real servers: give them another one, and have them listen on the virtual IP"
	wasOnLoopback = "TODO: with direct routing the real servers have the virtual IP on lo: remove it there, and the ARP settings that hide it"
	otherPort     = "TODO: the server has another port than clients use: make it listen on the clients' port and adjust the check, or redirect the port on each node"
	oneServer     = "TODO: the files name one server, so nothing fails over. Run it on a second machine, and add that to peers"
	fallbackNote  = "Earshot has no fallback server: with fallback: refuse, clients are refused while no node passes its check"
	tunneled      = "the real servers are reached through tunnels, so they may be in other subnets, where they cannot hear the clients"
	noDirector    = "not needed: there is no director, and a hash of the client's address selects the node"
)

// realServer records a server behind a virtual service.
func (s *service) realServer(at *line, host, port, weight string) {
	s.direct = true
	s.node(at, host)
	if len(s.ports) == 1 && isPort(port) && !strings.HasSuffix(s.ports[0].String(), "/"+port) {
		s.note(at, clean(host+" "+port), otherPort)
	}
	s.servers = append(s.servers, weighted{at: at, host: host, weight: number(weight, 1)})
}

// forwarding says what the real servers must change, by the director's method: NAT or DR.
func (s *service) forwarding(at *line, host string, nat bool) {
	if !nat {
		s.note(at, "", wasOnLoopback)
		return
	}
	s.note(at, "", wasGateway)
	d := s.draft
	if ip, err := netip.ParseAddr(host); err == nil && len(d.behindNAT) < mostNodes && !slices.Contains(d.behindNAT, ip) {
		d.behindNAT = append(d.behindNAT, ip)
	}
}

// directorNote is for an ldirectord that a cluster manager started. Its config is read first.
func (d *draft) directorNote() string {
	if slices.ContainsFunc(d.services, func(s *service) bool { return s.direct }) {
		return "not imported: Earshot replaces the director"
	}
	return "TODO: Earshot replaces the director. Import its config in the same call: earshot import FILE ldirectord.cf"
}

// affinity sets the hash. A client that stayed with a server for some time stays for good.
func (s *service) affinity(at *line, sticky bool, netmask string) {
	length, ok := maskLength(netmask, s.address)
	switch {
	case !sticky:
		s.set(at, "hash", string(hashmode.SourceIPSourcePort))
	case netmask == "" || ok && length == s.address.BitLen():
		s.set(at, "hash", string(hashmode.SourceIP))
	case ok:
		s.set(at, "hash", string(hashmode.SourceNet))
		s.set(at, "prefix", strconv.Itoa(length))
	default:
		s.set(at, "hash", string(hashmode.SourceIP))
		s.note(at, clean(netmask), "not a netmask for this address: single clients stay on their node, but whole networks do not")
	}
}

// hashesSource reports whether an IPVS scheduler keeps a client on one server.
func hashesSource(scheduler string, withPort bool) bool {
	return (scheduler == "sh" || scheduler == "mh") && !withPort
}

func isScheduler(text string) bool {
	return isOneOf(strings.Fields("rr wrr lc wlc lblc lblcr dh sh mh sed nq fo ovf twos")...)(text)
}

// balancedWriter marks a single writer if the load balancer sent all clients to one server.
func (s *service) balancedWriter(scheduler string, servers int, checks []string) {
	switch {
	case scheduler == "fo":
		s.suspectWriter("the scheduler fo sent all clients to one server")
	case s.isDataStore() && servers < 2:
		s.suspectWriter("its port is that of a database or a broker, and one server had all clients")
	case slices.ContainsFunc(checks, asksForPrimary):
		s.suspectWriter("its check seems to select a primary")
	}
}

// keepFTPTogether makes the data connections of an FTP client reach the node of its control
// connection. IPVS did that by a helper module or by persistence.
func (s *service) keepFTPTogether(alone bool) {
	if !s.isFTP() {
		return
	}
	for i, k := range s.keys {
		if k[0] == "hash" && k[1] != string(hashmode.SourceNet) {
			s.keys[i][1] = string(hashmode.SourceIP)
		}
	}
	s.set(s.from, "move_when", cluster.MoveWhenIdle)
	s.note(s.from, "", "FTP opens several connections, so a client stays with one node while any of them is open")
	if !alone || s.value("hash") == string(hashmode.SourceNet) {
		s.note(s.from, "", "TODO: add the server's range of passive ports to ports, and to no other service")
	}
}

func (s *service) isFTP() bool {
	return s.ftp || s.hasPort("tcp/21") || s.hasPort("tcp/20-21") || s.hasPort("tcp/990")
}
