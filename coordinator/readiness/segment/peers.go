package segment

import (
	"context"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/internal/supervisor"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
)

// Path is where an agent answers a Request. An agent without the segment test answers 404, and so takes no part.
const Path = "/v1/segment"

// A Request asks a peer for its Report.
type Request struct {
	Node string `json:"node"`
	// Unheard says that the asking node misses the receiver's beacons. The receiver should then investigate, too.
	Unheard bool `json:"unheard,omitempty"`
	// Routes has the asking node's default routes that are missing or take a detour.
	Routes map[netip.Addr]Route `json:"routes,omitempty"`
}

// A Report is what a node sees of the segment. Times are ages, which need no common clock.
type Report struct {
	NotReady []string `json:"not_ready,omitempty"` // services
	// Unrepaired has the age of a server's failure on the node, by service, while nothing has shown a repair.
	Unrepaired map[string]time.Duration  `json:"unrepaired,omitempty"`
	Paths      map[netip.Addr]PathReport `json:"paths,omitempty"`
}

// A PathReport is about one virtual IP.
type PathReport struct {
	// Sending: the node has sent enough beacons in the last window for their loss to count.
	Sending bool `json:"sending,omitempty"`
	// Hears are the nodes whose beacons come, and Misses those whose beacons are known to be lost.
	Hears  []string `json:"hears,omitempty"`
	Misses []string `json:"misses,omitempty"`
	// CutOff: the node has found that it is on the wrong side.
	CutOff  bool              `json:"cut_off,omitempty"`
	Route   bool              `json:"route,omitempty"`
	Way     spec.Way          `json:"way,omitempty"`
	Gateway spec.GatewayState `json:"gateway,omitempty"`
	// Clients: a client frame has come since beacons are lost.
	Clients bool `json:"clients,omitempty"`
	// Several client frames came within the last Traffic, and none within the last Quiet. Zero means unknown.
	Traffic time.Duration `json:"traffic,omitempty"`
	Quiet   time.Duration `json:"quiet,omitempty"`
	// Reaches is the number of peers with which relayed frames pass in both directions.
	Reaches int `json:"reaches,omitempty"`
	// Hosts are clients of the node. Only a node with a worse route gets them, and then Helps is set. A report from before
	// that node asked with its route lacks it.
	Helps bool         `json:"helps,omitempty"`
	Hosts []netip.Addr `json:"hosts,omitempty"`
}

func (r PathReport) hears(node string) bool { return slices.Contains(r.Hears, node) }

// hearsAll reports that a node's beacons come on all paths.
func (r Report) hearsAll(node string) bool {
	for _, path := range r.Paths {
		if !path.hears(node) {
			return false
		}
	}
	return true
}

// A peer is another node that serves clients.
type peer struct {
	name, server, listen string
	out                  bool
	since                time.Time // since when it has been alive

	unheard  time.Time // when it last said that it misses this node's beacons
	silent   bool      // this node misses its beacons
	calling  bool
	calls    int       // since the trouble began or changed
	next     time.Time // no call before this time
	asked    time.Time // when the request for the report left
	answered time.Time
	report   Report
}

// serverFailedAfter reports that the peer's server has failed after some time, and may still be broken (N4).
func (p peer) serverFailedAfter(service string, t time.Time) bool {
	age, failed := p.report.Unrepaired[service]
	return failed && p.answered.Add(-age).After(t)
}

const (
	// quickCalls is how many requests go out at the pace of the beacons. A verdict takes fewer.
	quickCalls = 15
	// maxCalls limits the requests under way, so that a fault of a large cluster costs no lease.
	maxCalls = 8
)

// Routes adds the handler for the peers' requests.
func (m *Monitor) Routes(mux *http.ServeMux) { mux.Handle("POST "+Path, api.Serve(m.Answer)) }

// Answer implements Path.
func (m *Monitor) Answer(_ context.Context, q Request) (Report, error) {
	r := m.reportFor(q)
	m.addRouteFacts(r, q)
	return r, nil
}

func (m *Monitor) reportFor(q Request) Report {
	notReady, _ := m.Ready.NotReady()
	unrepaired := m.Ready.Unrepaired()
	m.Bus.Poll()
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.peers[q.Node]; p != nil && q.Unheard {
		p.unheard = now
	}
	r := Report{NotReady: slices.Sorted(maps.Keys(notReady)), Unrepaired: unrepaired, Paths: map[netip.Addr]PathReport{}}
	for addr, p := range m.paths {
		r.Paths[addr] = m.pathReport(now, p)
	}
	return r
}

// pathReport describes a path. The caller holds the lock.
func (m *Monitor) pathReport(now time.Time, p *path) PathReport {
	r := PathReport{
		Sending: p.sending(now, m.pace), CutOff: p.faulty() && p.fault.Cause != cause.Route,
		Route: p.route.present(), Way: p.route.last, Gateway: p.outside.gateway, Clients: p.outside.clients,
	}
	for name, h := range p.heard {
		switch {
		case h.missed:
			r.Misses = append(r.Misses, name)
		case now.Sub(h.at) < m.pace.Suspect():
			r.Hears = append(r.Hears, name)
		}
	}
	if p.unicast {
		r.Reaches = m.reaches(now, p, r.Hears)
	}
	if since := p.outside.traffic[0]; !since.IsZero() {
		r.Traffic = now.Sub(since)
	}
	if !p.outside.polled.IsZero() && !p.outside.partial {
		r.Quiet = now.Sub(p.outside.quiet)
	}
	return r
}

// ask sends the requests that are due.
func (m *Monitor) ask(ctx context.Context) {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	open := 0
	for _, p := range m.peers {
		if p.calling {
			open++
		}
	}
	for name, p := range m.peers {
		unheard, wanted := m.wantsReport(now, name, p)
		if unheard != p.silent {
			p.silent = unheard
			p.calls, p.next = 0, time.Time{}
		}
		switch {
		case !wanted:
			p.calls, p.next = 0, time.Time{}
			p.answered = time.Time{}
		case !p.calling && !now.Before(p.next) && open < maxCalls:
			open++
			p.calling = true
			listen, via := p.listen, m.intermediary(name, p.calls)
			q := Request{Node: m.Node, Unheard: unheard, Routes: m.doubtfulRoutes()}
			m.calls.Go(func() {
				err := supervisor.Do(Part, func() { m.call(ctx, name, p, listen, via, q) })
				if err != nil { // it has panicked
					m.mu.Lock()
					defer m.mu.Unlock()
					p.calling = false
				}
			})
		}
	}
}

// wantsReport reports whether a peer is not heard, and whether there is any reason to ask it. The
// caller holds the lock.
func (m *Monitor) wantsReport(now time.Time, name string, of *peer) (unheard, wanted bool) {
	for _, p := range m.paths {
		unheard = unheard || !m.hears(now, p, name)
		wanted = wanted || p.wantsRouteOf(name, of)
	}
	return unheard, wanted || unheard || now.Sub(of.unheard) < 2*m.pace.slow()
}

func (m *Monitor) call(ctx context.Context, name string, of *peer, listen, via string, q Request) {
	ctx, cancel := context.WithTimeout(ctx, m.pace.Window())
	defer cancel()
	asked := time.Now()
	r, err := m.fetch(ctx, name, listen, via, q)
	m.Bus.Poll()
	m.mu.Lock()
	defer m.mu.Unlock()
	of.calling = false
	of.calls++
	if of.calls >= quickCalls {
		of.next = asked.Add(m.pace.slow())
	}
	if err != nil || m.peers[name] != of {
		return
	}
	if r.hearsAll(m.Node) != of.report.hearsAll(m.Node) { // a fault has ended, and the next one may begin
		of.calls, of.next = 0, time.Time{}
	}
	of.asked, of.answered = asked, time.Now()
	of.report = r
	for addr, p := range m.paths {
		if r.Paths[addr].Sending {
			p.confirm(name, of, asked, m.pace)
		}
	}
}

// reports returns copies of the peers that have answered lately, by name.
func (m *Monitor) reports(now time.Time) []peer {
	m.mu.Lock()
	defer m.mu.Unlock()
	var all []peer
	for name, p := range m.peers {
		if now.Sub(p.answered) < m.pace.stale() {
			all = append(all, *p)
			all[len(all)-1].name = name
		}
	}
	slices.SortFunc(all, func(a, b peer) int { return strings.Compare(a.name, b.name) })
	return all
}
