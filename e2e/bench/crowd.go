package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/hashmode"
)

const crowd, crowdClients, crowdDrain = 100_000, 20_000, 40 * time.Second

func crowdPart() part {
	return part{
		name: "crowd", doc: "one node has 100,000 connections, which are counted, outlast a hiccup, and are drained",
		run:   func(ctx context.Context, r *environment) (table, error) { return measureCrowd(ctx, r, false) },
		limit: func(options) time.Duration { return 3 * time.Minute },
	}
}

func containerPart() part {
	p := crowdPart()
	p.name, p.doc = "container", "the same with a server in a container, behind DNAT"
	p.run = func(ctx context.Context, r *environment) (table, error) { return measureCrowd(ctx, r, true) }
	return p
}

// publish connects a namespace to a node, and sends the node's port 80 there.
func publish(ctx context.Context, n *lab.Node, container *lab.Namespace) error {
	run := func(in *lab.Namespace, script string) error {
		out, err := in.Run(ctx, lab.Command{Path: "/bin/sh", Args: []string{"-ec", script}, Env: []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"}})
		if err == nil && out.Code != 0 {
			err = fmt.Errorf("make a container: %s", out.Stderr)
		}
		return err
	}
	outside := fmt.Sprintf(`ip link add pod0 up type veth peer eth0 netns /proc/%d/fd/%d
		ip address add 172.17.0.1/24 dev pod0
		nft 'table ip engine { chain ports { type nat hook prerouting priority -100; tcp dport 80 dnat to 172.17.0.2; }; }'`, os.Getpid(), container.Fd())
	const inside = "ip link set eth0 up; ip address add 172.17.0.2/24 dev eth0; ip route add default via 172.17.0.1"
	return errors.Join(run(n.Namespace, outside), run(container, inside), n.Sysctl("net/ipv4/ip_forward", "1"))
}

func measureCrowd(ctx context.Context, r *environment, inContainer bool) (t table, err error) {
	c, err := r.cluster(hashmode.SourceIP, 1, "tcp/80")
	if err != nil {
		return t, err
	}
	defer c.closeWith(&err)
	for _, n := range c.Nodes {
		v := n.Config.Services[service]
		v.Drain = lab.Duration(crowdDrain)
		n.Config.Services[service] = v
	}
	if _, err := c.form(ctx); err != nil {
		return t, err
	}
	n := c.Nodes[0]
	host := n.Namespace
	if inContainer {
		host, err = lab.NewNamespace("container")
		if err != nil {
			return t, err
		}
		defer host.Close()
		if err := publish(ctx, n, host); err != nil {
			return t, err
		}
	}
	server, err := holdConnections(host, 80, crowd)
	if err != nil {
		return t, err
	}
	defer unix.Close(server)
	if err := c.gather(ctx, n); err != nil {
		return t, err
	}
	lost := len(c.leasesLost())
	if err := c.countsCrowd(ctx); err != nil {
		return t, err
	}
	lost = len(c.leasesLost()) - lost
	if err := errors.Join(n.Pause(), lab.Wait(ctx, 2*time.Second), n.Resume(), c.ownsAll(ctx), c.countsCrowd(ctx)); err != nil {
		return t, fmt.Errorf("after a hiccup: %w", err)
	}
	lost -= len(c.leasesLost())
	began := time.Now()
	out, err := n.Namespace.Run(ctx, lab.Command{Path: n.Bin(), Args: []string{"out", "--wait"}, Env: []string{"EARSHOT_SOCKET=" + n.Path("sock")}})
	took := time.Since(began)
	if err != nil || out.Code != 0 || !strings.Contains(n.Log(), fmt.Sprint("connections=", crowd)) {
		return t, errors.Join(err, fmt.Errorf("earshot out has not reset all: %s%s", out.Stdout, out.Stderr))
	}
	peak, err := peakMemory(n.Agent().Pid())
	t.Columns = []column{{Name: "peak RSS", Unit: "MiB"}, {Name: "leases lost"}, {Name: fmt.Sprintf("the end of drain: %v", crowdDrain), Unit: "s", digits: 1}}
	t.Rows = []row{{Name: thisProgram, Values: []figure{peak, figure(lost + len(c.leasesLost())), figure(took.Seconds())}}}
	t.Notes = []string{fmt.Sprintf("%d clients. Leases are those of all nodes during the count and the drain. The hiccup stops the agent for 2 s.", crowdClients)}
	return t, err
}

// holdConnections opens a listener that accepts nothing, and has room for so many connections. With connectAndLeave,
// neither side needs a descriptor for each of them.
func holdConnections(host *lab.Namespace, port, count int) (server int, err error) {
	err = host.Sysctl("net/core/somaxconn", fmt.Sprint(2*count))
	if err != nil {
		return 0, err
	}
	err = host.Do(func() (err error) {
		server, err = unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		return errors.Join(err, unix.Bind(server, &unix.SockaddrInet4{Port: port}), unix.Listen(server, 2*count))
	})
	return server, err
}

// gather gives all buckets and the crowd to a node.
func (c *cluster) gather(ctx context.Context, n *lab.Node) error {
	if _, err := n.Command("move", service, fmt.Sprint("0-", buckets-1), n.Name); err != nil {
		return err
	}
	if err := c.ownsAll(ctx); err != nil {
		return err
	}
	clients := c.Clients[0].SourceList(crowdClients)
	return c.Clients[0].Do(func() (err error) {
		for i := 0; i < crowd && err == nil; i++ {
			err = errors.Join(ctx.Err(), connectAndLeave(nthClient(clients, i), netip.AddrPortFrom(shared, 80)))
		}
		return err
	})
}

// nthClient takes the addresses in turn, with another port in each turn.
func nthClient(addresses []netip.Addr, n int) netip.AddrPort {
	return netip.AddrPortFrom(addresses[n%len(addresses)], uint16(20_000+n/len(addresses)))
}

// connectAndLeave opens a connection, and closes its socket without a packet.
func connectAndLeave(from, to netip.AddrPort) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return errors.Join(unix.Bind(fd, sockaddr(from)), unix.Connect(fd, sockaddr(to)), unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_REPAIR, 1))
}

func sockaddr(a netip.AddrPort) *unix.SockaddrInet4 {
	return &unix.SockaddrInet4{Addr: a.Addr().As4(), Port: int(a.Port())}
}

func (c *cluster) ownsAll(ctx context.Context) error {
	return lab.Poll(ctx, time.Minute, func() error {
		s, err := c.Nodes[0].API.StatusWithoutFlows(ctx)
		if err != nil || !s.Cluster.Quorum || s.Services[0].Nodes[0].Own != fmt.Sprint("0-", buckets-1) {
			return errors.Join(err, errors.New("the first node lacks buckets"))
		}
		return noDrains(s)
	})
}

func (c *cluster) countsCrowd(ctx context.Context) error {
	return lab.Poll(ctx, time.Minute, func() error {
		s, err := c.Nodes[0].API.Status(ctx)
		if err == nil && s.Services[0].Nodes[0].Flows != crowd {
			err = errors.Join(fmt.Errorf("the status has %d flows", s.Services[0].Nodes[0].Flows), lab.Wait(ctx, time.Second))
		}
		return err
	})
}

func peakMemory(pid int) (figure, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, after, _ := strings.Cut(string(text), "VmHWM:")
	var kib uint64
	_, unread := fmt.Sscan(after, &kib)
	return mebibytes(kib << 10), errors.Join(err, unread)
}
