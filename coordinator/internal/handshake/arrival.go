package handshake

import (
	"bytes"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/netcheck"
	"earshot/internal/warning"
	"earshot/nft/spec"
)

// No sample shows frames that never come. But their sender gives itself away: it keeps asking for the virtual IP
// (rule H7), or it sends to one node's MAC (rule H8). No other node is better off then, so the status warns.

// An address is what this node has seen of the way to a virtual IP. Its methods read no clock.
type address struct {
	spec.Address
	shared   bool // other nodes have buckets of it
	standsBy bool // another node is the active one, or none

	arrived     map[[6]byte]time.Time // when a sample last came the right way, by sender
	strays      trail                 // samples that came to this node's own MAC
	straySender [6]byte
	askers      map[netip.Addr]*asker
	gateway     netip.Addr
	gatewayAt   time.Time // the last look-up
}

type asker struct {
	trail
	mac      [6]byte
	answered bool // its first request was, so the trail began anew
}

// A trail is a series of events without a long pause.
type trail struct {
	first, last time.Time
	count       int
}

const (
	// A host that gets no answer asks again within askPause: Linux every second, Cisco every two. One that gives up
	// after three requests, as a scanner does, is not reported.
	askPause  = 4 * time.Second
	keepsFor  = 3500 * time.Millisecond
	keepsAsks = 4
	// minStrays is how many samples make a trail. A frame may have been under way during a change of the mode.
	minStrays = 3
	// maxHosts limits memory when a host forges frames.
	maxHosts = 64
)

func (t *trail) add(at time.Time, pause time.Duration) {
	if at.Sub(t.last) > pause {
		*t = trail{first: at}
	}
	t.last = at
	t.count++
}

// arrive takes in the first packet of a sample.
func (a *address) arrive(now time.Time, s spec.Sighting) {
	// With relay rules, one node's MAC is as good as the cluster MAC (rule U9).
	if !a.Relay().On() && !bytes.Equal(s.To[:], a.MAC) && s.To != [6]byte{} {
		a.strays.add(now, window)
		a.straySender = s.From
		return
	}
	if s.From == a.straySender { // it has learned
		a.strays = trail{}
	}
	if a.arrived == nil || len(a.arrived) >= maxHosts {
		a.arrived = map[[6]byte]time.Time{}
	}
	a.arrived[s.From] = now
}

func (a *address) hear(q spec.Question) {
	if a.askers == nil {
		a.askers = map[netip.Addr]*asker{}
	}
	if a.askers[q.Asker] == nil {
		if len(a.askers) >= maxHosts && q.Asker != a.gateway {
			return
		}
		a.askers[q.Asker] = &asker{}
	}
	h := a.askers[q.Asker]
	if h.count == 1 && !h.answered && a.arrived[q.MAC].After(h.first) {
		// Clients came after it. They must not hide a fault that begins a moment later.
		h.trail, h.answered = trail{}, true
	}
	h.mac = q.MAC
	h.add(q.At, askPause)
}

// keepsAsking returns a host that gets no answer, the gateway before all others. Some hosts ask all the time to
// watch the address, so another one counts only while no client comes.
func (a *address) keepsAsking(now time.Time) (host netip.Addr) {
	maps.DeleteFunc(a.askers, func(_ netip.Addr, h *asker) bool { return now.Sub(h.last) > askPause })
	for _, addr := range slices.SortedFunc(maps.Keys(a.askers), netip.Addr.Compare) {
		h := a.askers[addr]
		// A sample counts from when it was read, which is up to a step later.
		meanwhile := func(arrived time.Time) bool {
			return arrived.Sub(h.first) > 2*idleStep && now.Sub(arrived) < longestQuiet
		}
		switch {
		case h.count < keepsAsks, h.last.Sub(h.first) < keepsFor, meanwhile(a.arrived[h.mac]):
		case addr == a.gateway:
			return addr
		case !host.IsValid() && !slices.ContainsFunc(slices.Collect(maps.Values(a.arrived)), meanwhile):
			host = addr
		}
	}
	return host
}

// findGateways looks up the gateways of addresses that somebody asks for.
func (m *Monitor) findGateways(now time.Time, questions []spec.Question) {
	for _, q := range questions {
		m.mu.Lock()
		a := m.addresses[q.About]
		due := a != nil && a.askers[q.Asker] != nil && now.Sub(a.gatewayAt) > window
		var at spec.Address
		if due {
			at, a.gatewayAt = a.Address, now
		}
		m.mu.Unlock()
		if due {
			gateway := m.Network.GatewayOf(at)
			m.mu.Lock()
			a.gateway = gateway
			m.mu.Unlock()
		}
	}
}

// arrivalWarnings are those of all addresses. Nobody gets an answer without a lease. The caller holds the lock.
func (m *Monitor) arrivalWarnings(now time.Time, blind bool) (all []warning.Warning) {
	for _, a := range m.addresses {
		if blind || a.standsBy {
			a.askers = nil
		}
		if host := a.keepsAsking(now); host.IsValid() {
			all = append(all, a.askerWarning(host))
		}
		if a.shared && a.strays.count >= minStrays && now.Sub(a.strays.last) < window && !a.Relay().On() {
			all = append(all, warning.WrongMAC.Of(a.Addr.String(),
				"the host %s sends frames for %s to this node's MAC, so the other nodes' clients are not served: delete its ARP or neighbour entry for that address, or run `%s`",
				net.HardwareAddr(a.straySender[:]), a.Addr, netcheck.UnicastCommand(a.Services[0].Name)))
		}
	}
	warning.Sort(all)
	return all
}

func (a *address) askerWarning(host netip.Addr) warning.Warning {
	cure := fmt.Sprintf("it refuses the cluster MAC, or a switch port checks the MAC inside ARP: run `%s`", netcheck.UnicastCommand(a.Services[0].Name))
	if a.Relay().Unicast {
		cure = "the replies do not reach it: exempt the nodes' switch ports from ARP inspection and address filters"
	}
	if host == a.gateway {
		return warning.Unresolved.Of(a.Addr.String(), "the gateway %s keeps asking for %s, so %s", host, a.Addr, cure)
	}
	w := warning.Unresolved.Of(a.Addr.String(), "the host %s keeps asking for %s and no client comes, so probably %s", host, a.Addr, cure)
	w.Clients = warning.MaybeClients
	return w
}
