package frames

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/mdlayher/ethernet"
	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// A bridge that has the stealth MAC takes it for its own, and drops the node's frames to it. So these go to the
// ports directly, as if the bridge had flooded them.

// exits say how frames to a cluster MAC leave.
type exits struct {
	byPorts bool // otherwise by the interface
	ports   []exit
}

// An exit is a port that forwards.
type exit struct {
	index int
	tag   uint16 // the VLAN; 0 for none
}

// exitsTo looks at an interface of the present namespace. If the kernel reports no ports, frames leave by the interface
// itself.
func exitsTo(a spec.Address, index int) exits {
	if !spec.Stealth(a.MAC) || a.Relay().Unicast {
		return exits{}
	}
	link, _ := netlink.LinkByIndex(index)
	bridge, ok := link.(*netlink.Bridge)
	if !ok {
		return exits{}
	}
	request := nl.NewNetlinkRequest(unix.RTM_GETLINK, unix.NLM_F_DUMP)
	request.AddData(nl.NewIfInfomsg(unix.AF_BRIDGE))
	request.AddData(nl.NewRtAttr(unix.IFLA_EXT_MASK, nl.Uint32Attr(uint32(nl.RTEXT_FILTER_BRVLAN_COMPRESSED))))
	messages, err := request.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWLINK)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return exits{}
	}
	var all []bridgePort
	for _, m := range messages {
		all = append(all, parseBridgePort(m))
	}
	return exits{true, flooded(all, index, bridge.VlanFiltering != nil && *bridge.VlanFiltering)}
}

// A bridgePort is a port of a bridge, or the bridge's own interface.
type bridgePort struct {
	index, master int
	floods        bool // it forwards, also frames to unknown MACs
	vlans         []vlanRange
}

type vlanRange struct{ first, last, flags uint16 }

// parseBridgePort reads a struct ifinfomsg of the family AF_BRIDGE with its attributes.
func parseBridgePort(m []byte) (p bridgePort) {
	const forwarding = 3 // BR_STATE_FORWARDING
	if len(m) < unix.SizeofIfInfomsg {
		return p
	}
	p.index = int(binary.NativeEndian.Uint32(m[4:]))
	m = m[unix.SizeofIfInfomsg:]
	if master := conn.Attribute(m, unix.IFLA_MASTER); len(master) == 4 {
		p.master = int(binary.NativeEndian.Uint32(master))
	}
	is := func(kind uint16, want byte) bool {
		value := conn.Attribute(conn.Attribute(m, unix.IFLA_PROTINFO), kind)
		return len(value) == 1 && value[0] == want
	}
	p.floods = is(unix.IFLA_BRPORT_STATE, forwarding) && is(unix.IFLA_BRPORT_UNICAST_FLOOD, 1)
	conn.EachAttribute(conn.Attribute(m, unix.IFLA_AF_SPEC), func(kind uint16, value []byte) {
		if kind != nl.IFLA_BRIDGE_VLAN_INFO || len(value) < 4 {
			return
		}
		flags, id := binary.NativeEndian.Uint16(value), binary.NativeEndian.Uint16(value[2:])
		if flags&nl.BRIDGE_VLAN_INFO_RANGE_END != 0 && len(p.vlans) > 0 {
			p.vlans[len(p.vlans)-1].last = id
		} else {
			p.vlans = append(p.vlans, vlanRange{id, id, flags})
		}
	})
	return p
}

// flooded returns where a bridge sends an untagged frame of its own to an unknown MAC.
func flooded(all []bridgePort, bridge int, filtersVLANs bool) (ports []exit) {
	var own uint16
	for _, p := range all {
		for _, v := range p.vlans {
			if p.index == bridge && v.flags&nl.BRIDGE_VLAN_INFO_PVID != 0 {
				own = v.first
			}
		}
	}
	for _, p := range all {
		if p.master != bridge || !p.floods {
			continue
		}
		if !filtersVLANs {
			ports = append(ports, exit{index: p.index})
			continue
		}
		for _, v := range p.vlans {
			switch {
			case own < v.first || own > v.last:
			case v.flags&nl.BRIDGE_VLAN_INFO_UNTAGGED != 0:
				ports = append(ports, exit{index: p.index})
			default:
				ports = append(ports, exit{p.index, own})
			}
		}
	}
	return ports
}

// send sends a frame by a socket of the interface. It returns an error if the frame left by no port.
func (e exits) send(out *packet.Conn, f ethernet.Frame) error {
	if !e.byPorts {
		return send(out, f)
	}
	raw, err := out.SyscallConn()
	if err != nil {
		return err
	}
	failed := []error{errors.New("no port of the bridge forwards")}
	for _, p := range e.ports {
		f.VLAN = nil
		if p.tag != 0 {
			f.VLAN = &ethernet.VLAN{ID: p.tag}
		}
		data, err := f.MarshalBinary()
		if err != nil {
			return err
		}
		to := &unix.SockaddrLinklayer{Ifindex: p.index, Protocol: binary.NativeEndian.Uint16(data[12:])}
		closed := raw.Control(func(fd uintptr) { err = unix.Sendto(int(fd), data, unix.MSG_DONTWAIT, to) })
		if closed != nil {
			return closed
		}
		if err != nil {
			failed = append(failed, err)
		}
	}
	if len(failed) <= len(e.ports) {
		return nil
	}
	return errors.Join(failed...)
}

// knownExits are the exits of an interface at the last look.
type knownExits struct {
	exits
	due time.Time // of the next look; zero during one
}

// exitsLast is short, because spanning tree may block a port.
const exitsLast = 500 * time.Millisecond

// exitsTo remembers the exits of an interface. Only the first look is waited for: the kernel may take longer
// than a lease while guests start.
func (b *beacons) exitsTo(a spec.Address, index int) exits {
	if !spec.Stealth(a.MAC) || a.Relay().Unicast {
		return exits{}
	}
	look := func() (found exits) {
		_ = b.ns.Do(func() error { found = exitsTo(a, index); return nil }) // without a namespace nothing leaves
		lasts := exitsLast
		if !found.byPorts {
			lasts = ownAddrLasts
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		b.exits[index] = &knownExits{found, time.Now().Add(lasts)}
		return found
	}
	b.mu.Lock()
	known := b.exits[index]
	if known != nil && !known.due.IsZero() && time.Now().After(known.due) {
		known.due = time.Time{}
		go look()
	}
	b.mu.Unlock()
	if known == nil {
		return look()
	}
	return known.exits
}
