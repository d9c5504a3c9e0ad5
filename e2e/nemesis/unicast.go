package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"earshot/e2e/lab"
)

// unicastFaults are the faults of a cluster in mac_mode unicast, given those of other clusters.
func unicastFaults(all []faultKind) []faultKind {
	all = slices.DeleteFunc(all, func(f faultKind) bool {
		return f.name == "cluster MAC filtered" || f.name == "clients send to one node"
	})
	return append(all,
		faultKind{name: "entry loses power", weight: 3, inject: onEntry((*injection).powerLoss)},
		faultKind{name: "entry restarts", weight: 2, inject: onEntry((*injection).cleanRestart)},
		faultKind{name: "ports isolated", weight: 3, byHand: true, inject: onEntry((*injection).isolatePorts)},
		faultKind{name: "new MAC", weight: 2, inject: onNode((*injection).newMAC)},
	)
}

// onEntry injects a fault at the node to which the clients send.
func onEntry(inject func(*injection, *lab.Node) error) func(*injection) error {
	return func(a *injection) error {
		s, err := a.status(a.ctx, a.Nodes[0])
		if err != nil {
			return err
		}
		entry := a.Node(s.Services[0].Entry)
		if entry == nil {
			return fmt.Errorf("%w: the service has no entry", errViolation)
		}
		a.note("%s", entry.Name)
		return inject(a, entry)
	}
}

// isolatePorts has the switch drop the frames between the entry and another node. After a long time, one
// of the two must have given up its buckets.
func (a *injection) isolatePorts(entry *lab.Node) error {
	others := a.others(entry)
	other, length := others[a.rand.IntN(len(others))], a.randomTime(700*time.Millisecond, 8*time.Second)
	a.note("from %s for %v", other.Name, length)
	a.victims = append(a.victims, other)
	err := errors.Join(a.Sever(entry.Port, other.Port), a.wait(length))
	if err == nil && length >= noticeLimit && a.o.lease <= time.Second {
		err = a.checkOneYields(entry, other)
	}
	return errors.Join(err, a.Heal())
}

func (a *injection) checkOneYields(one, other *lab.Node) error {
	s, err := a.status(a.ctx, one)
	if err != nil {
		return err
	}
	for _, v := range s.Services {
		if shares, err := lab.Shares(v); err == nil && shares[one.Name] > 0 && shares[other.Name] > 0 {
			a.broken = append(a.broken, fmt.Errorf("%w: %s and %s do not reach each other, and both keep buckets of %s", errViolation, one.Name, other.Name, v.Name))
		}
	}
	return nil
}

// newMAC gives the node's interface another MAC, as a bond may after a failover, and then the first again:
// the captures know a node by that one.
func (a *injection) newMAC(n *lab.Node) error {
	first, mac := n.Port.MAC, slices.Clone(n.Port.MAC)
	mac[1]++
	a.note("%s", mac)
	return errors.Join(n.Port.SetMAC(n.Namespace, mac), a.last(a.o.lease, 2*time.Second), n.Port.SetMAC(n.Namespace, first))
}
