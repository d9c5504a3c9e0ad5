package importer

import (
	"net/netip"
	"slices"
	"strings"

	"earshot/hashmode"
)

// This file keeps what a load balancer guaranteed although no line of its config says so.

const (
	closedNote = "only these ports reached the real servers, so all others of the address are closed, sshd's too"
	openNote   = "TODO: every port of the real servers is open at this address, sshd's too. Name all ports that clients need, and write other_ports: closed"
	joinedNote = "a client had the same server on all these ports, so they are one service. A node that fails one check gives up all of them"

	localClients = "programs on each machine reached a working server at this address. With local_clients they reach a ready node's listen address while their own server fails"
)

// joinAffine makes one service of those that sent a client to the same server. Each service has a map of its own.
func (d *draft) joinAffine() {
	first := map[netip.Addr][]*service{}
	d.services = slices.DeleteFunc(d.services, func(s *service) bool {
		i := slices.IndexFunc(first[s.address], s.goesWith)
		if i < 0 {
			first[s.address] = append(first[s.address], s)
			return false
		}
		return first[s.address][i].join(s, joinedNote)
	})
}

// goesWith reports whether both hashed the client's address over the same servers. Persistence alone is per port.
func (s *service) goesWith(o *service) bool {
	return s.hashed && o.hashed && s.doubt == "" && o.doubt == "" && s.writer == o.writer && len(s.ports) > 0 && len(o.ports) > 0 &&
		slices.Equal(s.keys, o.keys) && s.draft.spend(len(s.nodes)) && slices.Equal(s.nodes, o.nodes)
}

// join takes in another service, unless the two are too large for one.
func (s *service) join(o *service, why string) bool {
	ports, err := parsePorts(append(s.portNames(), o.portNames()...))
	if err != nil || len(s.checks)+len(o.checks) > mostChecks {
		return false
	}
	s.ports, s.ftp, s.servers = ports, s.ftp || o.ftp, append(s.servers, o.servers...)
	for _, check := range o.checks {
		if !slices.Contains(s.checks, check) {
			s.checks = append(s.checks, check)
		}
	}
	for _, r := range o.notes.list {
		s.notes.add(r)
	}
	s.note(o.from, strings.Join(o.portNames(), " "), why)
	return true
}

// closeOtherPorts hides what the load balancer did not pass. all are the services of the address.
func (s *service) closeOtherPorts(all []*service) {
	switch {
	case !s.direct || len(s.ports) == 0:
	case slices.ContainsFunc(all, func(o *service) bool { return !o.direct || o.isFTP() }): // their ports are not all known
		s.note(s.from, "", openNote)
	default:
		s.set(s.from, "other_ports", "closed")
		s.note(s.from, "", closedNote)
	}
}

// noteChecks says where a check asks less than the load balancer did, or elsewhere.
func (s *service) noteChecks() {
	has := func(parts ...string) bool {
		return slices.ContainsFunc(s.checks, func(check string) bool {
			return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(check, part) })
		})
	}
	if s.direct && has(local, "::1", "banner: ") {
		s.note(s.from, "", "TODO: the old check went to each server's own address, and this one to loopback. If the server does not listen there, write this-node")
	}
	if s.direct && has("banner: mysql") {
		s.note(s.from, "", "this check does not log in, so MySQL counts each one in Aborted_connects")
	}
}

func (s *service) noteLocalClients() {
	if s.value("local_clients") != "" {
		s.note(s.from, "", localClients)
	}
}

// noteGroups names the servers of each service that did not run on all. The files do not have the nodes' names.
func (d *draft) noteGroups() {
	peers, _ := d.peers()
	for _, s := range d.services {
		if len(s.nodes) == 0 || len(s.nodes) >= len(peers) {
			continue
		}
		var own []string
		for _, ip := range s.nodes {
			own = append(own, ip.String())
		}
		s.note(s.from, strings.Join(own, " "), "TODO: only these machines served it. Write their names as nodes: [NAME, NAME], or all nodes serve it")
	}
}

// noteIKE warns of IKE's two ports in different services: a client begins on one, and goes on with the other.
func (s *service) noteIKE(all []*service) {
	natT := hashmode.Ports{Protocol: "udp", First: 4500, Last: 4500}
	if s.hasPort("udp/500") && slices.ContainsFunc(all, func(o *service) bool { return o != s && slices.ContainsFunc(o.ports, natT.Meets) }) {
		s.note(s.from, "", "TODO: IKE needs udp/500 and udp/4500 on one node. Write both ports into one service, with hash: sourceip")
	}
}
