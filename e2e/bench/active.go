package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/e2e/internal/writers"
	"earshot/e2e/lab"
)

const (
	// splitFor is how long a partition goes on after the takeover.
	splitFor = time.Second
	// quickAdvert is keepalived's interval for a failover about as fast as Earshot's.
	quickAdvert = 100 * time.Millisecond
)

func activePart() part {
	return part{
		name:    "active",
		doc:     "one active node: a power loss, earshot out, and a partition",
		prepare: needKeepalived,
		run:     measureActive,
		limit:   func(o options) time.Duration { return time.Duration(o.runs+1) * failoverLimit },
	}
}

func measureActive(ctx context.Context, r *environment) (table, error) {
	t := table{
		Columns: []column{{Name: "median"}, {Name: "max"}, {Name: "goal"}, {Name: "runs"}},
		Notes: []string{
			fmt.Sprintf("Three nodes. Earshot has a lease of %v, no hook, and no grace unless a row says so, and keepalived sends adverts every %v. A power loss is measured as in the part failover.", lease, quickAdvert),
			"out: the longest time between two answers to a client that writes every 10 ms, and gives a SYN 20 ms.",
			fmt.Sprintf("Partition: the active node reaches no other node, and clients reach all. It lasts for %v after the first answer of the next one. One such client keeps the old node's MAC.", splitFor),
		},
	}
	add := func(name string, goal figure, samples []float64) {
		t.Rows = append(t.Rows, row{Name: name, Samples: samples, Values: []figure{figure(median(samples)), figure(slices.Max(samples)), goal, figure(len(samples))}})
	}
	if err := errors.Join(r.activeEarshot(ctx, add), r.activeWithDefaults(ctx, add)); err != nil {
		return t, err
	}
	s, err := r.vrrpSite(ctx, nodes, 1+nodes, quickAdvert)
	if errors.Is(err, errNoKeepalived) {
		t.Notes = append(t.Notes, "SKIPPED: keepalived is not installed, so there is no comparison with it.")
		return t, nil
	}
	if err != nil {
		return t, err
	}
	kinds := []outageSeries{{name: "keepalived, power loss", unit: quickAdvert}}
	var late []float64
	if err = failOften(ctx, r, s, kinds, func(int) bool { return true }); err == nil {
		late, err = r.splitOften(ctx, s, s.Lab)
	}
	if err = errors.Join(err, s.Close()); err != nil {
		return t, fmt.Errorf("keepalived: %w", err)
	}
	add("keepalived, the master loses power: ms", missing(), kinds[0].row().Samples)
	add("keepalived, partition: requests that the old master serves", missing(), late)
	return t, nil
}

func (r *environment) oneActive(grace string) lab.Options {
	return lab.Options{
		Nodes: nodes, Clients: 1 + nodes, Dir: r.dir, Lease: lease,
		Services: map[string]lab.Service{service: {Address: shared.String() + "/24", Interface: "eth1", Active: "one", Grace: grace}},
	}
}

func (r *environment) activeWithDefaults(ctx context.Context, add func(string, figure, []float64)) (err error) {
	c, err := r.clusterIn(r.oneActive(""))
	if err != nil {
		return err
	}
	defer c.closeWith(&err)
	site, err := startSite(ctx, c)
	if err != nil {
		return err
	}
	kinds := []outageSeries{{name: "Earshot, the active node loses power, default grace", unit: time.Second}}
	if err := failOften(ctx, r, activeSite{site}, kinds, func(int) bool { return false }); err != nil {
		return err
	}
	add(kinds[0].name+": ms", missing(), kinds[0].row().Samples)
	return nil
}

func (r *environment) activeEarshot(ctx context.Context, add func(string, figure, []float64)) (err error) {
	c, err := r.clusterIn(r.oneActive("0s"))
	if err != nil {
		return err
	}
	defer c.closeWith(&err)
	site, err := startSite(ctx, c)
	if err != nil {
		return err
	}
	s := activeSite{site}
	kinds := []outageSeries{{name: "Earshot, the active node loses power", unit: lease}, {name: "Earshot, the same if it is the leader", unit: lease}}
	if err := failOften(ctx, r, s, kinds, func(kind int) bool { return kind == 1 }); err != nil {
		return err
	}
	add(kinds[0].name+": ms", figure(1.2*milliseconds(lease)), kinds[0].row().Samples)
	add(kinds[1].name+": ms", missing(), kinds[1].row().Samples)
	waits, err := r.replaceOften(ctx, s, c.Lab, s.setOut, func(_ *lab.Node, all writers.Answers) float64 { return milliseconds(all.LongestWait()) })
	if err != nil {
		return fmt.Errorf("out: %w", err)
	}
	add("Earshot, earshot out: ms", 300, waits)
	late, err := r.splitOften(ctx, s, c.Lab)
	if err != nil {
		return err
	}
	add("Earshot, partition: requests that the old node serves", 0, late)
	return nil
}

// splitOften cuts the active node off from the others, and counts what it serves after the next one has begun to.
func (r *environment) splitOften(ctx context.Context, s failoverSite, l *lab.Lab) ([]float64, error) {
	split := func(_ context.Context, n *lab.Node, on bool) error {
		if on {
			return l.Isolate(n)
		}
		return l.Heal()
	}
	return r.replaceOften(ctx, s, l, split, func(old *lab.Node, all writers.Answers) float64 {
		first := all[slices.IndexFunc(all, func(a writers.Answer) bool { return a.Node != old.Name })]
		return float64(len(slices.DeleteFunc(all.Since(first.Received), func(a writers.Answer) bool { return a.Node != old.Name })))
	})
}

// replaceOften has another node take over from the leader and from a follower in turn, and measures the answers.
func (r *environment) replaceOften(ctx context.Context, s failoverSite, l *lab.Lab, set func(context.Context, *lab.Node, bool) error,
	measure func(*lab.Node, writers.Answers) float64,
) (samples []float64, err error) {
	p, err := newProbe(s.client(), probeEvery, outageLimit)
	if err != nil {
		return nil, err
	}
	defer p.close()
	for i := range r.runs {
		n, _, err := chooseVictim(ctx, s, p, i%2 == 0)
		if err != nil {
			return nil, err
		}
		w, err := writers.Start(l, netip.AddrPortFrom(shared, 7100))
		if err != nil {
			return nil, err
		}
		served := func(byOld bool) error {
			return lab.Poll(ctx, outageLimit, func() error {
				if !slices.ContainsFunc(w.Answers(), func(a writers.Answer) bool { return a.Usual && (a.Node == n.Name) == byOld }) {
					return errors.New("no answer yet")
				}
				return nil
			})
		}
		err = errors.Join(served(true), set(ctx, n, true), served(false), lab.Wait(ctx, splitFor))
		answers := w.Stop()
		if err = errors.Join(err, set(ctx, n, false)); err != nil {
			return nil, fmt.Errorf("run %d: %w", i+1, err)
		}
		samples = append(samples, measure(n, answers))
	}
	return samples, nil
}

// activeSite is a cluster whose only service has one active node.
type activeSite struct{ webSite }

// chooseNode makes the leader the active node, or one of the others in turn.
func (s activeSite) chooseNode(ctx context.Context, leader bool) (*lab.Node, []netip.Addr, error) {
	n, err := s.Victim(ctx, !leader)
	if err != nil {
		return nil, nil, err
	}
	if _, err := n.Command("move", service, n.Name); err != nil {
		return nil, nil, err
	}
	return n, s.client().SourceList(1), n.API.Move(ctx, api.MoveRequest{Service: service, Buckets: "0"})
}

func (s activeSite) setOut(ctx context.Context, n *lab.Node, out bool) error {
	_, err := n.API.Wish(ctx, api.WishRequest{Node: n.Name, Out: out})
	return err
}

// settle also waits until no agent finds a fault.
func (s activeSite) settle(ctx context.Context) error {
	return s.settleUntil(ctx, func(st api.Status) error {
		if len(st.Details) > 0 {
			return fmt.Errorf("not at rest: %v", st.Details)
		}
		return nil
	})
}
