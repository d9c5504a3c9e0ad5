package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"earshot/coordinator/api"
	"earshot/e2e/internal/fault"
	"earshot/e2e/kernelwatch"
	"earshot/e2e/lab"
)

func (a *injection) kill(n *lab.Node) error {
	return a.forRandomTime(fault.KillAgent(), time.Millisecond, 2*time.Second, n)
}

func (a *injection) pauseLeader() error {
	n, err := a.leader(a.ctx)
	if err != nil {
		return err
	}
	a.note("%s", n.Name)
	a.disturb(n)
	return a.pauseNode(n)
}

func (a *injection) pauseNode(n *lab.Node) error {
	return a.forRandomTime(fault.Stall(), 10*time.Millisecond, 5*time.Second, n)
}

func (a *injection) isolate(n *lab.Node) error {
	return a.forRandomTime(fault.Isolate(), 30*time.Millisecond, 3*time.Second, n)
}

// healAfter keeps the network broken for a random time.
func (a *injection) healAfter(err error, most time.Duration) error {
	return errors.Join(err, a.last(30*time.Millisecond, most), a.Heal())
}

// oneWay loses the frames between a node and others in one direction.
func (a *injection) oneWay(n *lab.Node) error {
	incoming := a.rand.IntN(2) == 0
	a.note("%s", map[bool]string{true: "does not hear", false: "is not heard by"}[incoming])
	others := a.others(n)
	for _, other := range others[a.rand.IntN(min(2, len(others))):] {
		from, to := n, other
		if incoming {
			from, to = other, n
		}
		a.note("%s", other.Name)
		a.disturb(other)
		if err := a.Cut(from.Cluster, to.Cluster); err != nil {
			return err
		}
	}
	return a.healAfter(nil, 3*time.Second)
}

func (a *injection) sever(n *lab.Node) error {
	others := a.others(n)
	other := others[a.rand.IntN(len(others))]
	a.note("and %s", other.Name)
	a.disturb(other)
	return a.healAfter(a.Sever(n.Cluster, other.Cluster), 3*time.Second)
}

// severAll is a dead management network.
func (a *injection) severAll() (err error) {
	a.disturb(a.Nodes...)
	from := a.monitor.Now()
	for i, n := range a.Nodes {
		for _, other := range a.Nodes[:i] {
			err = errors.Join(err, a.Sever(n.Cluster, other.Cluster))
		}
	}
	err = a.healAfter(err, 3*time.Second)
	a.fencings = append(a.fencings, outage{kernelwatch.Interval{From: from, To: a.monitor.Now()}, a.o.claimBound()})
	return err
}

// linkDown takes the carrier of the agents' own segment, which the sites of the matrix lack.
func (a *injection) linkDown(n *lab.Node) error {
	return errors.Join(n.Cluster.Unplug(), a.last(10*time.Millisecond, 3*time.Second), n.Cluster.Replug())
}

func (a *injection) serviceLinkDown(n *lab.Node) error {
	return a.forRandomTime(fault.Unplug(), 10*time.Millisecond, 3*time.Second, n)
}

func (a *injection) powerLoss(n *lab.Node) error {
	err := a.switchOff(n)
	return errors.Join(err, a.last(100*time.Millisecond, 3*time.Second), a.servers.RestorePower(n))
}

func (a *injection) cleanRestart(n *lab.Node) error {
	return a.during(fault.RestartAgent(), func() error { return nil }, n)
}

func (a *injection) outAndIn(n *lab.Node) error {
	if err := a.setOut(n, true); err != nil {
		return err
	}
	if err := a.awaitWhole(a.ctx); err != nil {
		return err
	}
	return a.setOut(n, false)
}

// setOut takes a node out or brings it in.
func (a *injection) setOut(n *lab.Node, out bool) error {
	ctx, cancel := context.WithTimeout(a.ctx, wholeLimit)
	defer cancel()
	a.takenOut[n.Name] = out
	_, err := n.API.Wish(ctx, api.WishRequest{Node: n.Name, Out: out})
	return err
}

// moveByHand moves the same buckets several times in quick succession.
func (a *injection) moveByHand() error {
	first := a.rand.IntN(buckets - 4)
	set := fmt.Sprintf("%d-%d", first, first+4)
	var targets []string
	for _, n := range a.shuffled() {
		targets = append(targets, n.Name)
	}
	targets = append(targets, "")
	most := 500 * time.Millisecond
	if a.rand.IntN(2) == 0 {
		most = 60 * time.Millisecond // too short for a node to take them over
	}
	a.note("buckets %s to %q, %v apart at the most", set, targets, most)
	for _, to := range targets {
		for _, service := range []string{web, echo} {
			if err := a.Nodes[0].API.Move(a.ctx, api.MoveRequest{Service: service, Buckets: set, Node: to}); err != nil {
				return err
			}
		}
		if err := a.wait(a.randomTime(time.Millisecond, most)); err != nil {
			return err
		}
	}
	for b := first; b <= first+4; b++ {
		a.operator.pins[b].replaced("")
	}
	return nil
}

func (a *injection) killEverything() error {
	return a.forRandomTime(fault.KillAgent(), time.Millisecond, 2*time.Second, a.Nodes...)
}

// pauseEverything pauses all agents and resumes them in another order.
func (a *injection) pauseEverything() error {
	var errs []error
	for _, n := range a.shuffled() {
		errs = append(errs, n.Pause(), a.wait(a.randomTime(time.Millisecond, 200*time.Millisecond)))
	}
	errs = append(errs, a.last(10*time.Millisecond, 3*time.Second))
	for _, n := range a.shuffled() {
		a.note("%s goes on", n.Name)
		errs = append(errs, n.Resume(), a.wait(a.randomTime(time.Millisecond, 500*time.Millisecond)))
	}
	return errors.Join(errs...)
}

// shuffled returns the nodes in a random order.
func (a *injection) shuffled() []*lab.Node {
	var nodes []*lab.Node
	for _, i := range a.rand.Perm(len(a.Nodes)) {
		nodes = append(nodes, a.Nodes[i])
	}
	return nodes
}

// starve pauses and resumes all agents again and again, like a machine with too much work. Each
// pause lasts about a lease, and the time between two pauses less.
func (a *injection) starve() error {
	d := a.randomTime(time.Second, 6*time.Second)
	a.note("for %v", d)
	until := time.Now().Add(d)
	for time.Now().Before(until) {
		var errs []error
		for _, n := range a.shuffled() {
			errs = append(errs, n.Pause())
		}
		errs = append(errs, a.wait(a.randomTime(a.o.lease/3, 3*a.o.lease/2)))
		for _, n := range a.shuffled() {
			errs = append(errs, n.Resume(), a.wait(a.randomTime(time.Millisecond, 20*time.Millisecond)))
		}
		if err := errors.Join(append(errs, a.wait(a.randomTime(20*time.Millisecond, a.o.lease)))...); err != nil {
			return err
		}
	}
	return nil
}

// scatter separates all nodes from each other.
func (a *injection) scatter() error {
	return a.forRandomTime(fault.Isolate(), 30*time.Millisecond, 3*time.Second, a.Nodes...)
}

// pauseAndKill pauses the leader and kills another node. Then both come back.
func (a *injection) pauseAndKill() error {
	leader, err := a.leader(a.ctx)
	if err != nil {
		return err
	}
	others := a.others(leader)
	other := others[a.rand.IntN(len(others))]
	paused, dead := a.randomTime(10*time.Millisecond, 3*time.Second), a.randomTime(time.Millisecond, time.Second)
	a.note("%s for %v, %s for %v", leader.Name, paused, other.Name, dead)
	return errors.Join(leader.Pause(), other.Kill(), a.wait(dead), other.Start(), a.wait(paused), leader.Resume())
}
