package main

import (
	"errors"
	"slices"
	"time"

	"earshot/e2e/kernelwatch"
	"earshot/e2e/lab"
)

// lastNodeFaults take the majority away, or make a node believe so. Only a node that reaches no client may have a
// lease beside the others, and no question may be answered twice.
func lastNodeFaults(unicast bool) []faultKind {
	all := []faultKind{
		{name: "last node: most stay off", weight: 12, losesQuorum: true, restartsAll: true, inject: (*injection).mostStayOff},
		{name: "last node: most reboot", weight: 10, losesQuorum: true, restartsAll: true, inject: (*injection).mostReboot},
		{name: "last node: most pause", weight: 10, losesQuorum: true, inject: (*injection).mostPause},
		{name: "last node: it pauses", weight: 6, losesQuorum: true, restartsAll: true, inject: (*injection).lastPauses},
		{name: "last node: power cut", weight: 6, losesQuorum: true, restartsAll: true, inject: (*injection).powerCut},
		{name: "last node: ports blocked", weight: 8, byHand: true, inject: onNode((*injection).blockPorts)},
	}
	if unicast { // there an isolated node hears no clients of the others, which is the exception of I1
		return all
	}
	return append(all, faultKind{name: "last node: clients but no peer", weight: 8, byHand: true, inject: onNode((*injection).losePeers)})
}

// claimBound is the bound of I2 if most nodes lose their power.
func (o options) claimBound() time.Duration {
	return max(7*o.lease+250*time.Millisecond, 2*time.Second)
}

// aroundClaim lets a fault end before, during or after the start of a claim.
func (a *injection) aroundClaim() error { return a.last(a.o.claimBound()/3, 2*a.o.claimBound()) }

// divide chooses a majority that leaves at least one node.
func (a *injection) divide() (most, rest []*lab.Node) {
	all := a.shuffled()
	left := 1 + a.rand.IntN(len(all)/2)
	a.note("%v", a.Names(all[:left]...))
	return all[left:], all[:left]
}

// inTurn does something to each node, up to so long after the one before.
func (a *injection) inTurn(nodes []*lab.Node, apart time.Duration, do func(*lab.Node) error) (err error) {
	for _, n := range nodes {
		err = errors.Join(err, a.wait(a.randomTime(time.Millisecond, apart)), do(n))
	}
	return err
}

func (a *injection) cutPower(nodes []*lab.Node) error {
	return a.inTurn(nodes, a.o.lease, a.switchOff)
}

func (a *injection) restorePower(nodes []*lab.Node) error {
	return a.inTurn(nodes, a.o.claimBound(), a.servers.RestorePower)
}

// aloneAroundClaim is aroundClaim for a node that is really the last one.
func (a *injection) aloneAroundClaim(bound time.Duration) error {
	return a.leaveAlone(bound/3, 2*bound, bound)
}

func (a *injection) mostStayOff() error {
	most, _ := a.divide()
	bound := a.o.claimBound()
	return errors.Join(a.cutPower(most), a.leaveAlone(2*bound, 4*bound, bound), a.restorePower(most))
}

func (a *injection) mostReboot() error {
	most, _ := a.divide()
	return errors.Join(a.cutPower(most), a.aloneAroundClaim(a.o.claimBound()), a.restorePower(most))
}

// mostPause adds a lease to the bound: the kernels of the paused agents give signs of service for so long (rule L1).
func (a *injection) mostPause() error {
	most, _ := a.divide()
	a.victims = most
	return errors.Join(a.inTurn(most, a.o.lease, (*lab.Node).Pause), a.aloneAroundClaim(a.o.claimBound()+a.o.lease),
		a.inTurn(most, a.o.lease, (*lab.Node).Resume))
}

// lastPauses has the others return while the claimant's agent stands still.
func (a *injection) lastPauses() error {
	most, rest := a.divide()
	a.victims = rest
	err := errors.Join(a.cutPower(most), a.aloneAroundClaim(a.o.claimBound()))
	a.beginOutage(a.monitor.Now())
	return errors.Join(err, a.inTurn(rest, a.o.lease, (*lab.Node).Pause),
		a.restorePower(most), a.last(a.o.lease/3, a.o.claimBound()), a.inTurn(rest, a.o.lease, (*lab.Node).Resume))
}

// losePeers leaves a node only the clients, whose connections must keep it from a claim (rule L2).
func (a *injection) losePeers(n *lab.Node) error {
	err := a.Isolate(n)
	for _, other := range a.others(n) {
		err = errors.Join(err, a.Sever(n.Port, other.Port))
	}
	return errors.Join(err, a.last(a.o.claimBound(), 3*a.o.claimBound()), a.Heal())
}

// blockPorts has a node hear nobody, so that it claims. Its guard must keep it silent when the ports open (rule L7).
func (a *injection) blockPorts(n *lab.Node) error {
	from := a.monitor.Now()
	err := errors.Join(a.CutOffClients(n), a.Isolate(n), a.aroundClaim(), a.Heal())
	a.blocks = append(a.blocks, block{kernelwatch.Interval{From: from, To: a.monitor.Now()}, n.Name})
	return err
}

// A block is a time in which a node reaches nobody.
type block struct {
	kernelwatch.Interval
	node string
}

// wasBlocked reports whether one of two nodes that accept flows reached nobody, and yielded within a lease after that.
func (c *campaign) wasBlocked(both kernelwatch.Finding) bool {
	return slices.ContainsFunc(c.blocks, func(b block) bool {
		stalls := c.stallsWithin(kernelwatch.Interval{From: b.To - c.o.lease, To: both.To})
		// No claim begins before the others have taken the node's buckets, so that failover has no excuse.
		asClaim := both.From >= b.From+3*c.o.lease && both.To <= b.To+allowance(stalls, c.o.lease, c.o.lease)
		return asClaim && both.Involves(b.node)
	})
}
