package handshake

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/netcheck"
	"earshot/coordinator/readiness/clustermac"
	"earshot/coordinator/status/warning"
	"earshot/internal/supervisor"
	"earshot/nft/spec"
)

// No sample shows frames that never come. But their sender gives itself away: it keeps asking for the virtual IP by ARP
// or neighbour discovery (H7), or it sends to one node's own MAC (H8). No other node is better off then, so the status
// warns.

// An address is what this node has seen of the way to a virtual IP. Its methods read no clock.
type address struct {
	spec.Address
	shared   bool // other nodes have buckets of it
	standsBy bool // the address has one active node, and that is not this node

	arrived       map[[6]byte]time.Time // when a sample last came the right way, by sender
	misdirected   series                // samples that came to this node's own MAC
	misdirectedBy [6]byte
	askers        map[netip.Addr]*asker
	gateway       netip.Addr
	gatewayAt     time.Time // the last look-up
	probing       bool      // an asker is being probed
	tests         gatewayTests
	pings         *pings // of its network; nil without a cluster MAC
	hosts         hosts
	passed        passedPorts
	sign          clustermac.Kind // of the last step
}

// An asker is a host that asks for the virtual IP's MAC.
type asker struct {
	series
	mac      [6]byte
	answered bool // its first request was answered, so the series began anew
	probed   time.Time
	verdict  macVerdict
}

// A macVerdict says whether a host accepts the cluster MAC. A host that does asks only to watch the address.
type macVerdict int

const (
	macUnprobed macVerdict = iota
	macAccepted
	macRefused
	macUnknown // no probe can tell
)

// A hostProber is a Network that can probe a host from the cluster MAC. That takes up to half a second.
type hostProber interface {
	RefusesClusterMAC(a spec.Address, host netip.Addr) (bool, error)
}

// A series is a series of events without a long pause.
type series struct {
	first, last time.Time
	count       int
}

const (
	// A host that gets no answer asks again within askPause: Linux every second, Cisco every two. A host that gives up
	// after three requests, as a scanner does, is not reported.
	askPause      = 4 * time.Second
	minAskingTime = 3500 * time.Millisecond
	minRequests   = 4
	// probeAgain is the time between two probes of a host that keeps asking.
	probeAgain = 15 * time.Second
	// minMisdirected is how many samples give a warning. A frame may have been under way during a change of the mode.
	minMisdirected = 3
	// maxHosts limits memory when a host forges frames.
	maxHosts = 64
)

func (t *series) add(at time.Time, pause time.Duration) {
	if at.Sub(t.last) > pause {
		*t = series{first: at}
	}
	t.last = at
	t.count++
}

// arrive records the first packet of a sample.
func (a *address) arrive(now time.Time, s spec.Sighting) {
	// With relay rules, one node's MAC is as good as the cluster MAC (rule U9). So it is for a node that serves alone (N9).
	if a.shared && !a.Relay().On() && !bytes.Equal(s.To[:], a.MAC) && s.To != [6]byte{} {
		a.misdirected.add(now, window)
		a.misdirectedBy = s.From
		return
	}
	if s.From == a.misdirectedBy { // it has learned
		a.misdirected = series{}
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
		// Clients came after the first request. They must not hide a fault that begins a moment later.
		h.series, h.answered = series{}, true
	}
	h.mac = q.MAC
	h.add(q.At, askPause)
}

// cameWhileAsking reports whether a sample came while the host asked. A sample is dated when it is read, which is up to
// a step late.
func (h *asker) cameWhileAsking(now, arrived time.Time) bool {
	return arrived.Sub(h.first) > 2*idleStep && now.Sub(arrived) < longestQuiet
}

// goesUnanswered reports whether a host asks again and again, and sends nothing to the address.
func (a *address) goesUnanswered(now time.Time, h *asker) bool {
	return h.count >= minRequests && h.last.Sub(h.first) >= minAskingTime && !h.cameWhileAsking(now, a.arrived[h.mac])
}

// clientsCome reports whether any sample came while the host asked.
func (a *address) clientsCome(now time.Time, h *asker) bool {
	for _, arrived := range a.arrived {
		if h.cameWhileAsking(now, arrived) {
			return true
		}
	}
	return false
}

// keepsAsking returns a host that gets no answer, the gateway before all others. Some hosts ask all the time to
// watch the address. Where no probe tells them apart, a host counts only while no client comes.
func (a *address) keepsAsking(now time.Time) (host netip.Addr) {
	maps.DeleteFunc(a.askers, func(_ netip.Addr, h *asker) bool { return now.Sub(h.last) > askPause })
	for _, addr := range slices.SortedFunc(maps.Keys(a.askers), netip.Addr.Compare) {
		h := a.askers[addr]
		fails := h.verdict == macRefused || h.verdict == macUnknown && !a.clientsCome(now, h)
		switch {
		case !a.goesUnanswered(now, h):
		case addr == a.gateway:
			return addr
		case fails && !host.IsValid():
			host = addr
		}
	}
	return host
}

// nextProbe returns the host whose probe has been due for the longest time, if there is one.
func (a *address) nextProbe(now time.Time) (host netip.Addr) {
	oldest := now.Add(-probeAgain)
	for _, addr := range slices.SortedFunc(maps.Keys(a.askers), netip.Addr.Compare) {
		h := a.askers[addr]
		due := addr != a.gateway && a.goesUnanswered(now, h) && h.probed.Before(oldest)
		if due {
			host, oldest = addr, h.probed
		}
	}
	return host
}

// probeAsker starts a probe that is due. An address has one at a time, because switches limit ARP. The caller holds the lock.
func (m *Monitor) probeAsker(now time.Time, a *address) {
	host := a.nextProbe(now)
	if a.probing || !host.IsValid() {
		return
	}
	h, at := a.askers[host], a.Address
	a.probing = true
	h.probed = now
	m.work.Go(func() {
		verdict := macUnknown
		_ = supervisor.Do(Part, func() { verdict = m.probeHost(at, host) })
		m.mu.Lock()
		defer m.mu.Unlock()
		a.probing = false
		h.verdict = verdict
	})
}

func (m *Monitor) probeHost(at spec.Address, host netip.Addr) macVerdict {
	prober, able := m.Network.(hostProber)
	if !able {
		return macUnknown
	}
	refuses, err := prober.RefusesClusterMAC(at, host)
	switch {
	case err != nil:
		return macUnknown
	case refuses:
		return macRefused
	}
	return macAccepted
}

// findGateways looks up the gateways of addresses that somebody asks for.
func (m *Monitor) findGateways(now time.Time, questions []spec.Question) {
	for _, q := range questions {
		m.mu.Lock()
		a := m.addresses[q.About]
		due := a != nil && a.askers[q.Asker] != nil && now.Sub(a.gatewayAt) > window
		var at spec.Address
		if due {
			at = a.Address
			a.gatewayAt = now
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

// arrivalWarnings returns the warnings of all addresses, and starts the probes that are due. blind says that the node
// has no lease or has stood still, so that no host got an answer. The caller holds the lock.
func (m *Monitor) arrivalWarnings(now time.Time, blind bool) (all []warning.Warning) {
	for _, a := range m.addresses {
		if blind || a.standsBy {
			a.askers, a.tests = nil, gatewayTests{}
		}
		host := a.keepsAsking(now)
		gatewayAsks := host.IsValid() && host == a.gateway
		a.sign = clustermac.None
		if gatewayAsks || a.pings.areLost() {
			a.sign = clustermac.GatewayFails
		} else if host.IsValid() {
			a.sign = clustermac.NotLearned
		}
		ignored := a.Single() && a.tests.ignored >= minIgnored
		switch {
		case ignored && !gatewayAsks:
			all = append(all, a.ignoredWarning(now))
		case host.IsValid():
			all = append(all, a.askerWarning(now, host))
		}
		m.probeAsker(now, a)
		if a.shared && a.misdirected.count >= minMisdirected && now.Sub(a.misdirected.last) < window && !a.Relay().On() {
			a.sign = cmp.Or(a.sign, clustermac.NotLearned)
			all = append(all, warning.WrongMAC.Of(a.Addr.String(),
				"the host %s sends frames for %s to this node's MAC, so the other nodes' clients are not served: delete its ARP or neighbour entry for that address, or run `%s`",
				net.HardwareAddr(a.misdirectedBy[:]), a.Addr, netcheck.UnicastCommand(a.Services[0].Name)))
		}
	}
	if !blind {
		m.testGatewayIfDue(now)
		m.pingGatewaysIfDue(now)
	}
	warning.Sort(all)
	return all
}

// Signs are the reasons to test the cluster MACs: a host does not learn one.
func (m *Monitor) Signs() (all []clustermac.Sign) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, a := range m.addresses {
		if a.sign != clustermac.None && !a.Relay().Unicast && !a.Single() {
			all = append(all, clustermac.Sign{Address: a.Addr, Kind: a.sign})
		}
	}
	return all
}

func (a *address) askerWarning(now time.Time, host netip.Addr) warning.Warning {
	cure := fmt.Sprintf("it refuses the cluster MAC, or a switch port checks the MAC inside ARP: unless `earshot check` advises otherwise, run `%s`", netcheck.UnicastCommand(a.Services[0].Name))
	if a.Relay().Unicast {
		cure = "the replies do not reach it: " + netcheck.AllowAddress(a.Addr) + ", or exempt them from ARP inspection"
	}
	if host == a.gateway {
		return warning.Unresolved.Of(a.Addr.String(), "the gateway %s keeps asking for %s, so %s", host, a.Addr, cure)
	}
	h := a.askers[host]
	othersCome := a.clientsCome(now, h)
	sign := "no client comes"
	if othersCome {
		sign = "does not reply to ARP from the cluster MAC"
	}
	w := warning.Unresolved.Of(a.Addr.String(), "the host %s keeps asking for %s and %s, so probably %s", host, a.Addr, sign, cure)
	w.Clients = warning.MaybeClients
	if othersCome || h.verdict != macRefused { // it fails alone, or may only watch the address
		w.Severity = warning.Warn
	}
	return w
}
