package spec

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"earshot/hashmode"
)

// An Address is a virtual IP with all of its services.
type Address struct {
	Addr      netip.Addr
	Interface string
	MAC       net.HardwareAddr
	// Services has the main service first, and the others in the order of their names.
	Services []Service
}

// Single reports whether one node at a time has the address.
func (a Address) Single() bool { return len(a.Services) > 0 && a.Services[0].Single }

// GivesOwnMAC reports whether the node serves alone, and gives clients its own MAC.
func (a Address) GivesOwnMAC() bool { return len(a.Services) > 0 && a.Services[0].OwnMAC.valid() }

// GivenMAC is the MAC that clients get from this node, unless the address is unicast.
func (a Address) GivenMAC() net.HardwareAddr {
	if a.GivesOwnMAC() {
		return a.Services[0].OwnMAC[:]
	}
	return a.MAC
}

// Grace reports whether some connections to the address need no lease.
func (a Address) Grace() bool {
	return slices.ContainsFunc(a.Services, func(s Service) bool { return s.Grace })
}

// Absent reports whether one node at a time has the address, and this node is a standby.
func (a Address) Absent() bool { return a.Single() && a.Services[0].Absent }

// Addresses groups services by address. The services of an address must have the same interface and
// MAC, and different ports.
func Addresses(services []Service) ([]Address, error) {
	services = slices.Clone(services)
	slices.SortFunc(services, func(a, b Service) int {
		if a.Address == b.Address && a.Main != b.Main {
			return map[bool]int{true: -1, false: 1}[a.Main]
		}
		return cmp.Or(a.Address.Compare(b.Address), cmp.Compare(a.Name, b.Name))
	})
	var all []Address
	for _, s := range services {
		if n := len(all); n > 0 && all[n-1].Addr == s.Address {
			if err := all[n-1].join(s); err != nil {
				return nil, err
			}
			continue
		}
		all = append(all, Address{s.Address, s.Interface, s.MAC, []Service{s}})
	}
	return all, nil
}

// ByAddress returns the same as Addresses, by address.
func ByAddress(services []Service) (map[netip.Addr]Address, error) {
	all, err := Addresses(services)
	if err != nil {
		return nil, err
	}
	found := map[netip.Addr]Address{}
	for _, a := range all {
		found[a.Addr] = a
	}
	return found, nil
}

func (a *Address) join(s Service) error {
	first := a.Services[0]
	if s.Interface != a.Interface || s.MAC.String() != a.MAC.String() {
		return fmt.Errorf("%w: services %q and %q have address %s, but not the same interface and MAC", errInvalid, first.Name, s.Name, a.Addr)
	}
	for _, other := range a.Services {
		if both, all := hashmode.Overlap(other.Ports, s.Ports); all || len(both) > 0 {
			return fmt.Errorf("%w: services %q and %q overlap on %s", errInvalid, other.Name, s.Name, a.Addr)
		}
	}
	a.Services = append(a.Services, s)
	return nil
}

// Decider returns the service to which a packet belongs, and the hash that gives its bucket (rule
// P22).
func (a Address) Decider(protocol uint8, dport uint16) (Service, hashmode.Spec) {
	p := Protocol(protocol)
	if !p.HasPorts() {
		dport = 0 // conntrack has GRE's key there
	}
	return hashmode.Decide(a.Services, Port{Protocol: p, Number: dport}, p.HasPorts())
}

// A Place is where a node has a virtual IP.
type Place struct {
	Interface string
	MAC       net.HardwareAddr
}

func (p Place) String() string { return p.Interface + " " + p.MAC.String() }

// ParsePlace reads the text that String returns.
func ParsePlace(text string) (Place, error) {
	ifname, mac, ok := strings.Cut(text, " ")
	hw, err := net.ParseMAC(mac)
	if !ok || err != nil {
		return Place{}, fmt.Errorf("parse %q: want an interface and a MAC", text)
	}
	return Place{ifname, hw}, nil
}
