package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"earshot/raftstore/cluster"
)

// This file has the steps of which TestOrders makes its orders, and the states that they lead to.

// A stepKind is the first word of a step.
type stepKind string

const (
	stepOff     stepKind = "off"
	stepOn      stepKind = "on"
	stepCrash   stepKind = "crash"
	stepPause   stepKind = "pause"
	stepBeacons stepKind = "beacons"
	stepTCP     stepKind = "tcp"
	stepJoin    stepKind = "join"
	stepForget  stepKind = "forget"
	stepFence   stepKind = "fence"
)

// A step names a machine by a letter, because the seed decides which node leads: a is the first leader. These targets
// are no machine.
const (
	allMachines = "all"
	faultEnds   = "back"
)

// An orderStep is written as "off a", "tcp back" or "fence".
type orderStep struct {
	kind   stepKind
	target string
}

func (s orderStep) String() string { return strings.TrimSpace(string(s.kind) + " " + s.target) }

// An order is written with commas between its steps.
type order []orderStep

func parseOrder(text string) (o order) {
	for step := range strings.SplitSeq(text, ",") {
		kind, target, _ := strings.Cut(strings.TrimSpace(step), " ")
		if kind != "" {
			o = append(o, orderStep{stepKind(kind), target})
		}
	}
	return o
}

func (o order) String() string {
	var steps []string
	for _, step := range o {
		steps = append(steps, step.String())
	}
	return strings.Join(steps, ", ")
}

// An orderPlayer makes steps, and knows which faults last.
type orderPlayer struct {
	sim       *simCluster
	machines  []*node            // by their letters
	off       map[*node]string   // with the view on its disk
	faulty    map[stepKind]*node // a pause, and the loss of beacons or TCP, each hit one node at a time
	repairs   map[stepKind]func()
	commanded bool // an order has at most one change of the cluster
}

func newOrderPlayer(sim *simCluster) *orderPlayer {
	return &orderPlayer{
		sim: sim, machines: append([]*node{sim.leader()}, sim.followers()...),
		off: map[*node]string{}, faulty: map[stepKind]*node{}, repairs: map[stepKind]func(){},
	}
}

func (p *orderPlayer) letter(n *node) string { return string(rune('a' + slices.Index(p.machines, n))) }

func (p *orderPlayer) isOff(n *node) bool { return p.off[n] != "" }

// possibleSteps lists what can happen next.
func (p *orderPlayer) possibleSteps() []orderStep {
	return slices.Concat(p.powerSteps(), p.agentSteps(), p.networkSteps(stepBeacons), p.networkSteps(stepTCP), p.commandSteps())
}

func (p *orderPlayer) powerSteps() (steps []orderStep) {
	paused := p.faulty[stepPause]
	for _, n := range p.machines {
		switch {
		case p.isOff(n):
			steps = append(steps, orderStep{stepOn, p.letter(n)})
		case n != paused:
			steps = append(steps, orderStep{stepOff, p.letter(n)})
		}
	}
	if len(p.off) > 1 {
		steps = append(steps, orderStep{stepOn, allMachines})
	}
	if len(p.machines)-len(p.off) > 1 && paused == nil {
		steps = append(steps, orderStep{stepOff, allMachines})
	}
	return steps
}

func (p *orderPlayer) agentSteps() (steps []orderStep) {
	paused := p.faulty[stepPause]
	if paused != nil {
		steps = append(steps, orderStep{stepPause, faultEnds})
	}
	for _, n := range p.machines {
		if n == paused || n.running() == nil {
			continue
		}
		steps = append(steps, orderStep{stepCrash, p.letter(n)})
		if paused == nil {
			steps = append(steps, orderStep{stepPause, p.letter(n)})
		}
	}
	return steps
}

func (p *orderPlayer) networkSteps(kind stepKind) (steps []orderStep) {
	if p.faulty[kind] != nil {
		return []orderStep{{kind, faultEnds}}
	}
	for _, n := range p.machines {
		steps = append(steps, orderStep{kind, p.letter(n)})
	}
	return steps
}

func (p *orderPlayer) commandSteps() []orderStep {
	if p.commanded {
		return nil
	}
	steps := []orderStep{{kind: stepJoin}} // a new machine asks until a leader admits it
	if leader := p.sim.leader(); leader == nil || leader == p.faulty[stepPause] {
		return steps
	}
	for _, n := range p.machines {
		if p.isOff(n) {
			steps = append(steps, orderStep{stepForget, p.letter(n)})
		}
	}
	return append(steps, orderStep{kind: stepFence})
}

// take makes one of the possible steps.
func (p *orderPlayer) take(step orderStep) {
	switch {
	case step.target == faultEnds:
		p.sim.log.fault("%v", step)
		p.repair(step.kind)
	case step.kind == stepFence:
		p.commanded = true
		p.sim.setFence()
	case step.kind == stepJoin:
		p.commanded = true
		p.join()
	}
	for _, n := range p.machines {
		if step.target == allMachines || step.target == p.letter(n) {
			p.sim.log.fault("%s %s", step.kind, n.name)
			p.hit(step.kind, n)
		}
	}
}

func (p *orderPlayer) join() {
	n := p.sim.add(false)
	p.sim.log.fault("join of %s", n.name)
	p.machines = append(p.machines, n)
	n.start()
}

// hit makes a step that concerns one machine.
func (p *orderPlayer) hit(kind stepKind, n *node) {
	switch kind {
	case stepOff:
		p.off[n] = p.view(n)
		reboot(p.sim, n, 0)
	case stepOn:
		delete(p.off, n)
		n.start()
	case stepCrash:
		n.kill()
		p.sim.after(time.Second, n.start)
	case stepPause:
		p.faulty[kind], p.repairs[kind] = n, stop(p.sim, n, 0)
	case stepBeacons, stepTCP:
		p.separate(kind, n, 1)
		p.faulty[kind], p.repairs[kind] = n, func() { p.separate(kind, n, -1) }
	case stepForget:
		p.commanded = true
		p.sim.operator.forgetOnce(p.sim.leader(), n)
	}
}

func (p *orderPlayer) repair(kind stepKind) {
	if repair := p.repairs[kind]; repair != nil {
		repair()
	}
	delete(p.faulty, kind)
	delete(p.repairs, kind)
}

// separate drops the beacons or the TCP between a node and all others, also those that join later.
func (p *orderPlayer) separate(kind stepKind, n *node, by int) {
	for k := range mostNodes {
		switch {
		case k == n.i:
		case kind == stepTCP:
			p.sim.network.change(n.i, k, func(l *link) { l.cut += by })
			p.sim.network.change(k, n.i, func(l *link) { l.cut += by })
		default:
			p.sim.lan.change(func(lan *clientLAN) {
				lan.isolated[n.i][k] += by
				lan.isolated[k][n.i] += by
			})
		}
	}
}

// view is what a node's claim depends on. It has no names, so orders that differ only in those reach one state.
func (p *orderPlayer) view(n *node) string {
	if p.isOff(n) {
		return p.off[n]
	}
	agent := n.running()
	if agent == nil {
		return "ended"
	}
	st, voters := agent.store.Newest(), cluster.Voters(agent.store.Servers())
	var members []string
	for name, m := range st.Nodes {
		votes := slices.ContainsFunc(voters, func(s cluster.Server) bool { return s.ID == m.ServerID })
		members = append(members, fmt.Sprint(name == n.name, m.Failed, votes))
	}
	slices.Sort(members)
	active := st.Services["db"].Buckets > 0 && st.Services["db"].Map.At(0).Owner == n.name
	return fmt.Sprint(st.Services["web"].QuorumLoss, agent.store.Armed(), st.Pair.On(), len(st.Pair.Unaware), active, members)
}

// state is equal for two orders if each machine has the same faults, view, claim and lease after them.
func (p *orderPlayer) state() string {
	var machines []string
	for _, n := range p.machines {
		faults := fmt.Sprint(p.isOff(n), n == p.faulty[stepPause], n == p.faulty[stepBeacons], n == p.faulty[stepTCP])
		machines = append(machines, fmt.Sprintln(faults, n == p.sim.leader(), n.kernel.answersAll(), p.sim.serves(n) != 0, p.view(n)))
	}
	slices.Sort(machines)
	return fmt.Sprint(p.commanded, machines)
}
