package duel

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
)

// vrrpConfig leaves the defaults: an advert each second, and the best node takes the address back.
const vrrpConfig = `vrrp_instance web {
  interface %s
  virtual_router_id 20
  priority %d
  virtual_ipaddress {
    %s/24
  }
}
`

// keepalived has the first node as its master.
type keepalived struct {
	*Site
	running map[*lab.Node]*lab.Process
}

func (k *keepalived) setUp(context.Context) error {
	k.running = map[*lab.Node]*lab.Process{}
	return each(k.Nodes, k.start)
}

func (k *keepalived) whole(context.Context) error {
	return each(k.Nodes, func(n *lab.Node) error {
		return n.Do(func() error {
			all, err := netlink.AddrList(nil, netlink.FAMILY_V4)
			has := slices.ContainsFunc(all, func(a netlink.Addr) bool { return a.IP.Equal(k.address.AsSlice()) })
			if err == nil && has != (n == k.Nodes[0]) {
				err = fmt.Errorf("%s has the address: %v", n.Name, has)
			}
			return err
		})
	})
}

func (k *keepalived) victim(context.Context, bool) (*lab.Node, error) { return k.Nodes[0], nil }

func (k *keepalived) start(n *lab.Node) error { return k.startAt(n, n.Port.Device) }

func (k *keepalived) startAt(n *lab.Node, device string) error {
	program, err := lab.FindProgram("keepalived")
	if err != nil {
		return err
	}
	config, parent, child := n.Path("keepalived.conf"), n.Path("keepalived.pid"), n.Path("vrrp.pid")
	text := fmt.Appendf(nil, vrrpConfig, device, 150-25*slices.Index(k.Nodes, n), k.address)
	if err := errors.Join(os.WriteFile(config, text, 0o644), os.RemoveAll(parent), os.RemoveAll(child)); err != nil {
		return err
	}
	k.running[n], err = n.Namespace.Start(lab.Command{
		Path: program, Args: []string{"-n", "-l", "-G", "-P", "-f", config, "-p", parent, "-r", child}, Log: n.Path("log"),
	})
	return err
}

func (k *keepalived) restart(n *lab.Node, typo bool) error {
	if err := k.shutDown(n); err != nil {
		return err
	}
	if typo {
		return k.startAt(n, "eht1")
	}
	return k.start(n)
}

// signal goes to the process group, because a child speaks VRRP.
func (k *keepalived) signal(n *lab.Node, s unix.Signal) error {
	if p := k.running[n]; p != nil && p.Alive() {
		return unix.Kill(-p.Pid(), s)
	}
	return nil
}

func (k *keepalived) kill(n *lab.Node) error {
	defer delete(k.running, n)
	return k.signal(n, unix.SIGKILL)
}

func (k *keepalived) drain(context.Context, *lab.Node) error { return nil }

func (k *keepalived) shutDown(n *lab.Node) error {
	_, err := k.running[n].Stop(settleLimit)
	return err
}

func (k *keepalived) forget(n *lab.Node) error { return n.RemoveAddress(k.address) }
