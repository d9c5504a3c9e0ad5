package lab

import (
	"fmt"
	"net"

	"github.com/vishvananda/netlink"
)

// BarePort returns the port of a host that configures its interface itself, and gets a new namespace at
// each boot. The last byte of its addresses is host. It has no cable until Attach.
func (s *Segment) BarePort(name string, host byte) *Port {
	return &Port{
		Device: s.device, segment: s, switchPort: name + "." + s.Name,
		MAC:  net.HardwareAddr{0x02, 0xea, s.number, 0, 0, host},
		Addr: withHost(s.Prefix, host), IPv6: withHost(s.IPv6, host),
	}
}

// Attach gives a namespace the port's interface, down and without addresses.
func (p *Port) Attach(n *Namespace) error {
	if err := p.segment.switches.Do(func() error { return p.addVeth(n) }); err != nil {
		return fmt.Errorf("plug %s into %s: %w", n.Name, p.segment.Name, err)
	}
	return nil
}

// Detach removes the cable and the interface.
func (p *Port) Detach() error {
	return p.segment.switches.Do(func() error {
		link, err := netlink.LinkByName(p.switchPort)
		if err != nil {
			return fmt.Errorf("find link %s: %w", p.switchPort, err)
		}
		return netlink.LinkDel(link)
	})
}
