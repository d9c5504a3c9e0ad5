package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"time"

	"earshot/e2e/bench/process"
	"earshot/e2e/lab"
	"earshot/hashmode"
)

const (
	// idleSpan is the time of a measurement: Prometheus reads metrics that often. A state is measured
	// idleRounds times. A round in which another node began to lead does not count: that happens on a busy
	// machine.
	idleSpan   = 15 * time.Second
	idleRounds = 4
	// restFor is the time between the forming of a cluster and the measurement. Idle ones need more:
	// leaders still commit for some seconds that nodes are reliable.
	restFor     = 3 * time.Second
	idleRestFor = 15 * time.Second
	// idleLimit is the time limit for one state, with the latest release.
	idleLimit = 4 * time.Minute
	// blockedNetworks is the size of a firewall's list of countries.
	blockedNetworks = 60_000
)

func idlePart() part {
	return part{
		name:    "idle",
		doc:     "what an agent without traffic takes, beside the latest release and keepalived",
		prepare: func(log io.Writer) { needLatestRelease(log); needKeepalived(log); needCurl(log) },
		run:     measureIdle,
		rows:    func(f rowFilter) int { return len(idleStates(f)) },
		limit:   func(o options) time.Duration { return time.Duration(len(idleStates(o.rows))) * idleLimit },
	}
}

func needCurl(log io.Writer) {
	err := need(log, "curl")
	if err != nil {
		fmt.Fprintf(log, "bench: WARNING: keepalived gets no check script, because curl cannot be installed: %v\n", err)
	}
}

// idleState is a state in which agents without traffic are measured.
type idleState struct {
	name            string
	nodes           int
	env             []string   // of the agents
	scraped         bool       // metrics are read once in each span
	firewall        bool       // each node drops blockedNetworks, and all ports that it does not need
	vrrp            bool       // keepalived runs in place of Earshot
	script          bool       // keepalived runs curl each second
	compared        bool       // the latest release is measured, too
	base            *idleState // that measurement; may be nil
	leader, follows spent
}

// idleStates returns the chosen states.
func idleStates(rows rowFilter) []*idleState {
	vrrp := fmt.Sprintf("keepalived, adverts every %v", quickAdvert)
	all := []*idleState{
		{name: "two nodes", nodes: 2, compared: true},
		{name: "three nodes", nodes: nodes, compared: true},
		{name: "beside a firewall", nodes: nodes, firewall: true, compared: true},
		// With GOMAXPROCS set, the agent does not fall back to one CPU at rest.
		{name: "with GOMAXPROCS", nodes: nodes, env: []string{fmt.Sprint("GOMAXPROCS=", runtime.NumCPU())}},
		{name: "with metrics that are read", nodes: nodes, scraped: true},
		{name: vrrp, nodes: nodes, vrrp: true},
		{name: vrrp + ", with a check script", nodes: nodes, vrrp: true, script: true},
	}
	return slices.DeleteFunc(all, func(s *idleState) bool { return !rows.has(s.name) })
}

func (s *idleState) of(leader bool) *spent {
	if leader {
		return &s.leader
	}
	return &s.follows
}

// spent is what agents took while they led, or while they did not.
type spent struct {
	seconds, cpu, switches, written float64
	last                            process.Usage
}

func (s *spent) add(before, after process.Usage) {
	s.seconds += after.At.Sub(before.At).Seconds()
	s.cpu += (after.CPU - before.CPU).Seconds()
	s.switches += float64(after.Switches - before.Switches)
	s.written += float64(after.Written - before.Written)
	s.last = after
}

// measureIdle measures one cluster after the other, because an agent takes more while another cluster
// runs on the same processors.
func measureIdle(ctx context.Context, r *environment) (table, error) {
	var all []*idleState
	var skipped []string
	old := r.latestRelease()
	for _, s := range idleStates(r.rows) {
		if s.compared && old != nil {
			base := *s
			base.name = released + ", " + s.name
			err := old.measureIdleState(ctx, &base)
			if err != nil {
				return table{}, fmt.Errorf("%s: %w", base.name, err)
			}
			s.base = &base
			all = append(all, &base)
		}
		err := r.measureIdleState(ctx, s)
		switch {
		case errors.Is(err, errNoKeepalived), errors.Is(err, errNoCurl):
			skipped = append(skipped, fmt.Sprintf("SKIPPED: %s: %v.", s.name, err))
		case err != nil:
			return table{}, fmt.Errorf("%s: %w", s.name, err)
		default:
			all = append(all, s)
		}
	}
	t, err := idleTable(all)
	t.Notes = append(t.Notes, skipped...)
	return t, err
}

func (r *environment) measureIdleState(ctx context.Context, s *idleState) (err error) {
	if s.vrrp {
		return r.idleKeepalived(ctx, s)
	}
	var ports []string
	if s.firewall {
		ports = []string{"tcp/80"}
	}
	c, err := r.clusterOf(s.nodes, lease, hashmode.SourceIP, 0, ports...)
	if err != nil {
		return err
	}
	defer c.closeWith(&err)
	for _, n := range c.Nodes {
		n.Env = s.env
		if s.scraped {
			n.Config.HTTP = pages
		}
	}
	return c.measureIdle(ctx, s)
}

// taken is what all processes of each node's agent have taken since their start. The CPU time includes that
// of the scripts that they run.
func (s webSite) taken() ([]process.Usage, error) {
	all := make([]process.Usage, len(s.Nodes))
	for i, n := range s.Nodes {
		pids := s.Agents.Pids(n)
		if len(pids) == 0 {
			return nil, fmt.Errorf("the agent of %s has ended", n.Name)
		}
		for _, pid := range pids {
			u, err := process.UsageOf(pid)
			if err != nil {
				return nil, fmt.Errorf("agent of %s: %w", n.Name, err)
			}
			sum := all[i]
			all[i] = process.Usage{
				At: u.At, Threads: sum.Threads + u.Threads, RSS: sum.RSS + u.RSS,
				PSS: sum.PSS + u.PSS, Private: sum.Private + u.Private, Switches: sum.Switches + u.Switches, Written: sum.Written + u.Written,
			}
		}
		cpu, err := process.FamilyCPU(pids[0]) // the parent of the others
		if err != nil {
			return nil, fmt.Errorf("agent of %s: %w", n.Name, err)
		}
		all[i].CPU = cpu
	}
	return all, nil
}

var errNoCurl = errors.New("curl is not installed")

// idleKeepalived counts the master as the leader.
func (r *environment) idleKeepalived(ctx context.Context, state *idleState) (err error) {
	var script string
	if state.script {
		curl, err := lab.FindProgram("curl")
		if err != nil {
			return errNoCurl
		}
		script = curl + " -q --fail --silent --noproxy 127.0.0.1 --output /dev/null http://127.0.0.1/"
	}
	s, err := r.vrrpSiteWithScript(ctx, state.nodes, 0, quickAdvert, script)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	if err := s.settle(ctx); err != nil {
		return err
	}
	before, err := s.taken()
	if err := errors.Join(err, lab.Wait(ctx, idleRounds*idleSpan)); err != nil {
		return err
	}
	after, err := s.taken()
	if err != nil {
		return err
	}
	master, err := s.Victim(ctx, false)
	if err != nil {
		return err
	}
	for i, n := range s.Nodes {
		state.of(n == master).add(before[i], after[i])
	}
	return nil
}

func (c *cluster) measureIdle(ctx context.Context, s *idleState) error {
	if s.firewall {
		for _, n := range c.Nodes {
			err := n.BlockingFirewall(blockedNetworks, 80, 7440)
			if err != nil {
				return err
			}
		}
	}
	if _, err := c.form(ctx); err != nil {
		return err
	}
	if err := lab.Wait(ctx, idleRestFor); err != nil {
		return err
	}
	for range idleRounds {
		if err := c.measureRound(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// measureRound adds what the agents take in one span.
func (c *cluster) measureRound(ctx context.Context, s *idleState) error {
	leader := c.lastLeader()
	before, err := c.taken()
	if err != nil {
		return err
	}
	if s.scraped {
		if err := c.scrape(ctx); err != nil {
			return err
		}
	}
	if err := lab.Wait(ctx, idleSpan); err != nil {
		return err
	}
	after, err := c.taken()
	if err != nil {
		return err
	}
	if now := c.lastLeader(); now != leader || leader == "" {
		return nil
	}
	for i, n := range c.Nodes {
		s.of(n.Name == leader).add(before[i], after[i])
	}
	return nil
}

// idleTable has two rows for each version.
func idleTable(all []*idleState) (table, error) {
	t := table{
		Columns: []column{
			{Name: "CPU", Unit: "% of a core", digits: 2}, {Name: "task switches", Unit: "/s"},
			{Name: "written", Unit: "MB/day"},
			{Name: "RSS", Unit: "MiB", digits: 1}, {Name: "PSS", Unit: "MiB", digits: 1}, {Name: "threads"},
			{Name: "CPU ÷ " + released, digits: 2},
		},
		Notes: []string{
			fmt.Sprintf("%d nodes unless a row says two, one service of %d buckets without a check, lease %v; each row is over %v.", nodes, buckets, lease, idleRounds*idleSpan),
			fmt.Sprintf("Metrics are read every %v.", idleSpan),
			"An agent's CPU time includes that of the programs that it runs.",
			fmt.Sprintf("The firewall drops a set of %d networks, and all ports but those of the service and the agents.", blockedNetworks),
			"keepalived is its two processes together. Its master counts as the leader. Its check script is curl, once a second, and counts only in the CPU time.",
			"PSS divides the pages that the agents share on this machine. On a machine of its own, an agent needs the RSS.",
		},
	}
	for _, s := range all {
		if s.leader.seconds == 0 {
			return t, errors.New("the leader changed again and again while nothing happened")
		}
		t.Rows = append(t.Rows, row{Name: s.name + ", the leader", Values: s.figures(true)},
			row{Name: s.name + ", another node", Values: s.figures(false)})
	}
	return t, nil
}

// figures are those of the leader or of another node, with the ratio to the latest release.
func (s *idleState) figures(leader bool) []figure {
	own, ratio := s.of(leader), missing()
	if s.base != nil {
		base := s.base.of(leader)
		ratio = figure((own.cpu / own.seconds) / (base.cpu / base.seconds))
	}
	return append(own.figures(), ratio)
}

func (s spent) figures() []figure {
	const day, megabyte = 24 * 3600, 1e6
	return []figure{
		figure(100 * s.cpu / s.seconds), figure(s.switches / s.seconds), figure(s.written / s.seconds * day / megabyte),
		mebibytes(s.last.RSS), mebibytes(s.last.PSS), figure(s.last.Threads),
	}
}

func mebibytes(b uint64) figure { return figure(float64(b) / (1 << 20)) }

// usage measures all agents, and tells which one leads.
func (c *cluster) usage(ctx context.Context) (all []process.Usage, leader string, err error) {
	if all, err = c.taken(); err != nil {
		return nil, "", err
	}
	leader, err = c.leaderNow(ctx)
	return all, leader, err
}

// taken is what each agent has taken since its start. The CPU time includes that of its children.
func (c *cluster) taken() (all []process.Usage, err error) {
	for _, n := range c.Nodes {
		u, err := process.UsageOf(n.Agent().Pid())
		if err != nil {
			return nil, fmt.Errorf("agent of %s: %w", n.Name, err)
		}
		u.CPU, err = process.FamilyCPU(n.Agent().Pid())
		if err != nil {
			return nil, fmt.Errorf("agent of %s: %w", n.Name, err)
		}
		all = append(all, u)
	}
	return all, nil
}

// lastLeader is the newest leader in the first node's log. To ask for it would cost the agents something: for a
// status, each of them counts its flows.
func (c *cluster) lastLeader() string {
	_, rest, found := strings.CutLast(c.Nodes[0].Log(), "event=leader node=")
	if !found {
		return ""
	}
	return strings.Fields(rest)[0]
}

func (c *cluster) leaderNow(ctx context.Context) (string, error) {
	s, err := c.Nodes[0].API.Status(ctx)
	return s.Cluster.Leader, err
}
