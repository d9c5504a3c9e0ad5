package iface

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/spec"
)

// A virtual IP waits until the machine has configured its interface. NetworkManager takes any address on
// an idle interface for somebody else's configuration, and never activates its own profile again. avahi
// publishes an interface's only address, and so do the other nodes, which costs them their names. Nothing is
// lost by waiting: without an address or a route, no reply leaves by the interface.

// settleTime is how long a network manager gets to configure an interface that has a carrier. For that time a node also
// keeps its clients: `networkctl reconfigure` is no failure.
const settleTime = 3 * time.Second

// networkManagerDevices has a file for each interface that NetworkManager knows, named by its index.
const networkManagerDevices = "/run/NetworkManager/devices"

// A setup is what the machine has done for an interface, as one virtual IP sees it.
type setup struct {
	v6, present bool // of the virtual IP
	carrier     bool
	// An address of the node's own that is not link-local: of the virtual IP's family, and of the other.
	own, ownOther bool
	had, hadOther bool // at any time since the agent started
	tentative     bool // duplicate address detection runs for an own address
	routed        bool // a route of the family leaves by the interface
	managerIdle   bool // NetworkManager manages the interface, and has no active profile for it
	settled       bool // the network manager has had its time
}

// Reasons to wait. They follow the name of the interface.
var (
	errNoCarrier   = errors.New("has no carrier")
	errUnsettled   = errors.New("is not configured yet")
	errOwnLost     = errors.New("has lost its own address: restore that, or add a route to the clients by this interface")
	errManagerIdle = errors.New("waits for NetworkManager: activate a profile for it, or add a route to the clients by this interface")
)

// whyWait returns nil if the interface may have the virtual IP.
func (u setup) whyWait() error {
	switch {
	case u.own:
		return nil
	case !u.carrier:
		return errNoCarrier
	case u.present && !u.had:
		return nil
	case u.tentative:
		return errUnsettled
	case u.routed:
		return nil
	case u.had && !u.v6, (u.had || u.hadOther) && !u.ownOther: // IPv6 can do with a link-local address
		return errOwnLost
	case u.managerIdle && !u.ownOther:
		return errManagerIdle
	case !u.settled:
		return errUnsettled
	}
	return nil
}

// A side is one address family of an interface.
type side struct {
	index int
	v6    bool
}

// A wait is the state of one virtual IP that waits for its interface.
type wait struct {
	why   error     // nil: the address stays for a route alone
	since time.Time // with a carrier
}

// ofNode reports whether the address shows that the machine has configured its interface. The kernel and DHCP
// clients make up link-local ones.
func (a assigned) ofNode() bool {
	return !a.shared() && a.ip.IsGlobalUnicast() && a.Flags&unix.IFA_F_DADFAILED == 0
}

// setupOf looks at an interface with its addresses, and remembers the node's own.
func (s *Addresses) setupOf(link netlink.Link, shared netip.Addr, here []assigned) (u setup, err error) {
	at := link.Attrs()
	u.v6 = shared.Is6()
	u.present = len(copiesOf(shared, here)) > 0
	u.carrier = at.RawFlags&unix.IFF_LOWER_UP != 0
	for _, a := range here {
		switch same := a.ip.Is6() == u.v6; {
		case !a.ofNode():
		case a.Flags&unix.IFA_F_TENTATIVE != 0:
			u.tentative = u.tentative || same
		default:
			u.own, u.ownOther = u.own || same, u.ownOther || !same
			s.had[side{at.Index, a.ip.Is6()}] = true
		}
	}
	u.had, u.hadOther = s.had[side{at.Index, u.v6}], s.had[side{at.Index, !u.v6}]
	if u.own || !u.carrier {
		return u, nil
	}
	routes, err := s.routesBy(at.Index, u.v6)
	u.routed = slices.ContainsFunc(routes, leadsToClients)
	u.managerIdle = s.managerIdle(at.Index)
	return u, err
}

// managerIdle reads NetworkManager's state of an interface. The file names a profile once that is active.
func (s *Addresses) managerIdle(index int) bool {
	state, _ := os.ReadFile(filepath.Join(s.managerDevices, strconv.Itoa(index))) // none: not managed
	return strings.Contains(string(state), "\nmanaged=true") && !strings.Contains(string(state), "\nconnection-uuid=")
}

// hold reports whether a virtual IP has to wait for its interface, and then keeps it off. before is its wait at the
// last Put. The error is for a wait that the cluster has to know of.
func (s *Addresses) hold(link netlink.Link, a spec.Address, here []assigned, before map[netip.Addr]wait) (held bool, err error) {
	u, err := s.setupOf(link, a.Addr, here)
	if err != nil || u.own {
		return false, err
	}
	was, waited := before[a.Addr]
	now := wait{since: was.since}
	switch {
	case !u.carrier:
		now.since = time.Time{}
	case now.since.IsZero():
		now.since = time.Now()
	}
	lasting := u.carrier && time.Since(now.since) >= settleTime
	u.settled = lasting || !waited && !u.had
	now.why = u.whyWait()
	if now.why == nil && !u.had {
		return false, nil
	}
	s.waits[a.Addr] = now
	if u.carrier && !lasting { // the watch gets no messages about routes
		s.lookAgain = now.since.Add(settleTime)
	}
	if now.why == nil {
		return false, nil
	}
	if was.why == nil {
		s.log.Info("the virtual IP "+a.Addr.String()+" waits for "+a.Interface, "address", a.Addr.String(), "interface", a.Interface, "reason", now.why.Error())
	}
	for _, have := range here {
		if u.had && have.shared() && (have.ip == a.Addr || have.ip == spec.GroupOf(a.MAC)) {
			if err := s.remove(have); err != nil {
				return true, err
			}
		}
	}
	// The caller asks for the carrier by itself.
	if _, served := s.placed[a.Addr]; lasting || u.carrier && !served {
		return true, fmt.Errorf("interface %s %w", a.Interface, now.why)
	}
	return true, nil
}

// due says in words that a wait needs another Put, or returns "".
func (s *Addresses) due() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lookAgain.IsZero() || time.Now().Before(s.lookAgain) {
		return ""
	}
	return "a look at the interfaces since " + s.lookAgain.Format(time.StampMilli)
}

// dependsOn reports whether a change of the node's own addresses may begin or end a wait.
func (s *Addresses) dependsOn(changed assigned, removed bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !changed.ofNode() {
		return false
	}
	if !removed {
		return len(s.waits) > 0 || !s.had[side{changed.LinkIndex, changed.ip.Is6()}]
	}
	all, err := s.list()
	return err != nil || !slices.ContainsFunc(all, func(a assigned) bool {
		return a.LinkIndex == changed.LinkIndex && a.ip.Is6() == changed.ip.Is6() && a.ofNode()
	})
}
