package main

import (
	"errors"
	"fmt"
	"time"

	"earshot/e2e/internal/fault"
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
	firewall := fault.InFirewall("tcp dport 80 tcp flags == syn " + verdict + ";")
	refuses := func(on bool) (err error) {
		for _, w := range a.captures {
			err = errors.Join(err, w.Refuses(n.Name, on))
		}
		return err
	}
	from := a.monitor.Now()
	err := errors.Join(refuses(true), a.during(firewall, func() error { return a.staysUnfit(n, web) }, n), refuses(false))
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
	entry := fmt.Sprintf("%s dev %s", vip, c.Port.Device)
	err = lab.IP(a.ctx, c.Namespace, fmt.Sprintf("neigh replace %s lladdr %s nud permanent", entry, n.Port.MAC))
	return errors.Join(err, a.last(700*time.Millisecond, 8*time.Second), lab.IP(a.ctx, c.Namespace, "neigh del "+entry))
}
