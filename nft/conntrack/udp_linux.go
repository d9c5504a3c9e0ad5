package conntrack

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/internal/sockets"
	"earshot/nft/conn"
	"earshot/nft/spec"
)

// UDPFlows lists the UDP flows in some buckets, which are by service name.
func (t *Table) UDPFlows(services []spec.Service, buckets map[string]hashmode.Set) ([]spec.UDPFlow, error) {
	vips, err := spec.ByAddress(services)
	if err != nil {
		return nil, err
	}
	var flows []spec.UDPFlow
	var servers []netip.AddrPort // of each flow: where the server's socket is, after DNAT
	err = t.list(func(e entry, _ []byte) {
		if e.protocol != unix.IPPROTO_UDP && e.protocol != unix.IPPROTO_UDPLITE {
			return
		}
		direction := addresses(vips).fromClient(e)
		service, bucket, ours := addresses(vips).bucketOf(e.protocol, direction)
		if !ours || !buckets[service].Has(bucket) {
			return
		}
		server := e.socket().server
		if direction != e.original { // the server sent the first packet
			server = direction.server
		}
		flow := spec.Flow{Protocol: spec.Protocol(e.protocol), Client: direction.client, Server: direction.server}
		flows = append(flows, spec.UDPFlow{Flow: flow, Service: service, Bucket: bucket, Offloaded: e.offloaded})
		servers = append(servers, server)
	})
	if err != nil {
		return nil, err
	}
	return flows, t.markClosed(flows, servers)
}

// markClosed sets Closed in those flows whose server is on this host and has no socket.
func (t *Table) markClosed(flows []spec.UDPFlow, servers []netip.AddrPort) error {
	local := map[netip.Addr]bool{}
	for i, f := range flows {
		addr := servers[i].Addr()
		if _, known := local[addr]; !known {
			local[addr] = addr == f.Server.Addr() || t.isLocal(addr)
		}
		flows[i].Closed = local[addr] && f.Protocol == spec.UDP
	}
	// The kernel's list may skip a socket while others come and go. So a socket must be missing twice.
	for range 2 {
		if !slices.ContainsFunc(flows, func(f spec.UDPFlow) bool { return f.Closed }) {
			break
		}
		bound, err := t.udpSockets()
		if err != nil {
			return err
		}
		has := map[netip.AddrPort]bool{}
		for i, to := range servers {
			if _, known := has[to]; !known {
				has[to] = slices.ContainsFunc(bound[to.Port()], func(l sockets.Listener) bool { return l.Takes(to.Addr()) })
			}
			flows[i].Closed = flows[i].Closed && !has[to]
		}
	}
	return nil
}

// isLocal reports whether an address is known to be this host's.
func (t *Table) isLocal(addr netip.Addr) bool {
	routes, err := t.links.RouteGet(addr.AsSlice())
	return err == nil && len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL
}

// Remove deletes the entries of some flows. Older kernels refuse that for a flow in a flowtable, which
// then stays.
func (t *Table) Remove(flows []spec.Flow) error {
	return changeEach(&t.lists, flows, appendRemove)
}

func appendRemove(m []byte, seq uint32, f spec.Flow) []byte {
	start := len(m)
	m = appendTuple(conn.StartMessage(m, messageDelete, unix.NLM_F_ACK, seq, familyOf(f), 0), f)
	conn.EndMessage(m, start)
	return m
}
