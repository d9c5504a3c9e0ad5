package main

import (
	"errors"
	"fmt"
	"os/exec"
	"time"

	"earshot/e2e/kernelwatch"
	"earshot/e2e/lab"
)

// handshakeFaults fail a node's clients, or keep their frames away, while all beacons pass.
func handshakeFaults() []faultKind {
	closed := func(verdict string) func(*injection) error {
		return onNode(func(a *injection, n *lab.Node) error { return a.closePort(n, verdict) })
	}
	return []faultKind{
		{name: "firewall drops clients", weight: 1, byHand: true, inject: closed("drop")},
		{name: "firewall resets clients", weight: 1, byHand: true, inject: closed("reject with tcp reset")},
		{name: "clients send to one node", weight: 1, byHand: true, inject: onNode((*injection).sendToOneNode)},
	}
}

// closePort has a node's firewall refuse new connections. After a long time the node must have given up that service.
func (a *injection) closePort(n *lab.Node, verdict string) error {
	rules := "add table inet fault; add chain inet fault c { type filter hook input priority 0; }; " +
		"add rule inet fault c tcp dport 80 tcp flags == syn " + verdict
	refuses := func(on bool) (err error) {
		for _, w := range a.captures {
			err = errors.Join(err, w.Refuses(n.Name, on))
		}
		return err
	}
	from := a.monitor.Now()
	err := errors.Join(refuses(true), a.run(n.Namespace, "nft", rules), a.staysUnfit(n, web), a.run(n.Namespace, "nft", "delete table inet fault"), refuses(false))
	if verdict != "drop" {
		a.refusals = append(a.refusals, loss{kernelwatch.Interval{From: from, To: a.monitor.Now()}, n.Name})
	}
	return err
}

// sendToOneNode gives the clients a stale ARP entry. Nothing can move, but judgeClaims demands that the status tells.
func (a *injection) sendToOneNode(n *lab.Node) error {
	s, err := a.status(a.ctx, n)
	if err != nil {
		return err
	}
	c, vip := a.Clients[0], s.Services[0].Address
	err = a.run(c.Namespace, "ip", "neigh", "replace", vip, "lladdr", n.Port.MAC.String(), "nud", "permanent", "dev", c.Port.Device)
	return errors.Join(err, a.last(700*time.Millisecond, 8*time.Second), a.run(c.Namespace, "ip", "neigh", "del", vip, "dev", c.Port.Device))
}

func (a *injection) run(in *lab.Namespace, program string, args ...string) error {
	path, err := exec.LookPath(program)
	if err != nil {
		return err
	}
	r, err := in.Run(a.ctx, lab.Command{Path: path, Args: args})
	if err == nil && r.Code != 0 {
		err = fmt.Errorf("%s %q: %s", program, args, r.Stderr)
	}
	return err
}
