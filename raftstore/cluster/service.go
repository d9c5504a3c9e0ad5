package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"earshot/hashmode"
)

// Service is a virtual IP with its ports, and the owners of its buckets.
type Service struct {
	Definition
	Seed uint32 `json:"seed"`
	// Remapped is the index at which packets last changed their buckets; 0 for never. What an older
	// map says about a bucket is then about other clients.
	Remapped uint64 `json:"remapped,omitempty"`
	// ChecksSince is the index at which nodes were last told to pass the service's health check before
	// they get buckets; 0 for never. What a node says of an older state does not count for it.
	ChecksSince uint64 `json:"checks_since,omitempty"`
	// Map has one slot for each bucket.
	Map Map `json:"map"`
	// Shares are the nodes' shares when a bucket was last moved because of the load. The plan does
	// not make them even again.
	Shares map[string]Share `json:"shares,omitempty"`
	// Relay is zero unless the address is or was unicast.
	Relay Relay `json:"relay,omitzero"`
	// Main: this is the main service of its address, although another service comes first by name.
	Main bool `json:"main,omitempty"`
	// Barred are the nodes whose database may have other data than the active one, sorted (rule O8).
	Barred []string `json:"barred,omitempty"`
}

// Share is a node's part of a service.
type Share struct {
	Buckets int `json:"buckets"`
	// Weight is the node's weight at that time.
	Weight int `json:"weight"`
}

// Spec is the hash of the service.
func (s Service) Spec() hashmode.Spec {
	return hashmode.Spec{Mode: s.Hash, Buckets: s.Buckets, Seed: s.Seed, Prefix: s.Prefix}
}

// NamedPorts are the ports that the service names; none means every port.
func (s Service) NamedPorts() []string { return s.Ports }

// Definition is what the config says about a service. It is the same on all nodes.
type Definition struct {
	Name    string       `json:"name"`
	Address netip.Prefix `json:"address"`
	// Interface is the usual name of the interface. The config of a node can name another interface.
	Interface string        `json:"interface"`
	Hash      hashmode.Mode `json:"hash"`
	// Prefix is the length of a client's network in hash mode sourcenet, and 0 in all others.
	Prefix int `json:"prefix,omitempty"`
	// Ports are sorted, as in "tcp/80" or "esp"; none means everything that is sent to the address.
	Ports      []string      `json:"ports,omitempty"`
	Buckets    int           `json:"buckets"`
	MAC        string        `json:"mac"`
	MACMode    string        `json:"mac_mode"`
	Drain      time.Duration `json:"drain"`
	OnFail     string        `json:"on_fail"`
	QuorumLoss string        `json:"quorum_loss"`
	// Grace is how long a silent node keeps its open TCP connections. In a config file, see NoGrace.
	Grace time.Duration `json:"grace,omitempty"`
	// Balance is BalanceLoad, or empty for BalanceEven.
	Balance string `json:"balance,omitempty"`
	// Fallback is FallbackRefuse, or empty for FallbackKeep.
	Fallback string `json:"fallback,omitempty"`
	// MoveWhen is MoveWhenIdle, or empty for MoveWhenNow.
	MoveWhen string `json:"move_when,omitempty"`
	// UDPRepeat: a request may be served twice, so a successor keeps datagrams, too (rule K6).
	UDPRepeat bool `json:"udp_repeat,omitempty"`
	// UDPTimeout is how long an idle UDP flow is remembered; 0 for the kernel's setting.
	UDPTimeout time.Duration `json:"udp_timeout,omitempty"`
	// Nodes are the only ones that serve the service, sorted; none means all.
	Nodes []string `json:"nodes,omitempty"`
	// LocalClients is LocalClientsRedirect, or empty for LocalClientsLocal.
	LocalClients string `json:"local_clients,omitempty"`
	// OtherPorts is OtherPortsClosed, or empty for OtherPortsOpen.
	OtherPorts string `json:"other_ports,omitempty"`
	// Active is ActiveOne, or empty for ActiveAll.
	Active string `json:"active,omitempty"`
	// RoleBy says who decides which node is active. It is empty if the config never set it.
	RoleBy string `json:"role_by,omitempty"`
	// Follows names the service whose role this service shares.
	Follows string `json:"follows,omitempty"`
	// Checks and FallbackChecks are the health checks of nodes whose config file lacks the service.
	Checks         []Check `json:"check,omitempty"`
	FallbackChecks []Check `json:"fallback_check,omitempty"`
	// LocalCheck: the service has a health check that the cluster does not store, such as a program.
	// Only nodes whose config file has the service can serve it.
	LocalCheck bool `json:"local_check,omitempty"`
	// Managed: a command has made the service, so no config file is expected to have it.
	Managed bool `json:"managed,omitempty"`
	// Implied names the keys that a file lacks, and whose values follow from its ports or checks. It is never stored: see
	// Keeping.
	Implied []string `json:"-"`
}

// Definition.OnFail says what happens to the flows of a node that can no longer serve.
const (
	OnFailDrain = "drain" // they go on until they end
	OnFailCut   = "cut"   // they are reset
	// OnFailMoveUDP moves UDP flows to the new owner, and lets connections go on for a short time (rule P42).
	OnFailMoveUDP = "move_udp"
)

// Definition.MoveWhen says when a bucket leaves a node that can still serve it.
const (
	MoveWhenNow  = "now"  // at once; its open flows stay behind
	MoveWhenIdle = "idle" // when it has no flows, or when the drain time is over
)

// Definition.Balance says what the nodes' shares depend on.
const (
	BalanceEven = "even" // on the weights
	BalanceLoad = "load" // on the load, too
)

// Definition.Fallback says what happens to new flows while no node can serve the service.
const (
	FallbackKeep   = "keep"   // nodes accept them all the same
	FallbackRefuse = "refuse" // nodes reject them at once
)

// Definition.LocalClients says where a node's own programs and containers go while its server fails.
const (
	LocalClientsLocal    = "local"    // to this node all the same
	LocalClientsRedirect = "redirect" // to the own address of a node that is ready
)

// Definition.OtherPorts says what happens at ports of the virtual IP that no service names.
const (
	OtherPortsOpen   = "open"   // whatever listens there serves them (rule P22)
	OtherPortsClosed = "closed" // packets are dropped
)

// HardwareAddr is the cluster MAC, or nil if the text is none.
func (d Definition) HardwareAddr() net.HardwareAddr {
	mac, err := net.ParseMAC(d.MAC)
	if err != nil {
		return nil
	}
	return mac
}

// Differences lists, in words, the keys that differ in two definitions of a service.
func (d Definition) Differences(e Definition) []string {
	e.Interface = d.Interface
	if d.Follows != "" && d.Follows == e.Follows {
		e = e.WithRoleOf(d)
	}
	if reflect.DeepEqual(d, e) {
		return nil // the usual case, which each renewal of a lease asks for
	}
	var all []string
	other := e.Fields()
	for i, f := range d.Fields() {
		if have, want := fmt.Sprint(f.Value), fmt.Sprint(other[i].Value); have != want {
			all = append(all, fmt.Sprintf("%s: %s, not %s", f.Key, have, want))
		}
	}
	return all
}

// Fixed reports a change that a service cannot go through. Clients and routers know the address and
// the MAC, and would go on sending to the old ones.
func (d Definition) Fixed(e Definition) error {
	if d.MACMode == MACModeUnicast || e.MACMode == MACModeUnicast { // nodes accept both kinds of MAC (rule U9)
		e.MACMode = d.MACMode
	}
	for _, f := range [][3]any{{"address", d.Address.Addr(), e.Address.Addr()}, {"mac", d.MAC, e.MAC}, {"mac_mode", d.MACMode, e.MACMode}} {
		if f[1] != f[2] {
			return fmt.Errorf("the %s of %s %w from %v to %v", f[0], d.Name, ErrFixed, f[1], f[2])
		}
	}
	return nil
}

// Check reports what is wrong with the definition, by itself or beside the other services.
func (d Definition) Check(others map[string]Service) error {
	if err := d.checkValues(); err != nil {
		return fmt.Errorf("%w: service %s: %w", ErrDefinition, d.Name, err)
	}
	for _, other := range atAddress(others, d.Address.Addr()) {
		if err := d.checkBeside(other.Definition); err != nil {
			return fmt.Errorf("%w: %w", ErrDefinition, err)
		}
	}
	return nil
}

func (d Definition) checkValues() error {
	spec := hashmode.Spec{Mode: d.Hash, Buckets: d.Buckets, Prefix: d.Prefix}
	switch {
	case d.Name == "":
		return errors.New("it has no name")
	case !d.Address.IsValid():
		return errors.New("it has no address")
	case spec.Validate() != nil:
		return spec.Validate()
	case d.portTwice() != "":
		return fmt.Errorf("ports: %s is named twice", d.portTwice())
	case d.Prefix > d.Address.Addr().BitLen():
		return fmt.Errorf("prefix %d is longer than an address", d.Prefix)
	case d.HardwareAddr() == nil:
		return fmt.Errorf("mac %q is not a MAC address", d.MAC)
	case slices.ContainsFunc(d.Ports, hashmode.Portless) && d.Hash.SourcePort():
		return fmt.Errorf("esp and gre have no ports, so they need hash: %s or %s", hashmode.SourceIP, hashmode.SourceNet)
	case d.Grace < NoGrace || d.Grace > MaxGrace:
		return fmt.Errorf("grace: %v is out of range (0s to %v)", d.Grace, MaxGrace)
	case d.CheckUDPTimeout() != nil:
		return fmt.Errorf("udp_timeout: %w", d.CheckUDPTimeout())
	case len(d.Checks) > MaxChecks || len(d.FallbackChecks) > MaxChecks:
		return fmt.Errorf("it has more than %d health checks", MaxChecks)
	}
	return cmp.Or(d.checkSwitches(), d.checkActive())
}

// CheckUDPTimeout refuses a timeout that could end while a datagram waits in the queue of a bucket's new owner. Its
// former owner would have forgotten the flow, and both would serve it (rule P24).
func (d Definition) CheckUDPTimeout() error {
	const least, leastRepeated, most = 5 * time.Second, 2 * time.Second, 24 * time.Hour
	switch t := d.UDPTimeout; {
	case t == 0:
	case t%time.Second != 0 || t < leastRepeated || t > most:
		return fmt.Errorf("%v is out of range (whole seconds from %v to 24h, or 0s for the kernel's setting)", t, leastRepeated)
	case t < least && !d.UDPRepeat && !d.OneActive():
		return fmt.Errorf("with %v a move may have a request answered twice (use %v or more, or set udp_repeat: true)", t, least)
	}
	return nil
}

// portTwice returns a range that has a port in common with another one, or "".
func (d Definition) portTwice() string {
	// A range meets a later port in the first pass, or an earlier one in the second.
	backward := slices.Clone(d.Ports)
	slices.Reverse(backward)
	for _, ports := range [][]string{backward, d.Ports} {
		seen := hashmode.PortSet{}
		for _, port := range ports {
			if isRange(port) && seen.Meets(port) {
				return port
			}
			seen.Add(port)
		}
	}
	return ""
}

// checkBeside refuses two services of one address that both name a port (rule P22), or that do not have the same MAC.
// An address with one active node has one service (rule O6).
func (d Definition) checkBeside(e Definition) error {
	if d.Name == e.Name {
		return nil
	}
	both := sharedPorts(d.Ports, e.Ports)
	switch {
	case d.OneActive() || e.OneActive():
		return fmt.Errorf("services %s and %s share %s, but with active: one an address has one service; name all ports in it, or take another address",
			e.Name, d.Name, d.Address.Addr())
	case len(d.Ports) == 0 || len(e.Ports) == 0:
		both = []string{"every port"}
	case d.MAC != e.MAC:
		return fmt.Errorf("services %s and %s give %s two MACs, %s and %s", e.Name, d.Name, d.Address.Addr(), e.MAC, d.MAC)
	case len(both) == 0:
		return nil
	}
	return fmt.Errorf("services %s and %s both answer %s on %s", e.Name, d.Name, strings.Join(both, ", "), d.Address.Addr())
}

// sharedPorts returns the ports that overlap with one of others.
func sharedPorts(ports, others []string) []string {
	set, texts := hashmode.PortSet{}, map[string]bool{}
	for _, port := range others {
		set.Add(port)
		texts[port] = true
	}
	return slices.DeleteFunc(slices.Clone(ports), func(port string) bool { return !texts[port] && !set.Meets(port) })
}
