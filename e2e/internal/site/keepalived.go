package site

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
)

const vrrpConfig = `vrrp_instance web {
  interface %s
  virtual_router_id 20
  priority %d
  virtual_ipaddress {
    %s/24
  }
%s}
`

const scriptConfig = `global_defs {
  enable_script_security
  script_user root
}
vrrp_script check {
  script "%s"
  interval 1
}
`

// keepalived gives the first node the highest priority.
type keepalived struct {
	site    *Site
	running map[*lab.Node]*lab.Process
	logged  map[*lab.Node]int // the length of each log at the last start
}

func (k *keepalived) config(n *lab.Node, device string) []byte {
	var tuning string
	if advert := k.site.Advert; advert > 0 {
		tuning = fmt.Sprintf("  state BACKUP\n  nopreempt\n  advert_int %g\n", advert.Seconds())
		if advert < time.Second {
			tuning += "  version 3\n" // version 2 counts in whole seconds
		}
	}
	if more := k.site.MoreAddresses; len(more) > 0 { // an advertisement holds only a few hundred
		tuning += "  virtual_ipaddress_excluded {\n"
		for _, address := range more {
			tuning += "    " + address.String() + "\n"
		}
		tuning += "  }\n"
	}
	var script []byte
	if k.site.Script != "" {
		script = fmt.Appendf(nil, scriptConfig, k.site.Script)
		tuning += "  track_script {\n    check\n  }\n"
	}
	return fmt.Appendf(script, vrrpConfig, device, k.priority(n), k.site.Address, tuning)
}

// priority also decides how long a backup waits. Nodes that take turns as master get nearly the same.
func (k *keepalived) priority(n *lab.Node) int {
	index := slices.Index(k.site.Nodes, n)
	if k.site.Advert > 0 {
		return 189 - index
	}
	return 150 - 25*index
}

func (k *keepalived) setUp(context.Context) error { return Each(k.site.Nodes, k.Start) }

func (k *keepalived) whole(ctx context.Context) error {
	for _, n := range k.site.Nodes {
		log := n.Log()[k.logged[n]:]
		if !strings.Contains(log, "Entering BACKUP STATE") {
			return fmt.Errorf("keepalived of %s has not started: %s", n.Name, lab.LastLine([]byte(log)))
		}
		// keepalived also starts if it refuses to run the script.
		if k.site.Script != "" && !strings.Contains(log, "VRRP_Script(check) succeeded") {
			return fmt.Errorf("the check script of %s has not passed: %s", n.Name, lab.LastLine([]byte(log)))
		}
	}
	master, err := k.leader(ctx)
	preempts := k.site.Advert == 0
	if err == nil && preempts && master != k.site.Nodes[0] {
		return fmt.Errorf("%s still has the address", master.Name)
	}
	return err
}

func (k *keepalived) leader(context.Context) (*lab.Node, error) {
	var masters []*lab.Node
	for _, n := range k.site.Nodes {
		err := n.Do(func() error {
			all, err := netlink.AddrList(nil, netlink.FAMILY_V4)
			if slices.ContainsFunc(all, func(a netlink.Addr) bool { return a.IP.Equal(k.site.Address.AsSlice()) }) {
				masters = append(masters, n)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	if len(masters) != 1 {
		return nil, fmt.Errorf("%d masters", len(masters))
	}
	return masters[0], nil
}

// Pids lists the parent, and the child that speaks VRRP once it has started.
func (k *keepalived) Pids(n *lab.Node) []int {
	parent := k.running[n]
	if parent == nil || !parent.Alive() {
		return nil
	}
	text, _ := os.ReadFile(n.Path("vrrp.pid"))
	child, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return []int{parent.Pid()}
	}
	return []int{parent.Pid(), child}
}

func (k *keepalived) Start(n *lab.Node) error { return k.startAt(n, n.Port.Device) }

func (k *keepalived) startAt(n *lab.Node, device string) error {
	program, err := lab.FindProgram("keepalived")
	if err != nil {
		return err
	}
	config, parent, child := n.Path("keepalived.conf"), n.Path("keepalived.pid"), n.Path("vrrp.pid")
	text := k.config(n, device)
	if err := errors.Join(os.WriteFile(config, text, 0o644), os.RemoveAll(parent), os.RemoveAll(child)); err != nil {
		return err
	}
	k.logged[n] = len(n.Log())
	k.running[n], err = n.Namespace.Start(lab.Command{
		Path: program, Args: []string{"-n", "-l", "-G", "-P", "-f", config, "-p", parent, "-r", child}, Log: n.Path("log"),
	})
	return err
}

func (k *keepalived) Restart(n *lab.Node, typo bool) error {
	if err := k.ShutDown(n); err != nil {
		return err
	}
	if typo {
		return k.startAt(n, "eht1")
	}
	return k.Start(n)
}

// Signal goes to the process group, because a child speaks VRRP.
func (k *keepalived) Signal(n *lab.Node, s unix.Signal) error {
	if p := k.running[n]; p != nil && p.Alive() {
		return unix.Kill(-p.Pid(), s)
	}
	return nil
}

func (k *keepalived) Kill(n *lab.Node) error {
	defer delete(k.running, n)
	return k.Signal(n, unix.SIGKILL)
}

func (k *keepalived) Drain(context.Context, *lab.Node) error { return nil }

func (k *keepalived) ShutDown(n *lab.Node) error {
	_, err := k.running[n].Stop(SettleLimit)
	return err
}

func (k *keepalived) forget(n *lab.Node) error { return n.RemoveAddress(k.site.Address) }
