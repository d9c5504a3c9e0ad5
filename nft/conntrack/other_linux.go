package conntrack

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/conn"
	"earshot/nft/spec"
)

// OtherFlows lists the flows in some buckets that are not TCP. Has reports true for each of them.
func (t *Table) OtherFlows(services []spec.Service, buckets map[string]hashmode.Set) ([]spec.Flow, error) {
	vips, err := spec.ByAddress(services)
	if err != nil {
		return nil, err
	}
	var flows []spec.Flow
	err = t.list(func(e entry, body []byte) {
		if e.protocol == unix.IPPROTO_TCP {
			return
		}
		direction := addresses(vips).fromClient(e)
		if service, bucket, ours := addresses(vips).bucketOf(e.protocol, direction); !ours || !buckets[service].Has(bucket) {
			return
		}
		flow := spec.Flow{Protocol: spec.Protocol(e.protocol), Client: direction.client, Server: direction.server}
		if flow.Kind() == spec.ICMPFlow {
			flow = withQuery(flow, body)
		}
		flows = append(flows, flow)
	})
	return flows, err
}

// withQuery gives an ICMP flow the identifier, type and code of its entry, in place of ports.
func withQuery(f spec.Flow, body []byte) spec.Flow {
	id := uint16(attrICMPID)
	if f.Protocol == unix.IPPROTO_ICMPV6 {
		id = attrICMP6ID
	}
	proto := conn.Attribute(conn.AttributesOf(body), attrOriginal, attrTupleProto)
	field := func(kind uint16) uint16 { return uint16(number(conn.Attribute(proto, kind))) }
	f.Client = netip.AddrPortFrom(f.Client.Addr(), field(id))
	f.Server = netip.AddrPortFrom(f.Server.Addr(), field(id+1)<<8|field(id+2))
	return f
}
