package main

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"earshot/e2e/kernelwatch"
	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// Two nodes survive each other. Faults that cut all that connects them are for them alone: each one
// then answers for both. So two nodes may answer in one bucket, as long as no client reaches both.

// agreeLimit is the time for both nodes to have one leader again after their segment has healed.
const agreeLimit = time.Second

// pairFaults are the faults of two nodes, beside those of all clusters.
func pairFaults() []faultKind {
	return []faultKind{
		{name: "halves", weight: 8, inject: (*injection).halves},
		{name: "all cables", weight: 4, inject: onNode((*injection).allCables)},
		{name: "port opens late", weight: 6, byHand: true, inject: onNode((*injection).opensLate)},
		{name: "power cut", weight: 3, losesQuorum: true, restartsAll: true, inject: (*injection).powerCut},
	}
}

// separation is a time in which no client reaches two nodes.
type separation struct {
	kernelwatch.Interval
	serving []*lab.Node // each has clients, and must answer all of them
}

// yieldLimit is how long both nodes may answer after that. The second one hears the first one's next
// beacon, which takes a sixth of a lease and its way.
func (o options) yieldLimit() time.Duration { return o.lease*5/24 + 10*time.Millisecond }

// allows reports whether two nodes may both accept flows at that time.
func (c *campaign) allows(both kernelwatch.Finding) bool {
	for _, s := range c.separations {
		stalls := c.stallsWithin(kernelwatch.Interval{From: s.To - c.o.lease, To: both.To})
		if both.From >= s.From && both.To <= s.To+allowance(stalls, c.o.lease, c.o.yieldLimit()) {
			c.yielded = max(c.yielded, both.To-s.To)
			return true
		}
	}
	return false
}

// halves has the clients' segment fall into two, each with a node and a client, and cuts the nodes'
// own segment, too.
func (a *injection) halves() error {
	first, second, from := a.Nodes[0], a.Nodes[1], a.monitor.Now()
	a.victims = a.Nodes
	i := a.rand.IntN(2)
	near, far := a.Clients[i], a.Clients[1-i]
	err := errors.Join(a.Isolate(first), a.Sever(first.Port, second.Port), a.Sever(near.Port, far.Port),
		a.Sever(first.Port, far.Port), a.Sever(second.Port, near.Port))
	return errors.Join(err, a.last(100*time.Millisecond, 5*time.Second), a.rejoin(from, a.Nodes, a.Heal))
}

// allCables takes a node off both segments. It goes on, and nobody reaches it.
func (a *injection) allCables(n *lab.Node) error {
	from := a.monitor.Now()
	err := errors.Join(n.Port.Unplug(), n.Cluster.Unplug())
	return errors.Join(err, a.last(100*time.Millisecond, 5*time.Second), a.rejoin(from, a.others(n), func() error {
		err := errors.Join(n.Port.Replug(), n.Cluster.Replug())
		return errors.Join(err, a.awaitCarrier(n))
	}))
}

// opensLate has a node's ports keep their link and forward nothing, as under spanning tree. The connections
// of the other node send all the time, and none may break.
func (a *injection) opensLate(n *lab.Node) error {
	stays, client := a.others(n)[0], a.Clients[0]
	open, err := load.Start(client.Namespace, load.Plan{
		Kind: load.KeepAlive, Target: netip.AddrPortFrom(shared, 80), Sources: client.SourceList(16),
		Rate: 500, Interval: 10 * time.Millisecond, Timeout: wholeLimit,
	})
	if err != nil {
		return err
	}
	err = open.Await(64, wholeLimit)
	from := a.monitor.Now()
	err = errors.Join(err, a.CutOffClients(n), a.Isolate(n))
	err = errors.Join(err, a.last(a.o.lease*5/3, 8*time.Second), a.rejoin(from, []*lab.Node{stays}, a.Heal), a.wait(2*a.o.lease))
	records, stopped := open.Stop()
	if left := records.Left(stays.Name); len(left) > 0 {
		a.broken = append(a.broken, fmt.Errorf("%w: %s stayed, and %d of its connections broke, such as %+v", errViolation, stays.Name, len(left), left[0]))
	}
	return errors.Join(err, stopped)
}

// connected returns nil if the node's kernel sends frames to its cables. It may take a second to notice
// that they are in.
func connected(n *lab.Node) error {
	return n.Do(func() error {
		for _, p := range []*lab.Port{n.Port, n.Cluster} {
			ifi, err := net.InterfaceByName(p.Device)
			switch {
			case err != nil:
				return err
			case ifi.Flags&net.FlagRunning == 0:
				return fmt.Errorf("%s of %s has no carrier", p.Device, n.Name)
			}
		}
		return nil
	})
}

// rejoin ends a separation. It waits until both nodes agree who leads, and that none answers for both.
func (a *injection) rejoin(from kernelwatch.Moment, serving []*lab.Node, repair func() error) error {
	began := time.Now()
	if err := repair(); err != nil {
		return err
	}
	healed, at := time.Now(), a.monitor.Now()
	a.separations = append(a.separations, separation{kernelwatch.Interval{From: from, To: at}, serving})
	err := lab.Poll(a.ctx, wholeLimit, a.agree)
	took := time.Since(healed)
	a.note("agreed after %v", took.Round(time.Millisecond))
	stalls := a.stallsWithin(kernelwatch.Interval{From: at, To: a.monitor.Now()})
	for _, w := range a.captures {
		w.Excuse(began, healed.Add(allowance(stalls, a.o.lease, a.o.yieldLimit())))
	}
	if most := allowance(stalls, a.o.lease, agreeLimit); err == nil && took > most {
		a.broken = append(a.broken, fmt.Errorf("%w: the nodes agreed %v after they were joined; at most %v is allowed", errViolation, took, most))
	}
	return err
}

// agree returns nil if both nodes tell the same of the cluster.
func (a *injection) agree() error {
	var leader string
	var epoch uint64
	for i, n := range a.Nodes {
		s, err := a.status(a.ctx, n)
		switch {
		case err != nil:
			return err
		case s.Cluster.Leader == "" || s.Cluster.Survivor != "":
			return fmt.Errorf("%s tells leader %q, survivor %q", n.Name, s.Cluster.Leader, s.Cluster.Survivor)
		case i > 0 && (s.Cluster.Leader != leader || s.Cluster.Epoch != epoch):
			return fmt.Errorf("%s tells leader %q and epoch %d, not %q and %d", n.Name, s.Cluster.Leader, s.Cluster.Epoch, leader, epoch)
		}
		leader, epoch = s.Cluster.Leader, s.Cluster.Epoch
	}
	return nil
}

// powerCut takes the power from all nodes. They come back one after the other, and the first one must serve alone.
func (a *injection) powerCut() error {
	const shortest, longest = 100 * time.Millisecond, 5 * time.Second
	var err error
	for _, n := range a.Nodes {
		err = errors.Join(err, a.switchOff(n))
	}
	order := a.shuffled()
	a.note("%s first", order[0].Name)
	err = errors.Join(err, a.last(shortest, longest), a.servers.RestorePower(order[0]), a.awaitCarrier(order[0]))
	err = errors.Join(err, a.leaveAlone(shortest, 2*a.o.bootBound(), a.o.bootBound()), a.servers.RestorePower(order[1]))
	for _, n := range order[2:] {
		err = errors.Join(err, a.last(shortest, longest), a.servers.RestorePower(n))
	}
	return err
}
