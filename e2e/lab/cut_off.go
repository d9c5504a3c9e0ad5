package lab

// CutOffClients loses all frames between a node and the other hosts of the clients' segment, as a port
// in the wrong VLAN does. The node keeps its carrier. Heal ends it.
func (l *Lab) CutOffClients(n *Node) error {
	var hosts []*Port
	for _, other := range l.Nodes {
		if other != n {
			hosts = append(hosts, other.Port)
		}
	}
	for _, c := range l.Clients {
		hosts = append(hosts, c.Port)
	}
	for _, r := range l.routers {
		hosts = append(hosts, r.Port)
	}
	for _, host := range hosts {
		l.cuts[cut{host.switchPort, n.Port.switchPort}] = true
		l.cuts[cut{n.Port.switchPort, host.switchPort}] = true
	}
	return l.applyCuts()
}
