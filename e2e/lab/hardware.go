package lab

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Switches and routers that treat multicast as hardware does. Each function returns what undoes it, also beside an error.

// Membership is how long a switch that snoops remembers a report. Real ones take 260 s, and ask every 125 s.
const Membership = 3 * time.Second

// SnoopByMAC delivers a multicast MAC only to the ports that have reported its group lately, and drops a group without a
// member. A Linux bridge goes by the IP address instead. For the first Membership, each port counts as a member.
// bare are the ports from BarePort, of which the segment keeps no list.
func (s *Segment) SnoopByMAC(ctx context.Context, querier bool, bare ...*Port) (undo func() error, err error) {
	// The last three bytes of a group, or of the first one in a report, are those of its MAC.
	const table = `table bridge snooping {
	set members { typeof iifname . @ll,24,24; flags dynamic, timeout; timeout %[1]dms; }
	set young { type ifname; flags timeout; timeout %[1]dms; elements = { %[2]s }; }
	chain reports { type filter hook prerouting priority 0
		ip protocol igmp @th,0,8 { 0x12, 0x16 } update @members { iifname . @th,40,24 } drop
		ip protocol igmp @th,0,8 0x22 update @members { iifname . @th,104,24 } drop
		icmpv6 type mld-listener-report update @members { iifname . @th,168,24 } drop
		icmpv6 type mld2-listener-report update @members { iifname . @th,200,24 } drop
	}
	chain frames { type filter hook forward priority 0
		%[3]s
		oifname @young accept
		oifname . @ll,24,24 @members accept
		drop
	}
}`
	all := slices.Concat(s.ports, bare)
	var ports []string
	for _, p := range all {
		ports = append(ports, fmt.Sprintf("%q", p.switchPort))
	}
	undo, err = withTable(ctx, s, "bridge snooping", fmt.Sprintf(table, Membership.Milliseconds(), strings.Join(ports, ", "), passAllButGroups))
	if err != nil || !querier {
		return undo, err
	}
	for _, p := range all { // the bridge itself filters nothing
		err = errors.Join(err, p.SetPort("multicast_router", "2"))
	}
	removeTable := undo
	stop, failed := s.SnoopByAddress()
	return func() error { return errors.Join(removeTable(), stop()) }, errors.Join(err, failed)
}

// passAllButGroups accepts unicast, broadcasts, and the groups of the link and of neighbour discovery, which no switch filters.
const passAllButGroups = `ether daddr & 01:00:00:00:00:00 == 00:00:00:00:00:00 accept
		ether daddr ff:ff:ff:ff:ff:ff accept
		ether daddr & ff:ff:ff:ff:ff:00 == 01:00:5e:00:00:00 accept
		ether daddr & ff:ff:ff:ff:ff:00 == 33:33:00:00:00:00 accept
		ether daddr & ff:ff:ff:00:00:00 == 33:33:ff:00:00:00 accept`

// SnoopByAddress gives the bridge its default, which is snooping, and a querier. It filters from a second later on.
func (s *Segment) SnoopByAddress() (undo func() error, err error) {
	undo = func() error { return s.Set("multicast_snooping", "0") }
	return undo, errors.Join(s.Set("multicast_snooping", "1"), s.QuickQuerier())
}

// StopFlooding drops the frames to all multicast groups.
func (s *Segment) StopFlooding(ctx context.Context) (undo func() error, err error) {
	return s.filterGroups(ctx, "drop")
}

// LimitMulticast drops the frames to multicast groups beyond a rate, as storm control does.
func (s *Segment) LimitMulticast(ctx context.Context, perSecond int) (undo func() error, err error) {
	return s.filterGroups(ctx, fmt.Sprintf("limit rate over %d/second drop", perSecond))
}

func (s *Segment) filterGroups(ctx context.Context, rule string) (undo func() error, err error) {
	const table = "table bridge groups {\nchain frames { type filter hook prerouting priority 0\n%s\n%s\n}\n}"
	return withTable(ctx, s, "bridge groups", fmt.Sprintf(table, passAllButGroups, rule))
}

// FollowRFC1812 replaces the router by one that believes no ARP packet with a multicast MAC.
func (r *Router) FollowRFC1812(ctx context.Context) (undo func() error, err error) {
	const table = "table arp rfc1812 { chain input { type filter hook input priority 0; arp saddr ether & 01:00:00:00:00:00 != 00:00:00:00:00:00 drop; }; }"
	undo, err = withTable(ctx, r.Namespace, "arp rfc1812", table)
	return undo, errors.Join(err, r.ForgetNeighbours())
}

// DropQueries is the part of ufw and firewalld that keeps the kernel from answering a querier.
func (n *Namespace) DropQueries(ctx context.Context) (undo func() error, err error) {
	const table = "table inet queries { chain input { type filter hook input priority 0; meta l4proto igmp drop; icmpv6 type mld-listener-query drop; }; }"
	return withTable(ctx, n, "inet queries", table)
}

func withTable(ctx context.Context, h Host, name, table string) (remove func() error, err error) {
	return func() error { return Nft(ctx, h, "delete table "+name) }, Nft(ctx, h, table)
}
