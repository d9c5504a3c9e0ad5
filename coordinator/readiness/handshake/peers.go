package handshake

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/internal/supervisor"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// Where an agent answers other nodes.
const (
	ReportPath = "/v1/handshakes"
	SurveyPath = "/v1/handshake-ports"
)

// A Request asks a peer how it fares with a port.
type Request struct {
	Service string        `json:"service"`
	Port    string        `json:"port"`
	Since   time.Duration `json:"since,omitempty"` // count the samples that are not older
	// Test asks for a test handshake with the peer. Direct leaves the entry node out of it, because the entry is in doubt.
	Test   bool `json:"test,omitempty"`
	Whole  bool `json:"whole,omitempty"`
	Direct bool `json:"direct,omitempty"`
	// Host asks for the tally of the whole service instead, and for the route to that client.
	Host netip.Addr `json:"host,omitzero"`
}

// A Report answers a Request.
type Report struct {
	Completed int  `json:"completed,omitempty"`
	Failed    int  `json:"failed,omitempty"`
	Crowded   bool `json:"crowded,omitempty"`
	// Troubled: its own clients fail, on whatever port.
	Troubled bool      `json:"troubled,omitempty"`
	Test     spec.Step `json:"test,omitempty"`
	// Recent and HasRoute answer a request with a host.
	Recent   protocol.Handshakes `json:"recent,omitzero"`
	HasRoute bool                `json:"has_route,omitempty"`
}

const (
	// maxPeers is how many peers a node compares itself with.
	maxPeers = 3
	// callLimit is for a request that asks nothing of the network, and testLimit for one with test handshakes.
	callLimit, testLimit = time.Second, 4 * time.Second
)

// Routes adds the handlers for the peers' requests.
func (m *Monitor) Routes(mux *http.ServeMux) {
	mux.Handle("POST "+ReportPath, api.Serve(m.Answer))
	mux.Handle("POST "+SurveyPath, api.Serve(m.BusyPorts))
	mux.Handle("POST "+ClientPath, api.Serve(m.Client))
	mux.Handle("POST "+TestPath, api.Serve(m.Connect))
	mux.Handle("POST "+DatagramPath, api.Serve(m.SendDatagram))
}

// Answer implements ReportPath.
func (m *Monitor) Answer(ctx context.Context, q Request) (r Report, err error) {
	if q.Host.IsValid() {
		return m.reportTally(q)
	}
	at, err := spec.ParsePort(q.Port)
	if err != nil {
		return r, err
	}
	r, err = m.report(q, at)
	if err == nil && q.Test && !r.Troubled {
		r.Test = m.test(ctx, q.Service, at, q.Whole, q.Direct)
	}
	return r, err
}

func (m *Monitor) report(q Request, at spec.Port) (r Report, _ error) {
	faults, _ := m.Ready.Faults()
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.services[q.Service]
	if s == nil {
		return r, fmt.Errorf("%w %.64q", cluster.ErrUnknownService, q.Service)
	}
	r.Troubled = faults.Cause(s.name) != cause.None || s.troubled(now)
	if p := s.ports[at]; p != nil {
		r.Completed, r.Failed = p.outcomes.tally(now.Add(-q.Since))
		r.Crowded = p.outcomes.crowded(now)
	}
	return r, nil
}

// reports asks peers for their reports, and returns those that arrive.
func (m *Monitor) reports(ctx context.Context, peers []string, q Request) (all []Report) {
	limit := callLimit
	if q.Test {
		limit = testLimit
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for _, reply := range protocol.AskAll(ctx, peers, func(listen string) (r Report, err error) {
		err = m.Peers.Call(ctx, listen, ReportPath, q, &r)
		return r, err
	}) {
		if reply.Err == nil {
			all = append(all, reply.Answer)
		}
	}
	return all
}

// allTroubled reports that the clients of a service fail on the peers, too.
func (m *Monitor) allTroubled(ctx context.Context, service string, at spec.Port) bool {
	peers := m.somePeers(service)
	all := m.reports(ctx, peers, Request{Service: service, Port: at.String()})
	return len(all) > 0 && len(all) == len(peers) && !slices.ContainsFunc(all, func(r Report) bool { return !r.Troubled })
}

// others are the other living nodes with a kernel. The list begins after this node, so that all nodes get the
// same work. The caller holds the lock.
func (m *Monitor) others() (all []cluster.Node) {
	names := m.state.NodeNames()
	at, _ := slices.BinarySearch(names, m.Node)
	for _, name := range slices.Concat(names[at:], names[:at]) {
		if n := m.state.Nodes[name]; name != m.Node && !n.Witness && !n.Failed {
			all = append(all, n)
		}
	}
	return all
}

// readyPeers are the other nodes that serve a service. A node whose agent restarts still serves, but takes no buckets,
// so it counts only if restarting is set. The caller holds the lock.
func (m *Monitor) readyPeers(service string, restarting bool) []cluster.Node {
	return slices.DeleteFunc(m.others(), func(n cluster.Node) bool { return !n.Serves(service) || n.Restarting() && !restarting })
}

// somePeers are the addresses of a few nodes that could take a service.
func (m *Monitor) somePeers(service string) (listen []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := m.readyPeers(service, false)
	for _, n := range all[:min(len(all), maxPeers)] {
		listen = append(listen, n.Listen)
	}
	return listen
}

// A survey asks one peer after another which ports are in use. A node that has never had a client on a port cannot
// otherwise know that it misses them (H4).
type survey struct {
	last time.Time
	open bool
	turn int
}

// A node asks every slowSurvey. Until it has had a client, it asks every quickSurvey for slowSurvey after it has got
// buckets, or a sample on another port.
const quickSurvey, slowSurvey = time.Second, 10 * time.Second

// BusyPorts implements SurveyPath. It has the ports with completions lately, by service. A standby has those that
// it has just handed over.
func (m *Monitor) BusyPorts(context.Context, struct{}) (map[string][]string, error) {
	all := map[string][]string{}
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, s := range m.services {
		for _, p := range s.allPorts() {
			if time.Since(p.lastServed) < slowSurvey {
				all[name] = append(all[name], p.String())
			}
		}
	}
	for _, a := range m.addresses {
		if a.standsBy && time.Since(a.passed.until) < proofLasts {
			maps.Copy(all, a.passed.byService)
		}
	}
	return all, nil
}

// passedPorts are the ports that had passed a test when the node last became a standby. A standby cannot be tested, so the
// next active node learns from them that its own tests should pass (H4).
type passedPorts struct {
	byService map[string][]string
	until     time.Time
}

// notePassed takes in a service whose record is dropped.
func (a *address) notePassed(s *service) {
	if !a.standsBy {
		return
	}
	if a.passed.byService == nil {
		a.passed.byService = map[string][]string{}
	}
	var ports []string
	for _, p := range s.allPorts() {
		if p.test.hasPassed {
			ports = append(ports, p.String())
		}
	}
	a.passed.byService[s.name], a.passed.until = ports, time.Now()
}

// surveyIfDue asks the next peer. The caller holds the lock.
func (m *Monitor) surveyIfDue(ctx context.Context, now time.Time) {
	due := false
	for _, s := range m.services {
		pause := slowSurvey
		if now.Sub(protocol.Latest(s.ownsSince, s.lastOtherPort)) < slowSurvey && !s.servedSince(s.ownsSince) {
			pause = quickSurvey
		}
		due = due || !s.ownsSince.IsZero() && now.Sub(m.survey.last) >= pause
	}
	if !due || m.survey.open {
		return
	}
	peers := m.others()
	m.survey.last = now
	if len(peers) == 0 {
		return
	}
	m.survey.open, m.survey.turn = true, (m.survey.turn+1)%len(peers)
	listen := peers[m.survey.turn].Listen
	m.work.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, callLimit)
		defer cancel()
		var busy map[string][]string
		_ = m.Peers.Call(ctx, listen, SurveyPath, struct{}{}, &busy) // the next survey asks another peer
		m.mu.Lock()
		defer m.mu.Unlock()
		m.survey.open = false
		_ = supervisor.Do(Part, func() { m.noteBusy(busy) })
	})
}

// noteBusy records the ports on which a peer has clients. The caller holds the lock.
func (m *Monitor) noteBusy(busy map[string][]string) {
	for name, ports := range busy {
		for _, text := range ports {
			if at, err := spec.ParsePort(text); err == nil && m.services[name] != nil && m.services[name].has(at) {
				p := m.services[name].port(at)
				p.busyOnPeer = time.Now()
				p.test.passedOnPeer = m.services[name].at.Single()
			}
		}
	}
}
