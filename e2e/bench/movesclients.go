package main

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// moveClients are the clients: those with open connections by kind, and the new connections.
type moveClients struct {
	open  map[string]*load.Run
	flows *load.Run // UDP; nil if it is not served
	news  *load.Run
}

// startMoveClients starts all clients.
func startMoveClients(client *lab.Client, m mover) (moveClients, error) {
	c := moveClients{open: map[string]*load.Run{}}
	start := func(p load.Plan, port uint16) (*load.Run, error) {
		p.Target, p.Sources, p.Timeout = netip.AddrPortFrom(m.target(), port), client.SourceList(1000), 10*time.Second
		if p.Kind != load.HTTP {
			p.Rate, p.Count = 200, moveOpen
		}
		run, err := load.Start(client.Namespace, p)
		if err == nil && p.Count > 0 {
			err = run.Await(p.Count, moveLimit)
		}
		return run, err
	}
	var err error
	for name, p := range map[string]load.Plan{
		"busy":      {Kind: load.KeepAlive},
		"idle":      {Kind: load.KeepAlive, Interval: time.Hour},
		"WebSocket": {Kind: load.WebSocket, Interval: 300 * time.Millisecond},
	} {
		if c.open[name], err = start(p, 80); err != nil {
			return c, fmt.Errorf("%s: %w", name, err)
		}
	}
	for name, p := range map[string]load.Plan{
		"interactive": {Kind: load.Interactive, Interval: 150 * time.Millisecond},
		"download":    {Kind: load.Download, Bytes: 50_000},
		"half-closed": {Kind: load.HalfClosed},
	} {
		if c.open[name], err = start(p, talkPort); err != nil {
			return c, fmt.Errorf("%s: %w", name, err)
		}
	}
	if m.datagrams() {
		if c.flows, err = start(load.Plan{Kind: load.Flow}, echoPort); err != nil {
			return c, err
		}
	}
	if c.news, err = start(load.Plan{Kind: load.HTTP, Rate: moveNews}, 80); err != nil {
		return c, err
	}
	return c, c.news.Await(moveNews, moveLimit)
}

// stop stops all clients and counts their results.
func (c moveClients) stop(wire *load.Capture, commands []time.Time) (n moveResult, err error) {
	for _, kind := range slices.Sorted(maps.Keys(c.open)) {
		records, err := c.open[kind].Stop()
		if err != nil {
			return n, err
		}
		n.broken += len(records.Failed())
	}
	if c.flows != nil {
		records, err := c.flows.Stop()
		if err != nil {
			return n, err
		}
		n.hasUDP, n.flows, n.flowsMoved = true, moveOpen, len(records.Moved())
		v, err := wire.Answers(load.Datagram)
		if err != nil {
			return n, err
		}
		n.udp, n.unanswered, n.why = v.Asked, v.Unanswered, v.Twice
	}
	records, err := c.news.Stop()
	if err != nil {
		return n, err
	}
	failures := records.Summary().Failures
	n.opened, n.late = len(records), len(records.Slower(moveLate))
	n.refused, n.reset, n.timeouts = failures[load.Refused], failures[load.Reset], failures[load.Timeout]+failures[load.Other]
	for _, r := range records {
		if slices.ContainsFunc(commands, func(at time.Time) bool { return r.Start.After(at) && r.Start.Before(at.Add(moveWindow)) }) {
			n.connects = append(n.connects, milliseconds(r.Connect()))
		}
	}
	v, err := wire.Answers(load.TCP)
	n.again, n.why = len(v.Repeated), append(n.why, v.Twice...)
	n.twice = len(n.why)
	return n, err
}
