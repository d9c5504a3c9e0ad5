package main

import (
	"fmt"
	"slices"
	"time"

	"earshot/e2e/internal/fault"
	"earshot/e2e/lab"
)

// noticeLimit is how long a node may keep its buckets when no client reaches it.
const noticeLimit = 5 * time.Second

// segmentFaults cut a node off from the clients while it keeps its carrier and its peers.
func segmentFaults() []faultKind {
	cutOff := func(f fault.Fault) func(*injection) error {
		return onNode(func(a *injection, n *lab.Node) error {
			return a.during(f, func() error { return a.staysUnfit(n, web, echo) }, n)
		})
	}
	return []faultKind{
		{name: "wrong VLAN", weight: 2, byHand: true, inject: cutOff(fault.BlockPort())},
		{name: "cluster MAC filtered", weight: 2, byHand: true, inject: cutOff(fault.FilterClusterMAC())},
	}
}

// staysUnfit lets the fault last. After a long one the node must have given up its buckets of the services.
func (a *injection) staysUnfit(n *lab.Node, services ...string) error {
	length := a.randomTime(700*time.Millisecond, 8*time.Second)
	a.note("for %v", length)
	if err := a.wait(length); err != nil || length < noticeLimit || a.o.lease > time.Second {
		return err
	}
	s, err := a.status(a.ctx, n)
	if err != nil {
		return err
	}
	for _, v := range s.Services {
		shares, err := lab.Shares(v)
		if err == nil && shares[n.Name] > 0 && slices.Contains(services, v.Name) {
			a.broken = append(a.broken, fmt.Errorf("%w: %s fails its clients and keeps %d buckets of %s", errViolation, n.Name, shares[n.Name], v.Name))
		}
	}
	return nil
}
