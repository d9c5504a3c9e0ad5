package main

import (
	"context"
	"errors"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	agentlease "earshot/coordinator/lease"
	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
)

// This file measures the price of a fast failover: how often a node stops answering although it has not failed.

const (
	// busyPerCPU processes compute for busyFor. They have the default priority, as a server has.
	busyPerCPU = 8
	busyFor    = 15 * time.Second
	// A busy hypervisor stops a guest whatever the priority of its processes. An agent is stopped so many times.
	stallCount  = 5
	stallLength = 100 * time.Millisecond
)

// busy keeps all CPUs busy.
func (p *pair) busy(ctx context.Context, what string, _ bool) error {
	return p.withoutFailure(ctx, what, func() error {
		shell, err := exec.LookPath("sh")
		if err != nil {
			return err
		}
		for i := range busyPerCPU * runtime.NumCPU() {
			process, err := p.Nodes[i%len(p.Nodes)].Namespace.Start(lab.Command{Path: shell, Args: []string{"-c", "while :; do :; done"}})
			if err != nil {
				return err
			}
			defer func() { _ = process.Kill() }() // it also ends with its namespace
		}
		return lab.Wait(ctx, busyFor)
	})
}

// stalls stops the agent of one node again and again.
func (p *pair) stalls(ctx context.Context, what string, leads bool) error {
	return p.withoutFailure(ctx, what, func() error {
		for range stallCount {
			n, _, err := p.site.chooseNode(ctx, leads)
			if err != nil {
				return err
			}
			err = errors.Join(p.site.Agents.Signal(n, unix.SIGSTOP), lab.Wait(ctx, stallLength), p.site.Agents.Signal(n, unix.SIGCONT))
			if err := errors.Join(err, p.site.Settle(ctx, time.Second)); err != nil {
				return err
			}
		}
		return nil
	})
}

// withoutFailure counts the false alarms and the failed requests while something happens that is no failure.
func (p *pair) withoutFailure(ctx context.Context, what string, happens func() error) error {
	if err := p.site.settle(ctx); err != nil {
		return err
	}
	r, before := p.row(what, 0), p.alarms()
	err := p.underLoad(r, func() error { return errors.Join(happens(), p.site.settle(ctx)) })
	r.alarms.add(p.alarms() - before)
	return err
}

// alarms counts the leases that were lost, or the takeovers of keepalived.
func (p *pair) alarms() (count int) {
	text := agentlease.LogLost
	if p.site.Kind == site.Keepalived {
		text = "Entering MASTER STATE"
	}
	for _, n := range p.Nodes {
		count += strings.Count(n.Log(), text)
	}
	return count
}
