package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"time"

	"earshot/e2e/lab"
	"earshot/hashmode"
)

const (
	dataPathRounds = 15
	// dataPathLease is longer than the default, because the agents share their CPUs with the load.
	dataPathLease = time.Second
)

// dataPathPart uses running agents, because the frames part can load only the rules of this source.
func dataPathPart() part {
	return part{
		name:    "datapath",
		doc:     "CPU time of a request, a connection and a foreign frame, beside the latest release",
		prepare: func(log io.Writer) { needLatestRelease(log); needServers(log) },
		run:     measureDataPath,
		limit:   func(options) time.Duration { return 2 * time.Minute },
	}
}

func measureDataPath(ctx context.Context, r *environment) (t table, err error) {
	old := r.latestRelease()
	if old == nil {
		return t, errNoRelease
	}
	var sites []*cpuSite
	for i, version := range []*environment{r, old} {
		c, buildErr := version.clusterOf(nodes, dataPathLease, hashmode.SourceIPSourcePort, 2, "tcp/80")
		if buildErr != nil {
			return t, buildErr
		}
		defer c.closeWith(&err)
		c.Nodes[0].Config.HTTP = pages
		_, serveErr := c.serve(ctx)
		_, formErr := c.form(ctx)
		err = errors.Join(serveErr, formErr)
		if err != nil {
			return t, err
		}
		sites = append(sites, newCPUSite(c, []string{thisProgram, released}[i]))
	}
	requests := workloads()
	err = errors.Join(lab.Wait(ctx, restFor), measureInTurn(ctx, sites, requests, dataPathRounds))
	if err != nil {
		return t, err
	}
	frames, err := timeForeignFrames(ctx, sites)
	if err != nil {
		return t, err
	}
	t.Columns = []column{{Name: thisProgram, digits: 1}, {Name: released, digits: 1}, {Name: "÷ release", digits: 2}}
	for _, w := range requests {
		t.Rows = append(t.Rows, besideRelease(w.name+", µs", sites[0].took[w.name], sites[1].took[w.name]))
	}
	t.Rows = append(t.Rows, besideRelease("a foreign frame, ns", frames[0], frames[1]))
	t.Notes = []string{
		fmt.Sprintf("Each version has %d nodes with a lease of %v. They take turns, and ratios are calculated for each round.", nodes, dataPathLease),
		fmt.Sprintf("Requests: CPU time of the client, the bridge, the agents and the servers. Medians of %d rounds of %v.", dataPathRounds, cpuSpan),
		fmt.Sprintf("A foreign frame: time in one node's kernel, minus that of a plain drop at netdev ingress. Medians of %d rounds of %d frames.", frameRounds, frameBurst),
	}
	return t, nil
}

func besideRelease(name string, own, old []float64) row {
	return row{Name: name, Samples: own, Values: []figure{figure(median(own)), figure(median(old)), ratio(own, old)}}
}

// timeForeignFrames returns the ns that the first node of each site takes for a foreign frame, in each round.
func timeForeignFrames(ctx context.Context, sites []*cpuSite) (times [][]float64, err error) {
	drop := &frameWay{name: wayIngressDrop, rules: dropAtIngress, to: []netip.AddrPort{netip.AddrPortFrom(shared, framePort)}, kinds: []frameKind{foreignFrames}}
	bare, _, err := newFrameLab(ctx, []*frameWay{drop})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, bare.close()) }()
	var agents []*frameWay
	var dropped []int // before the measurement
	for _, s := range sites {
		drops, err := s.foreignDrops(ctx)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.name, err)
		}
		dropped = append(dropped, drops)
		w, err := s.foreignWay(ctx, drop.to)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.name, err)
		}
		defer w.sends[foreignFrames].close()
		agents = append(agents, w)
	}
	all := frameLab{senders: bare.senders, ways: slices.Concat(agents, bare.ways)}
	_, err = all.measure(ctx)
	if err != nil {
		return nil, err
	}
	for i, s := range sites {
		err := s.awaitForeignDrops(ctx, dropped[i]+frameRounds*(frameWarmup+frameBurst))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.name, err)
		}
		times = append(times, agents[i].over(foreignFrames, drop))
	}
	return times, nil
}

// foreignWay sends frames of other nodes' clients straight into the cable of the first node.
func (s *cpuSite) foreignWay(ctx context.Context, to []netip.AddrPort) (*frameWay, error) {
	n := s.Nodes[0]
	status, err := n.API.StatusWithoutFlows(ctx)
	if err != nil {
		return nil, err
	}
	v := status.Services[0]
	owners, err := lab.Owners(v)
	if err != nil {
		return nil, err
	}
	spec := hashmode.Spec{Mode: hashmode.Mode(v.Hash), Buckets: v.Buckets, Seed: v.Seed}
	w := &frameWay{name: s.name, to: to, owns: func(from, to netip.AddrPort) bool { return owners[spec.Bucket(from, to.Port())] == n.Name }}
	err = s.Service.Do(func() error { return w.openSocket(foreignFrames, n.Port.SwitchPort(), packetsFor(w, foreignFrames)) })
	return w, err
}

func (s *cpuSite) foreignDrops(ctx context.Context) (int, error) {
	text, err := metricsOf(ctx, s.Nodes[0])
	return int(metric(text, "earshot_frames_dropped_total", `reason="foreign"`)), err
}

// awaitForeignDrops fails if the frames went another way than the one that is to be measured.
func (s *cpuSite) awaitForeignDrops(ctx context.Context, want int) error {
	return lab.Poll(ctx, formLimit, func() error {
		drops, err := s.foreignDrops(ctx)
		if err == nil && drops < want {
			err = fmt.Errorf("the node has dropped %d frames as foreign, not %d", drops, want)
		}
		return err
	})
}
