package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"earshot/e2e/bench/process"
	"earshot/e2e/lab"
	"earshot/e2e/load"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// keepalived is the program with which Earshot's failover is compared.
const keepalived = "keepalived"

var errNoKeepalived = errors.New("keepalived is not installed")

// vrrpConfig is the config of one node. All nodes are equal, so each becomes the master after
// another one failed.
const vrrpConfig = `global_defs {
  router_id %[1]s
  vrrp_version %[2]d
}
vrrp_instance web {
  state BACKUP
  nopreempt
  interface eth1
  virtual_router_id 20
  priority %[3]d
  advert_int %[4]g
  virtual_ipaddress {
    %[5]s/24
  }
}
`

// vrrpSite is a cluster of nodes with keepalived.
type vrrpSite struct {
	*lab.Lab
	program string
	advert  time.Duration
	servers *load.Servers
	running map[string]*lab.Process
}

// vrrpSite builds and starts a cluster of so many nodes and hosts of clients. Close it at the end.
func (r *environment) vrrpSite(count, clients int, advert time.Duration) (*vrrpSite, error) {
	program, err := lab.FindProgram(keepalived)
	if err != nil {
		return nil, errNoKeepalived
	}
	l, err := lab.New(lab.Options{Nodes: count, Clients: clients, Dir: r.dir})
	if err != nil {
		return nil, err
	}
	s := &vrrpSite{Lab: l, program: program, advert: advert, servers: webServers(), running: map[string]*lab.Process{}}
	for _, n := range l.Nodes {
		if err := s.start(n); err != nil {
			return nil, errors.Join(err, l.Close())
		}
	}
	return s, nil
}

// failKeepalived measures with one advert interval.
func (r *environment) failKeepalived(ctx context.Context, advert time.Duration) (kind outageSeries, err error) {
	s, err := r.vrrpSite(nodes, 1, advert)
	if err != nil {
		return kind, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	kinds := []outageSeries{{name: fmt.Sprintf("keepalived, the master, adverts every %v", advert), unit: advert}}
	err = failOften(ctx, r, s, kinds, func(int) bool { return true })
	return kinds[0], err
}

func (s *vrrpSite) client() *lab.Client { return s.Clients[0] }

// chooseNode chooses the master, which answers all clients.
func (s *vrrpSite) chooseNode(context.Context, bool) (*lab.Node, []netip.Addr, error) {
	n, err := s.master()
	return n, s.client().SourceList(1), err
}

// master is the one node that has the shared address.
func (s *vrrpSite) master() (*lab.Node, error) {
	var masters []*lab.Node
	for _, n := range s.Nodes {
		has := false
		if err := n.Do(func() (err error) { has, err = hasShared(n.Port.Device); return err }); err != nil {
			return nil, err
		}
		if has {
			masters = append(masters, n)
		}
	}
	if len(masters) != 1 {
		return nil, fmt.Errorf("%d masters", len(masters))
	}
	return masters[0], nil
}

func hasShared(device string) (bool, error) {
	link, err := netlink.LinkByName(device)
	if err != nil {
		return false, err
	}
	addresses, err := netlink.AddrList(link, netlink.FAMILY_V4)
	for _, a := range addresses {
		if a.IP.Equal(shared.AsSlice()) {
			return true, nil
		}
	}
	return false, err
}

// kill first ends the process that speaks VRRP, because its parent would start it again.
func (s *vrrpSite) kill(n *lab.Node) error {
	pid, err := vrrpProcess(n)
	if err != nil {
		return err
	}
	return errors.Join(unix.Kill(pid, unix.SIGKILL), s.running[n.Name].Kill(), s.servers.Stop(n))
}

func vrrpProcess(n *lab.Node) (pid int, err error) {
	text, err := os.ReadFile(n.Path("vrrp.pid"))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(text)))
}

// taken is what each node's keepalived has taken since its start: the parent, and the child that speaks VRRP.
func (s *vrrpSite) taken() (all []process.Usage, err error) {
	for _, n := range s.Nodes {
		pid, err := vrrpProcess(n)
		if err != nil {
			return nil, err
		}
		child, childErr := process.UsageOf(pid)
		parent, err := process.UsageOf(s.running[n.Name].Pid())
		if err := errors.Join(childErr, err); err != nil {
			return nil, fmt.Errorf("keepalived of %s: %w", n.Name, err)
		}
		all = append(all, process.Usage{
			At: child.At, CPU: child.CPU + parent.CPU, Threads: child.Threads + parent.Threads, RSS: child.RSS + parent.RSS,
			PSS: child.PSS + parent.PSS, Switches: child.Switches + parent.Switches, Written: child.Written + parent.Written,
		})
	}
	return all, nil
}

// forget removes the shared address.
func (s *vrrpSite) forget(n *lab.Node) error {
	return n.Do(func() error {
		link, err := netlink.LinkByName(n.Port.Device)
		if err != nil {
			return err
		}
		has, err := hasShared(n.Port.Device)
		if err != nil || !has {
			return err
		}
		return netlink.AddrDel(link, &netlink.Addr{IPNet: &net.IPNet{IP: shared.AsSlice(), Mask: net.CIDRMask(24, 32)}})
	})
}

func (s *vrrpSite) clientsOf(_ context.Context, c *lab.Client, _ *lab.Node) ([]netip.Addr, error) {
	return c.SourceList(1), nil
}

func (s *vrrpSite) restart(_ context.Context, n *lab.Node, machine bool) error {
	if _, err := s.running[n.Name].Stop(serverLimit); err != nil {
		return err
	}
	if !machine {
		return s.startVRRP(n)
	}
	return errors.Join(s.servers.Stop(n), s.start(n))
}

func (s *vrrpSite) whole(ctx context.Context) error { return s.settle(ctx) }

func (s *vrrpSite) start(n *lab.Node) error { return errors.Join(s.servers.Start(n), s.startVRRP(n)) }

func (s *vrrpSite) startVRRP(n *lab.Node) error {
	version := 3
	if s.advert >= time.Second {
		version = 2
	}
	priority := 200 - int(n.Port.Addr.As4()[3])
	config := fmt.Appendf(nil, vrrpConfig, n.Name, version, priority, s.advert.Seconds(), shared)
	if err := os.WriteFile(n.Path("keepalived.conf"), config, 0o644); err != nil {
		return err
	}
	for _, file := range []string{"keepalived.log", "keepalived.pid", "vrrp.pid"} {
		if err := os.RemoveAll(n.Path(file)); err != nil {
			return err
		}
	}
	var err error
	s.running[n.Name], err = n.Namespace.Start(lab.Command{
		Path: s.program, Log: n.Path("keepalived.log"),
		Args: []string{"-n", "-l", "-D", "-P", "-f", n.Path("keepalived.conf"), "-p", n.Path("keepalived.pid"), "-r", n.Path("vrrp.pid")},
	})
	return err
}

// settle waits until there is one master and the others have become backups.
func (s *vrrpSite) settle(ctx context.Context) error {
	return lab.Poll(ctx, settleLimit, func() error {
		for _, n := range s.Nodes {
			log, err := os.ReadFile(n.Path("keepalived.log"))
			if err != nil {
				return err
			}
			if !strings.Contains(string(log), "Entering BACKUP STATE") {
				return fmt.Errorf("keepalived of %s (%s) says: %s", n.Name, filepath.Base(s.program), lab.LastLine(log))
			}
		}
		_, err := s.master()
		return err
	})
}
