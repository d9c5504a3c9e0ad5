package machines

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/load"
)

const (
	addresses = 48 // of each client
	rate      = 50 // new connections a second
	// timeout is when a request has failed. A lost SYN is sent again after a second.
	timeout = 2500 * time.Millisecond
)

// sources returns the addresses of a client. They are on the machines' segment.
func sources(client int) []netip.Addr {
	var list []netip.Addr
	for i := range addresses {
		list = append(list, netip.AddrFrom4([4]byte{192, 168, 56, byte(110 + client*addresses + i)}))
	}
	return list
}

// Traffic is what clients do beside opening 50 connections a second from 48 addresses.
type Traffic struct {
	Open      bool // keep a connection from each address open, with two requests a second
	Downloads bool // start eight downloads of 3 s each second
}

// Clients are running load.
type Clients struct {
	lab                    *Lab
	short, open, downloads *load.Run
	before                 string // what the machines had dropped
}

// Load starts clients of the VIP, and returns when all kinds of them have had answers.
func (l *Lab) Load(traffic Traffic) *Clients {
	l.t.Helper()
	c := &Clients{lab: l, before: l.drops(), short: l.generate(0, load.Plan{Kind: load.HTTP, Rate: rate, Timeout: timeout})}
	if traffic.Downloads {
		c.downloads = l.generate(0, load.Plan{Kind: load.HTTP, Path: "/download", Rate: 8, Timeout: 20 * time.Second})
	}
	if traffic.Open {
		c.open = l.generate(0, load.Plan{Kind: load.KeepAlive, Rate: 4 * rate, Interval: 500 * time.Millisecond, Timeout: 30 * time.Second})
		require.NoError(l.t, c.open.Await(2*addresses, Patience))
	}
	if traffic.Downloads {
		require.NoError(l.t, c.downloads.Await(1, Patience))
	}
	require.NoError(l.t, c.short.Await(addresses, Patience))
	return c
}

func (l *Lab) generate(client int, p load.Plan) *load.Run {
	l.t.Helper()
	p.Target, p.Sources = netip.MustParseAddrPort(VIP+":80"), sources(client)
	run, err := load.Start(l.Wire.Clients[client].Namespace, p)
	require.NoError(l.t, err)
	return run
}

// Stop lets each address make one more request, waits for all that run, and returns what the clients saw.
func (c *Clients) Stop() Seen {
	l := c.lab
	l.t.Helper()
	require.NoError(l.t, c.short.AwaitMore(addresses, Patience))
	seen := Seen{Nodes: map[string]int{}}
	stop := func(run *load.Run) load.Records {
		if run == nil {
			return nil
		}
		records, err := run.Stop()
		require.NoError(l.t, err)
		return records
	}
	seen.add(stop(c.short), &seen.Failed)
	seen.add(stop(c.downloads), &seen.Cut)
	servers := map[netip.AddrPort]string{}
	for _, r := range stop(c.open) {
		if r.Failure == "" {
			servers[r.Client] = r.Node
		} else {
			r.Node = servers[r.Client]
			seen.Broken = append(seen.Broken, r)
		}
	}
	l.Logf("clients: %v", seen)
	if late := seen.Late; len(late) > 0 && len(seen.Failed) == 0 { // no journal tells of a single lost SYN
		l.Logf("the first late one: %+v\ndropped before:\n%s\ndropped after:\n%s", late[0], c.before, l.drops())
	}
	return seen
}

// drops lists what the rules and the kernel of each running machine have dropped.
func (l *Lab) drops() string {
	const list = `nft list ruleset | grep -E 'counter packets [1-9].* (drop|queue|xt)' | sed 's/.*counter packets//'; ` +
		`nstat -as | grep -Ei 'drop|fail|discard|overflow|error|SynRetrans|PAWS|Challenge'; cat /proc/net/stat/nf_conntrack`
	var all strings.Builder
	for _, m := range l.Nodes {
		out, _ := m.Try(list) // it may be off
		fmt.Fprintf(&all, "%s:\n%s", m.Name, out)
	}
	return all.String()
}

// Seen is what clients saw.
type Seen struct {
	Total  int            // new connections, with the downloads
	Nodes  map[string]int // how many of them each machine has answered
	Failed load.Records   // refused, reset, or no answer in 2.5 s
	Late   load.Records   // answered, but only after a SYN was lost
	Cut    load.Records   // downloads that began and did not end
	Broken load.Records   // open connections, with the machine that had them
}

// add counts new connections. Those that fail after the answer has begun go to midway.
func (s *Seen) add(records load.Records, midway *load.Records) {
	for _, r := range records {
		s.Total++
		switch {
		case r.Failure != "" && r.Node != "":
			*midway = append(*midway, r)
		case r.Failure != "":
			s.Failed = append(s.Failed, r)
		default:
			s.Nodes[r.Node]++
			if lostSYN(r) {
				s.Late = append(s.Late, r)
			}
		}
	}
}

// lostSYN reports whether the client had to wait for its timer of one second. A client also repeats a SYN, but after
// 10 ms, if it gets the port of a connection that an earlier step broke: the server still has that, and answers
// with a challenge ACK (RFC 5961).
func lostSYN(r load.Record) bool { return r.Resent > 0 && r.Opened > time.Second/2 }

// Unnoticed reports whether nothing failed, was late, was cut or broke.
func (s Seen) Unnoticed() bool { return len(s.Failed)+len(s.Late)+len(s.Cut)+len(s.Broken) == 0 }

func (s Seen) String() string {
	return fmt.Sprintf("%d connections %v: %s, %s, %s, %s", s.Total, s.Nodes,
		describe("failed", s.Failed), describe("late", s.Late), describe("cut", s.Cut), describe("broken", s.Broken))
}

// describe counts requests, and says how they ended and in which seconds they began.
func describe(what string, records load.Records) string {
	text := fmt.Sprintf("%d %s", len(records), what)
	if len(records) == 0 {
		return text
	}
	seconds := map[string]int{}
	for _, r := range records {
		how := string(r.Failure)
		if r.Failure == load.Other {
			how = r.Detail[strings.LastIndex(r.Detail, ":")+1:] // without the addresses
		}
		seconds[strings.Join(strings.Fields(r.Start.UTC().Format("15:04:05 ")+r.Node+" "+how), " ")]++
	}
	var list []string
	for _, second := range slices.Sorted(maps.Keys(seconds)) {
		list = append(list, fmt.Sprintf("%s ×%d", second, seconds[second]))
	}
	const enough = 12
	if len(list) > enough {
		list = append(list[:enough-1], "…", list[len(list)-1])
	}
	return text + " (" + strings.Join(list, ", ") + ")"
}

// Probe makes one request from each address of a client, 0 or 1.
func (l *Lab) Probe(client int) Seen {
	l.t.Helper()
	records, err := l.generate(client, load.Plan{Kind: load.HTTP, Rate: 4 * rate, Count: addresses, Timeout: timeout}).Wait()
	require.NoError(l.t, err)
	seen := Seen{Nodes: map[string]int{}}
	seen.add(records, &seen.Failed)
	return seen
}

// AwaitServed waits until all clients are answered, by each of these machines and no other. The default is all.
func (l *Lab) AwaitServed(machines ...*Machine) {
	l.t.Helper()
	if len(machines) == 0 {
		machines = l.Nodes
	}
	l.Eventually("all clients are served", func() error { return l.Probe(0).ServedBy(machines...) })
	l.Logf("all clients are served")
}

// ServedBy returns an error unless nothing failed, and each of these machines has answered, and no other.
func (s Seen) ServedBy(machines ...*Machine) error {
	silent := func(m *Machine) bool { return s.Nodes[m.Name] == 0 }
	if len(s.Failed) > 0 || len(s.Nodes) != len(machines) || slices.ContainsFunc(machines, silent) {
		return fmt.Errorf("want answers of %d machines, and have %v", len(machines), s)
	}
	return nil
}
