package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"time"

	"earshot/e2e/lab"
)

const cpuSpan = 500 * time.Millisecond

// A workload is what the clients do.
type workload struct {
	name string
	task askTask
}

func workloads() []workload {
	return []workload{
		{"request on a kept connection", askTask{Keepalive: true}},
		{"a connection for each request", askTask{}},
	}
}

// A cpuSite is a cluster that runs, with the µs of CPU time that a request took, by workload and round.
type cpuSite struct {
	*cluster
	name string
	took map[string][]float64
}

func newCPUSite(c *cluster, name string) *cpuSite {
	return &cpuSite{cluster: c, name: name, took: map[string][]float64{}}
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
func (s *cpuSite) cpu() time.Duration {
	all := s.Clients[1].CPU()
	for _, n := range s.Nodes {
		all += n.CPU()
	}
	return all
}

func (s *cpuSite) measure(ctx context.Context, w workload) error {
	task := w.task
	task.Target, task.Sources, task.Span = netip.AddrPortFrom(shared, 80), s.Clients[0].SourceList(connections), cpuSpan
	before := s.cpu()
	a, err := task.playOn(ctx, s.Clients[0])
	if err != nil {
		return fmt.Errorf("%s, %s: %w", s.name, w.name, err)
	}
	took := s.cpu() - before + a.CPU
	s.took[w.name] = append(s.took[w.name], float64(took.Microseconds())/float64(a.Answered))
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
	if a.Answered == 0 {
		return a, fmt.Errorf("no request was answered: %s", a.Error)
	}
	return a, nil
}
