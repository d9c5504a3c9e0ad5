package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"earshot/coordinator/api"
	"earshot/e2e/internal/faultydisk"
	"earshot/e2e/lab"
)

// diskFaults spoil the disk of one node, or those of all.
func diskFaults() []faultKind {
	var all []faultKind
	for _, kind := range []struct {
		name  string
		spoil func(*injection, *faultydisk.Disk) error
	}{
		{"full", func(_ *injection, d *faultydisk.Disk) error { return d.Fill() }},
		{"hung", func(_ *injection, d *faultydisk.Disk) error { d.Hang(); return nil }},
		{"slow", func(a *injection, d *faultydisk.Disk) error {
			sync := a.randomTime(a.o.lease/20, a.o.lease/2)
			a.note("%v a sync", sync)
			d.Slow(sync)
			return nil
		}},
	} {
		all = append(all,
			faultKind{name: kind.name + " disk", weight: 2, inject: onNode(func(a *injection, n *lab.Node) error {
				return a.spoilDisks([]*lab.Node{n}, kind.spoil)
			})},
			faultKind{name: "all disks " + kind.name, weight: 2, inject: func(a *injection) error { return a.spoilDisks(a.Nodes, kind.spoil) }},
		)
	}
	return all
}

// spoilDisks spoils the disks of nodes while commands are committed, which they have to write. No agent may
// end because of it.
func (a *injection) spoilDisks(nodes []*lab.Node, spoil func(*injection, *faultydisk.Disk) error) (err error) {
	a.disturb(nodes...)
	for _, n := range nodes {
		err = errors.Join(err, spoil(a, a.disks[n.Name]))
	}
	d := a.randomTime(200*time.Millisecond, 8*time.Second)
	a.note("for %v", d)
	a.write(d)
	for _, n := range nodes {
		err = errors.Join(err, a.disks[n.Name].Repair())
		if !n.Running() {
			a.broken = append(a.broken, fmt.Errorf("%w: the agent of %s has ended", errViolation, n.Name))
			err = errors.Join(err, n.Start())
		}
	}
	return err
}

// write commits commands for some time, so that every log grows.
func (a *injection) write(d time.Duration) {
	ctx, cancel := context.WithTimeout(a.ctx, d)
	defer cancel()
	for i := 0; ctx.Err() == nil; i++ {
		n := a.Nodes[i%len(a.Nodes)]
		_, _ = n.API.Wish(ctx, api.WishRequest{Node: n.Name}) // it is in already: nothing changes
	}
}
