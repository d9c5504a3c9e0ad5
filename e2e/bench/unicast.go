package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"time"

	"earshot/e2e/lab"
	"earshot/hashmode"
)

const (
	cpuRounds = 9
	cpuSpan   = 500 * time.Millisecond
	uploaders = 12
)

func unicastPart() part {
	return part{
		name:    "unicast",
		doc:     "CPU time of all machines with mac_mode unicast, multicast, kernel DNAT and HAProxy in TCP mode",
		prepare: func(log io.Writer) { needServers(log); needRuleTools(log) },
		run:     measureUnicast,
		limit:   func(options) time.Duration { return 3 * time.Minute },
	}
}

// macModeCluster builds a lab whose service has a mac_mode.
func (r *environment) macModeCluster(macMode string, mode hashmode.Mode, clients int) (*cluster, error) {
	return r.clusterIn(lab.Options{
		Nodes: nodes, Clients: clients, Dir: r.dir, Lease: lease,
		Services: map[string]lab.Service{service: {
			Address: shared.String() + "/24", Interface: "eth1", Hash: string(mode), Buckets: buckets, MACMode: macMode,
		}},
	})
}

// A setup brings clients to three servers. It returns the address that they use.
type setup struct {
	name, macMode string
	arrange       func(*cluster) (netip.Addr, error)
}

const wayTCPProxy = "HAProxy, TCP mode"

func (r *environment) setups(ctx context.Context) []setup {
	agents := func(c *cluster) (netip.Addr, error) { _, err := c.form(ctx); return shared, err }
	return []setup{
		{"unicast", "unicast", agents},
		{"multicast", "multicast", agents},
		{name: wayDNAT, arrange: func(c *cluster) (netip.Addr, error) {
			host := c.Clients[1]
			var servers []netip.Addr
			for _, n := range c.Nodes {
				servers = append(servers, n.Port.Addr)
			}
			return host.Port.Addr, errors.Join(c.Clients[0].RouteFrom(host.Namespace),
				translate(ctx, host.Namespace, host.Port.Device, host.Port.Addr, "masquerade", servers...))
		}},
		{name: wayTCPProxy, arrange: func(c *cluster) (netip.Addr, error) {
			config := "global\n  maxconn 4096\ndefaults\n  mode tcp\n  timeout connect 3s\n  timeout client 60s\n  timeout server 60s\n"
			for _, port := range []int{80, sinkPort} {
				config += fmt.Sprintf("listen port%d\n  bind :%[1]d\n  balance roundrobin\n", port)
				for _, n := range c.Nodes {
					config += fmt.Sprintf("  server %s %s:%d\n", n.Name, n.Port.Addr, port)
				}
			}
			return c.Clients[1].Port.Addr, startHAProxy(ctx, c.Clients[0], c.Clients[1], r.dir, config)
		}},
	}
}

// A workload is what the clients do.
type workload struct {
	name string
	task askTask
	port uint16
}

func workloads() []workload {
	return []workload{
		{"request on a kept connection", askTask{Keepalive: true}, 80},
		{"a connection for each request", askTask{}, 80},
		{"upload of 1 MB", askTask{Keepalive: true, Upload: true}, sinkPort},
	}
}

// A cpuSite is a setup that runs, with the µs of CPU time that a request took, by workload and round.
type cpuSite struct {
	*cluster
	name   string
	at     netip.Addr
	took   map[string][]float64
	agents map[string][]float64 // their part of it
}

func newCPUSite(c *cluster, name string) *cpuSite {
	return &cpuSite{cluster: c, name: name, took: map[string][]float64{}, agents: map[string][]float64{}}
}

func measureUnicast(ctx context.Context, r *environment) (t table, err error) {
	var sites []*cpuSite
	var notes []string
	for _, s := range r.setups(ctx) {
		c, buildErr := r.macModeCluster(s.macMode, hashmode.SourceIPSourcePort, 2)
		if buildErr != nil {
			return table{}, buildErr
		}
		defer c.closeWith(&err)
		site := newCPUSite(c, s.name)
		if _, buildErr = c.serve(ctx); buildErr == nil {
			buildErr = c.startSinks(ctx)
		}
		if buildErr == nil {
			site.at, buildErr = s.arrange(c)
		}
		switch {
		case errors.Is(buildErr, errNoBalancer), errors.Is(buildErr, errNoRules):
			notes = append(notes, "SKIPPED "+buildErr.Error())
		case buildErr != nil:
			return table{}, fmt.Errorf("%s: %w", s.name, buildErr)
		default:
			sites = append(sites, site)
		}
	}
	err = measureInTurn(ctx, sites, workloads(), cpuRounds)
	if err != nil {
		return table{}, err
	}
	t = cpuTable(sites)
	t.Notes = append(t.Notes, notes...)
	return t, nil
}

// measureInTurn begins each round with another site.
func measureInTurn(ctx context.Context, sites []*cpuSite, all []workload, rounds int) error {
	for round := range rounds {
		for _, w := range all {
			for i := range sites {
				err := sites[(i+round)%len(sites)].measure(ctx, w)
				if err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// cpu is the CPU time of all processes of the site but the load client.
func (s *cpuSite) cpu() (all, agents time.Duration) {
	all = s.Clients[1].CPU()
	for _, n := range s.Nodes {
		if all += n.CPU(); n.Running() {
			agents += n.Agent().CPU()
		}
	}
	return all, agents
}

func (s *cpuSite) measure(ctx context.Context, w workload) error {
	task, count := w.task, connections
	if task.Upload {
		count = uploaders
	}
	task.Target, task.Sources, task.Span = netip.AddrPortFrom(s.at, w.port), s.Clients[0].SourceList(count), cpuSpan
	before, agentsBefore := s.cpu()
	a, err := task.playOn(ctx, s.Clients[0])
	if err != nil {
		return fmt.Errorf("%s, %s: %w", s.name, w.name, err)
	}
	all, agents := s.cpu()
	each := func(d time.Duration) float64 { return float64(d.Microseconds()) / float64(a.Answered) }
	s.took[w.name], s.agents[w.name] = append(s.took[w.name], each(all-before+a.CPU)), append(s.agents[w.name], each(agents-agentsBefore))
	return nil
}

// playOn runs the load client once.
func (o askTask) playOn(ctx context.Context, client *lab.Client) (answers, error) {
	var a answers
	text, err := json.Marshal(o)
	if err != nil {
		return a, err
	}
	r, err := client.Run(ctx, lab.Command{Role: roleAsk, Stdin: bytes.NewReader(text)})
	if err != nil {
		return a, err
	}
	if r.Code != 0 {
		return a, fmt.Errorf("load client: exit status %d: %s", r.Code, r.Stderr)
	}
	if err := json.Unmarshal([]byte(r.Stdout), &a); err != nil {
		return a, err
	}
	if a.Answered == 0 { // on a busy machine, an upload may end after the span
		return a, fmt.Errorf("no request was answered: %s", a.Error)
	}
	return a, nil
}

func cpuTable(sites []*cpuSite) table {
	t := table{
		Columns: []column{{Name: "CPU", Unit: "µs", digits: 1}, {Name: "agents", Unit: "µs", digits: 1},
			{Name: "÷ multicast", digits: 2}, {Name: "÷ DNAT", digits: 2}, {Name: "÷ HAProxy", digits: 2}},
		Notes: []string{
			fmt.Sprintf("CPU time for one request: of the client, the bridge, the balancer or the agents, and three servers. Medians of %d rounds of %v; ratios are calculated for each round.", cpuRounds, cpuSpan),
			"DNAT also translates the source, so that answers pass it. Multicast pays for the bridge's copies, which a real switch makes for free.",
		},
	}
	for _, w := range workloads() {
		took := map[string][]float64{}
		for _, s := range sites {
			took[s.name] = s.took[w.name]
		}
		for _, s := range sites {
			own := took[s.name]
			t.Rows = append(t.Rows, row{Name: w.name + ", " + s.name, Samples: own, Values: []figure{
				figure(median(own)), figure(median(s.agents[w.name])), ratio(own, took["multicast"]), ratio(own, took[wayDNAT]), ratio(own, took[wayTCPProxy]),
			}})
		}
	}
	return t
}
