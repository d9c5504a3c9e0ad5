package nft

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/frames"
	"earshot/nft/spec"
)

// A StandIn keeps a virtual IP on this machine while it passes from Earshot to keepalived. The address is on lo,
// because keepalived deletes it from its own interface when it starts, and adds it only seconds later.
type StandIn struct {
	ns      *conn.Namespace
	links   *netlink.Handle
	lo      netlink.Link
	address netlink.Addr
	service spec.Service
	// arp replies for an IPv4 address. With arp_ignore, which keepalived's use_vmac sets, the kernel does not reply for one on lo.
	arp io.Closer
}

// loopbackIndex is the index of lo in every network namespace.
const loopbackIndex = 1

// NewStandIn adds an address whose clients are on an interface. The kernel removes it after its life, should the
// process be killed.
func NewStandIn(ifname string, address netip.Addr, life time.Duration) (*StandIn, error) {
	clients, err := net.InterfaceByName(ifname)
	if err != nil {
		return nil, fmt.Errorf("interface %s: %w", ifname, err)
	}
	ns, links, err := openLinks()
	if err != nil {
		return nil, err
	}
	s := &StandIn{
		ns: ns, links: links, lo: &netlink.Device{Index: loopbackIndex, Name: "lo"},
		service: spec.Service{Address: address, Interface: ifname, MAC: clients.HardwareAddr},
	}
	s.address = netlink.Addr{IPNet: netlink.NewIPNet(address.AsSlice()), Flags: unix.IFA_F_NOPREFIXROUTE, ValidLft: int(life / time.Second)}
	err = links.AddrReplace(s.lo, &s.address)
	if err != nil {
		links.Close()
		return nil, errors.Join(fmt.Errorf("add address %s to lo: %w", address, err), ns.Close())
	}
	if address.Is4() {
		s.arp, _ = frames.AnswerARP(ns, ifname, address) // without it, the announcements still reach the clients
	}
	return s, nil
}

// Announce sends gratuitous ARP or an unsolicited NA with the interface's own MAC.
func (s *StandIn) Announce() error { return frames.Announce(s.ns, []spec.Service{s.service}) }

// Relieved reports whether another interface than lo has the address.
func (s *StandIn) Relieved() bool {
	all, _ := s.links.AddrList(nil, netlink.FAMILY_ALL) // the caller asks again
	return slices.ContainsFunc(all, func(a netlink.Addr) bool { return a.IP.Equal(s.address.IP) && a.LinkIndex != loopbackIndex })
}

// Close removes the address.
func (s *StandIn) Close() error {
	if s.arp != nil {
		s.arp.Close()
	}
	err := s.links.AddrDel(s.lo, &s.address)
	s.links.Close()
	return errors.Join(err, s.ns.Close())
}
