package frames

import (
	"context"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/ethernet"
	"golang.org/x/net/icmp"
	"golang.org/x/sys/unix"

	"earshot/nft/frames/rawsock"
	"earshot/nft/frames/route"
	"earshot/nft/spec"
)

// The kernel answers a query for group members only if the firewall lets it in, and firewalld and ufw do not. A switch
// would then stop delivering the cluster MAC. So the agent answers too, by raw frames. A second report does no harm.

// A dialect is a version of IGMP or MLD. A querier ignores reports of a later version than its own.
type dialect int

const (
	igmp1 dialect = iota
	igmp2
	igmp3
	mld1
	mld2
)

// A query asks for the members of one group, or of all groups if it has the unspecified address.
type query struct {
	dialect
	group netip.Addr
}

const (
	// maxQueries is how many queries wait for their answer.
	maxQueries = 16
	// reportGap spaces the reports, because the CPU of a switch takes only some hundreds a second.
	reportGap = 4 * time.Millisecond
	// groupsPerReport fit into the smallest packet that IPv6 allows.
	groupsPerReport = 60
)

// ReportGroups reports this node's groups in the network of an address, as if a querier had asked. A switch that has
// rebooted knows no member until the next query.
//
// It does nothing without a querier. Switches then do not pass reports on, so that one which learns of a member stops
// flooding the group to the next switch.
func (t *Tester) ReportGroups(a spec.Address) { t.queriers.repeat(network{a.Interface, a.Addr.Is6()}) }

// answerQueries sends the reports that are asked for in a network, until ctx ends.
func (t *Tester) answerQueries(ctx context.Context, in network, out *rawsock.Tap) {
	queries := t.queriers.begin(in)
	for {
		select {
		case <-ctx.Done():
			return
		case q := <-queries:
			for _, frame := range t.reports(in, out.Interface.Index, q) {
				_ = send(out.Conn, frame) // the querier asks again
				<-time.After(reportGap)
			}
		}
	}
}

// reports answers a query.
func (t *Tester) reports(in network, index int, q query) (frames []ethernet.Frame) {
	groups := q.among(t.groupsIn(in))
	if len(groups) == 0 {
		return nil
	}
	_ = t.taps.ns.Do(func() error { // without the interface there is no group
		ifi, err := net.InterfaceByIndex(index)
		if err == nil {
			frames = q.reports(ifi.HardwareAddr, route.LinkSource(ifi, in.v6), groups)
		}
		return err
	})
	return frames
}

// groupsIn lists the groups of the cluster MACs in a network.
func (t *Tester) groupsIn(in network) (groups []netip.Addr) {
	if t.addresses == nil {
		return nil
	}
	for _, a := range t.addresses.Wanted() {
		if group := spec.GroupOf(a.MAC); a.Interface == in.ifname && !a.Single() && group.IsValid() && group.Is6() == in.v6 {
			groups = append(groups, group)
		}
	}
	slices.SortFunc(groups, netip.Addr.Compare)
	return slices.Compact(groups)
}

// among returns the groups that the query asks for.
func (q query) among(groups []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(groups, func(g netip.Addr) bool { return !q.group.IsUnspecified() && g != q.group })
}

// reports are the frames that name a host as a member of some groups (RFC 1112, 2236, 3376, 2710 and 3810).
func (d dialect) reports(mac net.HardwareAddr, from netip.Addr, groups []netip.Addr) (frames []ethernet.Frame) {
	header := make([]byte, 8)
	header[0] = [...]byte{igmp1: 0x12, igmp2: 0x16, igmp3: 0x22, mld1: 131, mld2: 143}[d]
	if d != igmp3 && d != mld2 {
		for _, g := range groups {
			groupAt := map[bool]int{false: 4, true: 8}[g.Is6()]
			frames = append(frames, groupFrame(mac, from, g, slices.Concat(header[:groupAt], g.AsSlice())))
		}
		return frames
	}
	routers := netip.AddrFrom4([4]byte{224, 0, 0, 22})
	if d == mld2 {
		routers = netip.MustParseAddr("ff02::16")
	}
	for some := range slices.Chunk(groups, groupsPerReport) {
		message := binary.BigEndian.AppendUint16(slices.Clone(header[:6]), uint16(len(some)))
		for _, g := range some {
			const excludesNoSource = 2
			message = append(append(message, excludesNoSource, 0, 0, 0), g.AsSlice()...)
		}
		frames = append(frames, groupFrame(mac, from, routers, message))
	}
	return frames
}

// groupFrame completes a message of IGMP or MLD with its checksum, a TTL of 1 and the Router Alert option.
func groupFrame(mac net.HardwareAddr, from, to netip.Addr, message []byte) ethernet.Frame {
	b := to.AsSlice()
	if to.Is6() {
		pseudo := icmp.IPv6PseudoHeader(from.AsSlice(), b)
		binary.BigEndian.PutUint32(pseudo[32:], uint32(len(message)))
		binary.BigEndian.PutUint16(message[2:], rawsock.Checksum(append(pseudo, message...)))
		alert := []byte{unix.IPPROTO_ICMPV6, 0, 5, 2, 0, 0, 1, 0}
		return ethernet.Frame{
			Source: mac, Destination: append(net.HardwareAddr{0x33, 0x33}, b[12:]...), EtherType: ethernet.EtherTypeIPv6,
			Payload: rawsock.IPPacketWithTTL(1, unix.IPPROTO_HOPOPTS, from, to, append(alert, message...)),
		}
	}
	binary.BigEndian.PutUint16(message[2:], rawsock.Checksum(message))
	alert := []byte{0x94, 4, 0, 0}
	p := rawsock.IPPacketWithTTL(1, unix.IPPROTO_IGMP, from, to, append(alert, message...))
	p[0], p[1], p[10], p[11] = 0x46, 0xc0, 0, 0 // the option belongs to the header
	binary.BigEndian.PutUint16(p[10:], rawsock.Checksum(p[:24]))
	return ethernet.Frame{Source: mac, Destination: net.HardwareAddr{1, 0, 0x5e, b[1] & 0x7f, b[2], b[3]}, EtherType: ethernet.EtherTypeIPv4, Payload: p}
}
