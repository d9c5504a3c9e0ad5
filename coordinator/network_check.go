package coordinator

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"earshot/coordinator/api"
	"earshot/coordinator/netcheck"
	"earshot/coordinator/protocol"
	"earshot/internal/warning"
	"earshot/nft/spec"
)

const (
	// testWindow is how long all nodes send and listen. The request takes much less to reach them.
	testWindow = 1200 * time.Millisecond
	// probeTimeout is how long a node may take beyond that, to check itself.
	probeTimeout = 8 * time.Second
	// handshakesTimeout is how long it makes test handshakes.
	handshakesTimeout = 5 * time.Second
	// testsAtOnce is how many tests a node takes part in at the same time.
	testsAtOnce = 4
)

// networkCheck has all nodes exchange test frames, for `earshot check`.
type networkCheck struct {
	*thisNode
	open atomic.Int32 // tests that this node takes part in
}

// testRequest asks a node to take part in a test.
type testRequest struct {
	Nonce  uint64        `json:"nonce"`
	Window time.Duration `json:"window"`
}

var (
	errBusy    = errors.New("too many network checks are running on this node")
	errWitness = errors.New("a witness takes part in no network test")
)

// interfacesEvery is the time between two looks for services on further interfaces.
const interfacesEvery = 2 * time.Second

// listen hears beacons and queriers on the services' interfaces until ctx ends. One of two nodes needs
// them before it has applied any state: it may have to start alone.
func (c *networkCheck) listen(ctx context.Context) error {
	if c.cfg.NetworkTest == nil {
		return nil
	}
	g, ctx := errgroup.WithContext(ctx)
	heard := map[string]bool{}
	hear := func(ifname string) {
		if ifname != "" && !heard[ifname] {
			heard[ifname] = true
			g.Go(func() error { return c.cfg.NetworkTest.Run(ctx, []string{ifname}) })
		}
	}
	for _, d := range c.cfg.Services {
		hear(d.Interface)
	}
	for seen := uint64(0); ; {
		select {
		case <-ctx.Done():
			return g.Wait()
		case <-c.learned:
			_, addresses := c.survivor.Known()
			for _, a := range addresses {
				hear(a.Interface)
			}
		case <-time.After(interfacesEvery):
		}
		if epoch := c.store.State().Epoch; epoch != seen {
			seen = epoch
			for _, s := range c.handoff.Services() {
				hear(s.Interface)
			}
		}
	}
}

// examine has all living nodes send test frames to the cluster MACs, and listen for each other's,
// at the same time.
func (c *networkCheck) examine(ctx context.Context, _ struct{}) (api.Examination, error) {
	ctx, cancel := context.WithTimeout(ctx, testWindow+probeTimeout)
	defer cancel()
	request := testRequest{Nonce: rand.Uint64(), Window: testWindow}
	st := c.store.State()
	names := slices.DeleteFunc(st.NodeNames(), func(name string) bool { return st.Nodes[name].Witness || st.Nodes[name].Failed })
	e := api.Examination{Node: c.cfg.Node}
	for _, reply := range protocol.AskAll(ctx, names, func(name string) (r netcheck.Report, err error) {
		if name == c.cfg.Node {
			return c.takePart(ctx, request)
		}
		err = c.peers.Call(ctx, st.Nodes[name].Listen, protocol.PathExchange, request, &r)
		return r, err
	}) {
		report := reply.Answer
		report.Node = reply.Node
		if reply.Err != nil {
			report.Error = reply.Err.Error()
		}
		e.Reports = append(e.Reports, report)
	}
	return e, nil
}

// takePart is this node's part in a test.
func (c *networkCheck) takePart(ctx context.Context, r testRequest) (netcheck.Report, error) {
	if c.cfg.NetworkTest == nil {
		return netcheck.Report{}, errWitness
	}
	defer c.open.Add(-1)
	if c.open.Add(1) > testsAtOnce {
		return netcheck.Report{}, errBusy
	}
	c.resources.Look() // the command reads the status afterwards
	report := netcheck.Report{Node: c.cfg.Node}
	if r.Window <= 0 {
		return report, &api.RemoteError{Message: fmt.Sprintf("window %v: must be positive", r.Window), Misuse: true}
	}
	var links sync.WaitGroup
	links.Go(func() { report.Links = c.tryLinks(ctx) })
	if c.handshakes != nil {
		limited, cancel := context.WithTimeout(ctx, handshakesTimeout)
		defer cancel()
		links.Go(func() { report.Handshakes = c.handshakes.TestAll(limited) })
	}
	services := c.handoff.Services()
	report.Problems = warning.Texts(c.warnings())
	shared := slices.DeleteFunc(slices.Clone(services), func(s spec.Service) bool { return s.Single }) // the others need no flooding and no relay
	report.Heard = c.cfg.NetworkTest.Exchange(ctx, spec.TestRequest{Node: c.cfg.Node, Nonce: r.Nonce, Window: r.Window, Services: shared})
	report.Relayed = c.relayResults(shared)
	report.Findings = c.roleFindings()
	links.Wait()
	for _, f := range c.cfg.NetworkTest.Probe(services) {
		if f.Severity != spec.OK {
			report.Findings = append(report.Findings, netcheck.FromKernel(f))
		}
	}
	return report, nil
}

// tryLinks connects to all other nodes, the witnesses and the dead ones, too.
func (c *networkCheck) tryLinks(ctx context.Context) []netcheck.Link {
	st := c.store.State()
	names := slices.DeleteFunc(st.NodeNames(), func(name string) bool { return name == c.cfg.Node })
	var links []netcheck.Link
	for _, reply := range protocol.AskAll(ctx, names, func(name string) (struct{}, error) {
		return struct{}{}, c.store.Reach(ctx, st.Nodes[name].Listen)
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
func (c *networkCheck) roleFindings() (all []netcheck.Finding) {
	st := c.store.State()
	_, byCheck := c.ready.NotReady()
	for _, name := range st.ServiceNames() {
		if _, fails := byCheck[name]; fails && st.Services[name].OneActive() && st.RejectsFlows(name) && c.hooks.HasRole() {
			all = append(all, netcheck.FromKernel(spec.Finding{
				Service: name, Severity: spec.Warn, What: "no node passes its check, so on_role makes none active",
				Fix: "use a check that passes on a standby: one of the server that on_role starts never does",
			}))
		}
	}
	return all
}
