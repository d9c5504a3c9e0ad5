package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/netcheck"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness/clustermac"
	"earshot/coordinator/status/warning"
	"earshot/internal/supervisor"
	"earshot/nft/spec"
)

const (
	// testWindow is how long all nodes send and listen. The request takes much less to reach them.
	testWindow = 1200 * time.Millisecond
	// probeTimeout is how long a node may take beyond that, to check itself.
	probeTimeout = 8 * time.Second
	// handshakesTimeout is how long a node makes test handshakes.
	handshakesTimeout = 5 * time.Second
	// TestsAtOnce is how many tests a node takes part in at the same time.
	TestsAtOnce = 4
)

// TestRequest asks a node to take part in a test.
type TestRequest struct {
	Nonce  uint64        `json:"nonce"`
	Window time.Duration `json:"window"`
	// NoHandshakes saves the seconds that lost test handshakes take.
	NoHandshakes bool `json:"no_handshakes,omitempty"`
	// OnlyFrames leaves out the node's check of itself and of its connections. Only limits the test to some addresses.
	OnlyFrames bool         `json:"only_frames,omitempty"`
	Only       []netip.Addr `json:"only,omitempty"`
	// Sample: Only stands for all addresses, so the node checks its kernel for all of them.
	Sample bool `json:"sample,omitempty"`
}

var (
	ErrBusy    = errors.New("too many network checks are running on this node")
	ErrWitness = errors.New("a witness takes part in no network test")
)

// Examine has all living nodes send test frames to the cluster MACs, and listen for each other's,
// at the same time.
func (s *Server) Examine(ctx context.Context, r api.ExamineRequest) (api.Examination, error) {
	ctx, cancel := context.WithTimeout(ctx, testWindow+probeTimeout)
	defer cancel()
	only, left := r.Only, 0
	if len(only) == 0 {
		only, left = sample(slices.Collect(maps.Values(s.Store.State().Services)))
	}
	e := s.examine(ctx, TestRequest{Window: testWindow, Only: only, Sample: left > 0})
	e.Untested = left
	return e, nil
}

func (s *Server) examine(ctx context.Context, request TestRequest) api.Examination {
	request.Nonce = rand.Uint64()
	st := s.Store.State()
	names := slices.DeleteFunc(st.NodeNames(), func(name string) bool { return st.Nodes[name].Witness || st.Nodes[name].Failed })
	e := api.Examination{Node: s.Node}
	for _, reply := range protocol.AskAll(ctx, names, func(name string) (r netcheck.Report, err error) {
		if name == s.Node {
			return s.TakePart(ctx, request)
		}
		err = s.Peers.Call(ctx, st.Nodes[name].Listen, protocol.PathExchange, request, &r)
		return r, err
	}) {
		report := reply.Answer
		report.Node = reply.Node
		if reply.Err != nil {
			report.Error = reply.Err.Error()
		}
		e.Reports = append(e.Reports, report)
	}
	return e
}

// TakePart is this node's part in a test.
func (s *Server) TakePart(ctx context.Context, r TestRequest) (netcheck.Report, error) {
	if s.Network == nil {
		return netcheck.Report{}, ErrWitness
	}
	running := s.tests.Add(1)
	defer s.tests.Add(-1)
	if running > TestsAtOnce {
		return netcheck.Report{}, ErrBusy
	}
	if r.Window <= 0 {
		return netcheck.Report{Node: s.Node}, &api.RemoteError{Message: fmt.Sprintf("window %v: must be positive", r.Window), Misuse: true}
	}
	report := netcheck.Report{Node: s.Node}
	services := slices.DeleteFunc(s.Handoff.Services(), func(v spec.Service) bool { return len(r.Only) > 0 && !slices.Contains(r.Only, v.Address) })
	if r.OnlyFrames {
		s.exchangeFrames(ctx, r, services, &report)
		return report, nil
	}
	s.Resources.Look() // the command reads the status afterwards
	var links sync.WaitGroup
	links.Go(func() {
		_ = supervisor.Do("network check", func() { report.Links = s.tryLinks(ctx) })
	})
	limited, cancel := context.WithTimeout(ctx, handshakesTimeout)
	defer cancel()
	links.Go(func() {
		_ = supervisor.Do("network check", func() { report.HostKeys = s.hostKeys(limited) })
	})
	if s.Handshakes != nil && !r.NoHandshakes {
		links.Go(func() {
			_ = supervisor.Do("network check", func() { report.Handshakes = s.Handshakes.TestAll(limited, r.Only...) })
		})
		links.Go(func() {
			_ = supervisor.Do("network check", func() { report.Ignored = s.Handshakes.TestGateways(limited, r.Only...) })
		})
	}
	warnings := s.Reporter.Node.Report().Warnings
	report.Problems, report.Tags = warning.Texts(warnings), warning.Tags(warnings)
	s.exchangeFrames(ctx, r, services, &report)
	report.Findings = s.roleFindings()
	links.Wait()
	probed := services
	if r.Sample {
		probed = s.Handoff.Services()
	}
	for _, f := range s.Network.Probe(probed) {
		if f.Severity != spec.OK {
			report.Findings = append(report.Findings, netcheck.FromKernel(f))
		}
	}
	return report, nil
}

// exchangeFrames leaves out the services with one active node, which need no flooding and no relay.
func (s *Server) exchangeFrames(ctx context.Context, r TestRequest, services []spec.Service, report *netcheck.Report) {
	shared := slices.DeleteFunc(slices.Clone(services), func(v spec.Service) bool { return v.Single })
	report.Heard = s.Network.Exchange(ctx, spec.TestRequest{Node: s.Node, Nonce: r.Nonce, Window: r.Window, Services: shared})
	report.Relayed = s.relayResults(shared)
	report.OneActive = oneActiveAdvice(s.Store.State())
	for _, sign := range s.MACWatch.Signs() {
		if sign.Kind == clustermac.GatewayFails {
			report.GatewayFails = append(report.GatewayFails, sign.Address)
		}
	}
}

// tryLinks connects to all other nodes, the witnesses and the dead ones, too.
func (s *Server) tryLinks(ctx context.Context) []netcheck.Link {
	st := s.Store.State()
	names := slices.DeleteFunc(st.NodeNames(), func(name string) bool { return name == s.Node })
	var links []netcheck.Link
	for _, reply := range protocol.AskAll(ctx, names, func(name string) (struct{}, error) {
		return struct{}{}, s.Store.Reach(ctx, st.Nodes[name].Listen)
	}) {
		n := st.Nodes[reply.Node]
		l := netcheck.Link{To: n.Name, Address: n.Listen, Failed: n.Failed}
		if reply.Err != nil {
			l.Error = reply.Err.Error()
		}
		links = append(links, l)
	}
	return links
}

// roleFindings name the services whose check may wait for the server that on_role would start.
func (s *Server) roleFindings() (all []netcheck.Finding) {
	st := s.Store.State()
	_, byCheck := s.Ready.NotReady()
	for _, name := range st.ServiceNames() {
		if _, fails := byCheck[name]; fails && st.Services[name].OneActive() && st.RejectsFlows(name) && s.Hooks.HasRole() {
			all = append(all, netcheck.FromKernel(spec.Finding{
				Service: name, Severity: spec.Warn, What: "no node passes its check, so on_role makes none active",
				Fix: "use a check that passes on a standby: one of the server that on_role starts never does",
			}))
		}
	}
	return all
}

// relayResults has what the running test of the segment knows of each unicast address of the services.
func (s *Server) relayResults(services []spec.Service) (all []netcheck.RelayResult) {
	if s.Segment == nil {
		return nil
	}
	known := s.Segment.Relayed()
	for _, v := range services {
		if v.Relay.Unicast && !slices.ContainsFunc(all, func(r netcheck.RelayResult) bool { return r.Address == v.Address }) {
			all = append(all, netcheck.RelayResult{Address: v.Address, Hears: known[v.Address].Hears, Misses: known[v.Address].Misses})
		}
	}
	return all
}
