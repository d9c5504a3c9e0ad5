package iface

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	route "github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// Missing returns, in words, what others have taken away and the kernel does not report: cluster MACs and arp_announce.
// It also reports when an address has waited long enough for its interface. It returns "" if nothing is missing. What
// it cannot read, it leaves to the next Put. The kernel may take a second to reply while interfaces come and go, so no
// lock is held meanwhile.
func (s *Addresses) Missing() string {
	for {
		wanted := s.Wanted()
		missing := s.missing(wanted)
		// Each change makes a new slice. Equal contents would miss an address that went and came back.
		if now := s.Wanted(); missing == "" || len(now) == len(wanted) && &now[0] == &wanted[0] {
			return missing
		}
		// Put or Remove has been at work meanwhile.
	}
}

func (s *Addresses) missing(wanted []spec.Address) string {
	multicast, multicastErr := s.multicastMACs()
	var missing []string
	if due := s.due(); due != "" && len(wanted) > 0 {
		missing = append(missing, due)
	}
	looked := map[string]bool{}
	for _, a := range wanted {
		there, err := multicast[placeOf(a).String()], multicastErr
		if spec.Stealth(a.MAC) {
			there, err = s.hasStealthMAC(placeOf(a))
		}
		if err == nil && !there && !a.Absent() {
			missing = append(missing, placeOf(a).String())
		}
		if !a.Addr.Is4() || looked[a.Interface] {
			continue
		}
		looked[a.Interface] = true
		if now, err := s.readSetting(arpAnnounce(a.Interface)); err == nil && now < ownARPSource {
			missing = append(missing, "arp_announce of "+a.Interface)
		}
	}
	return strings.Join(slices.Compact(missing), ", ")
}

// A LinkWatch reads the kernel's messages about links and addresses. It is for one goroutine.
type LinkWatch struct {
	addresses *Addresses
	states    map[string]linkState // by name of the link
}

// linkState is the part of a link's state that matters here.
type linkState struct {
	index     int
	connected bool
	mac       string
	master    int    // index of the bond or bridge of which it is a port
	program   uint32 // of XDP; 0 for none
}

// WatchLinks returns a watch that knows the present state of the links.
func (s *Addresses) WatchLinks() *LinkWatch {
	w := &LinkWatch{addresses: s, states: map[string]linkState{}}
	links, err := s.links.LinkList()
	if err != nil {
		return w // the first message about each link then counts as a change
	}
	for _, l := range links {
		now := linkState{index: l.Attrs().Index, connected: conn.HasCarrier(l.Attrs().RawFlags), mac: string(l.Attrs().HardwareAddr), master: l.Attrs().MasterIndex}
		if l.Attrs().Xdp != nil {
			now.program = l.Attrs().Xdp.ProgId
		}
		w.states[l.Attrs().Name] = now
	}
	return w
}

// Concerns reports whether a message is about a change that matters to a virtual IP: its
// removal, another state of its interface, or a change of the node's own addresses there.
func (w *LinkWatch) Concerns(m route.Message) bool {
	switch m.Header.Type {
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		return w.linkChanged(m)
	case unix.RTM_NEWADDR, unix.RTM_DELADDR:
		a, ok := parseAddress(m.Data)
		return ok && w.addressChanged(a, m.Header.Type == unix.RTM_DELADDR)
	}
	return false
}

func (w *LinkWatch) addressChanged(a assigned, removed bool) bool {
	if slices.ContainsFunc(w.addresses.Wanted(), func(v spec.Address) bool {
		return !v.Absent() && (a.ip == v.Addr || a.ip == spec.GroupOf(v.MAC))
	}) {
		return removed
	}
	for name, state := range w.states {
		if state.index == a.LinkIndex && !a.marked && w.needs(name) {
			return w.addresses.dependsOn(a, removed) || a.ip.Is4() && w.addresses.outOfShape(a.LinkIndex)
		}
	}
	return false
}

func (w *LinkWatch) linkChanged(m route.Message) bool {
	name, now, ok := parseLink(m)
	if !ok {
		return false
	}
	// A renamed link has the same index.
	renamed := false
	maps.DeleteFunc(w.states, func(other string, s linkState) bool {
		gone := other != name && s.index == now.index
		renamed = renamed || gone && w.needs(other)
		return gone
	})
	was, known := w.states[name]
	if known && now.connected && !was.connected {
		w.addresses.forgetFailedNeighbours(now.index)
	}
	if m.Header.Type == unix.RTM_DELLINK {
		delete(w.states, name)
	} else {
		w.states[name] = now
	}
	return renamed || w.needs(name) && (!known || was != now)
}

// needs reports whether a virtual IP is on the interface.
func (w *LinkWatch) needs(ifname string) bool {
	return slices.ContainsFunc(w.addresses.Wanted(), func(a spec.Address) bool { return a.Interface == ifname })
}

func parseLink(m route.Message) (name string, state linkState, ok bool) {
	// Messages of other families are about ports of a bridge.
	if len(m.Data) < unix.SizeofIfInfomsg || m.Data[0] != unix.AF_UNSPEC {
		return "", state, false
	}
	state = linkState{
		index:     int(int32(binary.NativeEndian.Uint32(m.Data[4:8]))),
		connected: m.Header.Type == unix.RTM_NEWLINK && conn.HasCarrier(binary.NativeEndian.Uint32(m.Data[8:12])),
	}
	ad, err := route.NewAttributeDecoder(tail(m.Data, unix.SizeofIfInfomsg))
	if err != nil {
		return "", state, false
	}
	for ad.Next() {
		switch ad.Type() {
		case unix.IFLA_IFNAME:
			name = ad.String()
		case unix.IFLA_ADDRESS:
			state.mac = string(ad.Bytes())
		case unix.IFLA_MASTER:
			state.master = int(ad.Uint32())
		case unix.IFLA_XDP:
			ad.Nested(func(xdp *route.AttributeDecoder) error {
				for xdp.Next() {
					if xdp.Type() == nl.IFLA_XDP_PROG_ID {
						state.program = xdp.Uint32()
					}
				}
				return nil
			})
		}
	}
	return name, state, name != ""
}

func tail(b []byte, n int) []byte { return b[min(n, len(b)):] }

// forgetFailedNeighbours removes the neighbours on a link that have not replied, so that the next packet asks again.
// The kernel itself asks only once a second (net.ipv4.neigh.*.retrans_time_ms). After a short loss of the carrier, the
// node would reach no other node for that second, which is longer than a lease.
func (s *Addresses) forgetFailedNeighbours(index int) {
	const failed = unix.NUD_INCOMPLETE | unix.NUD_FAILED
	_ = s.ns.Do(func() error {
		for _, family := range []int{unix.AF_INET, unix.AF_INET6} {
			neighbours, err := netlink.NeighList(index, family)
			if err != nil {
				return err
			}
			for _, n := range neighbours {
				if n.State&failed != 0 {
					_ = netlink.NeighDel(&n) // it may have replied since
				}
			}
		}
		return nil
	})
}
