package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/hashmode"
	"earshot/nft"
	"earshot/nft/spec"
)

// movesLab has three nodes, a client and a host for HAProxy. Its lease is longer than the default,
// so that nodes on a busy machine keep theirs.
func (r *environment) movesLab() (*lab.Lab, error) {
	of := func(ports ...string) lab.Service {
		return lab.Service{
			Address: shared.String() + "/24", Interface: "eth1", Hash: string(hashmode.SourceIPSourcePort), MAC: clusterMAC,
			Ports: ports, Buckets: buckets, Drain: lab.Duration(10 * time.Minute),
		}
	}
	return lab.New(lab.Options{
		Nodes: nodes, Clients: 2, Bin: r.bin, Dir: r.dir, Lease: movesLease, LogLevel: logLevel,
		Services: map[string]lab.Service{service: of("tcp/80", "tcp/22"), "echo": of("udp/7000")},
	})
}

// earshotMover uses `earshot out` and `earshot in`.
type earshotMover struct {
	lab *lab.Lab
}

func (m *earshotMover) target() netip.Addr { return shared }
func (m *earshotMover) datagrams() bool    { return true }
func (m *earshotMover) close() error       { return nil }

func (m *earshotMover) start(ctx context.Context, l *lab.Lab) error {
	m.lab = l
	if err := l.StartAll(); err != nil {
		return err
	}
	return m.await(ctx, lab.Even)
}

func (m *earshotMover) move(ctx context.Context, node int, in bool) error {
	verb := map[bool]string{true: "in", false: "out"}[in]
	n := m.lab.Nodes[node]
	if _, err := n.Command(verb); err != nil {
		return err
	}
	if in {
		return m.await(ctx, lab.Whole)
	}
	return m.await(ctx, lab.Whole, n)
}

// await waits until the status passes a check, which gets the nodes that are not out.
func (m *earshotMover) await(ctx context.Context, check func(api.Status, ...string) error, out ...*lab.Node) error {
	return lab.Poll(ctx, formLimit, func() error {
		s, err := m.lab.Nodes[0].API.Status(ctx)
		if err != nil {
			return err
		}
		if len(s.Services) != 2 {
			return errors.New("not all services are there")
		}
		return check(s, m.lab.Names(out...)...)
	})
}

// switchMover changes the sets of buckets by hand, without agents and drains.
type switchMover struct {
	planes []*nft.Plane
	lab    *lab.Lab
	index  uint64
}

func (m *switchMover) target() netip.Addr { return shared }
func (m *switchMover) datagrams() bool    { return true }

func (m *switchMover) start(_ context.Context, l *lab.Lab) error {
	m.lab = l
	for _, n := range l.Nodes {
		err := n.Do(func() error {
			p, err := nft.Open(slog.New(slog.DiscardHandler), 0, 0)
			if err == nil {
				m.planes = append(m.planes, p)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("plane of %s: %w", n.Name, err)
		}
	}
	if err := m.give([]int{0, 1, 2}); err != nil {
		return err
	}
	for _, p := range m.planes {
		if err := p.Lease(time.Now().Add(time.Hour)); err != nil {
			return err
		}
	}
	return nil
}

// give shares all buckets among nodes. Nodes that lose all buckets lose them first.
func (m *switchMover) give(to []int) error {
	sets := make([]hashmode.Set, nodes)
	for b := range buckets {
		sets[to[b%len(to)]].Add(hashmode.Bucket(b))
	}
	m.index++
	for pass := range 2 {
		for i, p := range m.planes {
			if sets[i].Empty() != (pass == 0) {
				continue
			}
			if err := p.Apply(spec.Ruleset{Index: m.index, Services: m.services(sets[i])}); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *switchMover) services(own hashmode.Set) []spec.Service {
	of := func(name string, ports ...spec.Port) spec.Service {
		mac, _ := net.ParseMAC(clusterMAC) // a constant: no error
		return spec.Service{
			Name: name, Address: shared, Interface: "eth1", MAC: mac, Ports: ports, Own: own,
			Hash: hashmode.Spec{Mode: hashmode.SourceIPSourcePort, Buckets: buckets, Seed: 1},
		}
	}
	return []spec.Service{
		of(service, spec.Port{Protocol: spec.TCP, Number: 80}, spec.Port{Protocol: spec.TCP, Number: talkPort}),
		of("echo", spec.Port{Protocol: spec.UDP, Number: echoPort}),
	}
}

func (m *switchMover) move(_ context.Context, node int, in bool) error {
	var to []int
	for i := range nodes {
		if in || i != node {
			to = append(to, i)
		}
	}
	return m.give(to)
}

func (m *switchMover) close() error {
	var errs []error
	for _, p := range m.planes {
		errs = append(errs, p.Close())
	}
	return errors.Join(errs...)
}

// proxyMover uses HAProxy on a host of its own.
type proxyMover struct {
	lab    *lab.Lab
	socket string
}

func newProxyMover() (mover, error) {
	if _, err := lab.FindProgram("haproxy"); err != nil {
		return nil, errNoBalancer
	}
	return &proxyMover{}, nil
}

func (m *proxyMover) target() netip.Addr { return m.lab.Clients[1].Port.Addr }
func (m *proxyMover) datagrams() bool    { return false }
func (m *proxyMover) close() error       { return nil }

const proxyConfig = `global
  maxconn 8192
  stats socket %s level admin
defaults
  mode tcp
  timeout connect 5s
  timeout client 1h
  timeout server 1h
  timeout client-fin 1h
  timeout server-fin 1h
`

func (m *proxyMover) start(ctx context.Context, l *lab.Lab) error {
	m.lab = l
	dir, err := os.MkdirTemp("", "haproxy")
	if err != nil {
		return err
	}
	m.socket = filepath.Join(dir, "sock")
	var config strings.Builder
	fmt.Fprintf(&config, proxyConfig, m.socket)
	for _, port := range []int{80, talkPort} {
		fmt.Fprintf(&config, "listen p%d\n  bind :%d\n  balance roundrobin\n", port, port)
		for _, n := range l.Nodes {
			fmt.Fprintf(&config, "  server %s %s:%d\n", n.Name, n.Port.Addr, port)
		}
	}
	return startHAProxy(ctx, l.Clients[0], l.Clients[1], dir, config.String())
}

func (m *proxyMover) move(_ context.Context, node int, in bool) error {
	state := map[bool]string{true: "ready", false: "drain"}[in]
	for _, port := range []int{80, talkPort} {
		if err := m.command(fmt.Sprintf("set server p%d/%s state %s\n", port, m.lab.Nodes[node].Name, state)); err != nil {
			return err
		}
	}
	return nil
}

// command sends a command to HAProxy. The answer is an empty line when it is done.
func (m *proxyMover) command(text string) error {
	conn, err := net.Dial("unix", m.socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, text); err != nil {
		return err
	}
	answer, err := io.ReadAll(conn)
	if err == nil && len(answer) > 1 {
		err = fmt.Errorf("HAProxy: %s", answer)
	}
	return err
}
