package duel

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"earshot/e2e/internal/fault"
	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// Disturbance is something that happens to a site. "One" is its only server, its master or its leader.
type Disturbance struct {
	Name  string
	Nodes int  // that a site needs for it
	Heavy bool // it takes so much CPU time that other sites would feel it
	// Litters: servers keep connections that their clients have forgotten. Later drains would wait for them, and delay resets.
	Litters bool

	follower  bool
	cutsPower bool                                // do calls round.die
	stays     bool                                // the connections are checked before the site is made whole
	before    func(context.Context, *round) error // runs before the clients come, and chooses the victim; may be nil
	do        func(context.Context, *round) error
}

// All are the rows of the duel, also those that Earshot loses.
func All() []Disturbance {
	const s = time.Second
	return append([]Disturbance{
		{Name: "no disturbance", do: func(context.Context, *round) error { return nil }},
		Stun(s / 5), Stun(s / 2), Stun(s / 2).OfFollower(), Stun(2 * s), Stun(5 * s), Stun(5 * s).OfFollower(), StunAll(2 * s),
		Stall(2 * s), Flap(s / 5), Flap(2 * s), Flap(5 * s), Loss(20, 8*s), BlockTCP(6 * s), BlockAgents(6 * s), Isolate(5 * s),
		StallAll(2 * s), KillAgents(30 * s), BadConfig(14 * s), DropInput(10 * s), FlushInDrain(), ReloadFirewalls(),
		SwitchReboot(14*s, 2*s), Hypervisors(14 * s),
		PowerLoss(), PowerLoss().OfFollower(), OneOutOneDies(), OneOutOneDies().OfFollower(), oneBoots(), Isolate(120 * s),
	}, ofMost()...)
}

// OfFollower lets it hit a node of Earshot that does not lead. The other sites have only one node with clients.
func (d Disturbance) OfFollower() Disturbance {
	d.Name, d.follower = d.Name+" (a follower)", true
	return d
}

// whom chooses the nodes that a fault hits.
type whom func(*round) []*lab.Node

func one(r *round) []*lab.Node { return []*lab.Node{r.victim} }

// everyNode begins with the victim.
func everyNode(r *round) []*lab.Node {
	i := slices.Index(r.Nodes, r.victim)
	return slices.Concat(r.Nodes[i:], r.Nodes[:i])
}

func lasting(what string, d time.Duration, f fault.Fault, hit whom) Disturbance {
	return timed(what, d, func(ctx context.Context, r *round) error {
		end, err := f(ctx, r.Site.Site, hit(r)...)
		return errors.Join(err, lab.Wait(ctx, d), end())
	})
}

func timed(what string, d time.Duration, do func(context.Context, *round) error) Disturbance {
	return Disturbance{Name: fmt.Sprintf("%s, %g s", what, d.Seconds()), do: do}
}

// Stun pauses a machine.
func Stun(d time.Duration) Disturbance { return pausing("pause of one", d, one) }

// StunAll is a Stun of the host that has all machines.
func StunAll(d time.Duration) Disturbance { return pausing("pause of all", d, everyNode) }

// pausing counts from the fault's first step, because the shortest pause is shorter than a lease.
func pausing(what string, d time.Duration, hit whom) Disturbance {
	return timed(what, d, func(ctx context.Context, r *round) error {
		until := time.Now().Add(d)
		resume, err := fault.Pause()(ctx, r.Site.Site, hit(r)...)
		return errors.Join(err, lab.Wait(ctx, time.Until(until)), resume())
	})
}

// Stall stops an agent.
func Stall(d time.Duration) Disturbance { return lasting("one agent stalls", d, fault.Stall(), one) }

// StallAll is a Stall on all nodes.
func StallAll(d time.Duration) Disturbance {
	return lasting("all agents stall", d, fault.Stall(), everyNode)
}

// Flap takes a node's carrier.
func Flap(d time.Duration) Disturbance { return lasting("link flap", d, fault.Unplug(), one) }

// Loss loses a part of all frames.
func Loss(percent int, d time.Duration) Disturbance {
	return lasting(fmt.Sprintf("%d %% loss", percent), d, fault.Loss(percent), everyNode)
}

// BlockTCP passes no TCP between the agents.
func BlockTCP(d time.Duration) Disturbance {
	return lasting("no TCP between nodes", d, fault.BlockTCP(), everyNode)
}

// BlockAgents passes neither their TCP nor their UDP or VRRP.
func BlockAgents(d time.Duration) Disturbance {
	return lasting("port 7440 or VRRP blocked", d, fault.BlockAgents(), everyNode)
}

// DropInput has a node's firewall drop everything.
func DropInput(d time.Duration) Disturbance {
	return lasting("one drops all input", d, fault.DropInput(), one)
}

// KeepOnlyConnections has a node's firewall pass only the open connections of clients.
func KeepOnlyConnections(d time.Duration) Disturbance {
	return lasting("one passes only its clients' connections", d, fault.KeepOnlyConnections(), one)
}

// BadConfig restarts all agents with a typo.
func BadConfig(d time.Duration) Disturbance {
	return lasting("bad config and restart on all", d, fault.BadConfig(), everyNode)
}

// SwitchReboot blocks all ports. Then they open one after another, the victim's first.
func SwitchReboot(d, apart time.Duration) Disturbance {
	return lasting("the switch reboots", d, fault.SwitchReboot(apart), everyNode)
}

// Hypervisors cuts off the hosts of three nodes.
func Hypervisors(d time.Duration) Disturbance {
	cut := lasting("three hypervisors with guests lose their uplinks", d, fault.Hypervisors, everyNode)
	cut.Nodes = 3
	return cut
}

// Deafen has the switch deliver no frame to a node for the rest of the round.
func Deafen() Disturbance {
	return Disturbance{Name: "one receives no frames", do: func(ctx context.Context, r *round) error { return r.keep(ctx, fault.Deafen()) }}
}

// KeepDroppingInput has a node's firewall drop all but loopback for the rest of the round.
func KeepDroppingInput() Disturbance {
	return Disturbance{Name: "one keeps dropping all input", do: func(ctx context.Context, r *round) error {
		if err := r.keep(ctx, fault.DropForeignInput()); err != nil {
			return err
		}
		return lab.Wait(ctx, 10*time.Second) // the grace begins after that
	}}
}

// keep takes the victim's clients away until the round ends.
func (r *round) keep(ctx context.Context, f fault.Fault) (err error) {
	r.died = time.Now()
	r.repair, err = f(ctx, r.Site.Site, r.victim)
	return err
}

// Custom is a disturbance that a test makes itself.
func Custom(name string, do func() error) Disturbance {
	return Disturbance{Name: name, do: func(context.Context, *round) error { return do() }}
}

// Isolate loses the frames between one node and the others. Of two nodes, both then serve all clients.
func Isolate(d time.Duration) Disturbance {
	isolate := lasting("one reaches clients but no peer", d, fault.Isolate(), one)
	isolate.Nodes = 3
	cut := isolate.do
	isolate.do = func(ctx context.Context, r *round) error {
		wire, err := load.StartCapture(r.Lab, r.Clients[0])
		if err != nil {
			return err
		}
		err = cut(ctx, r)
		answers, unread := wire.Answers(load.TCP)
		r.result.Twice = len(answers.Twice)
		return errors.Join(err, unread, wire.Close())
	}
	return isolate
}

// KillAgents leaves the kernels alone with their clients, who forget the address's MAC half way.
func KillAgents(d time.Duration) Disturbance {
	return timed("all agents killed", d, func(ctx context.Context, r *round) error {
		client := r.Clients[0]
		restart, err := fault.KillAgent()(ctx, r.Site.Site, r.Nodes...)
		err = errors.Join(err, lab.Wait(ctx, d/2), lab.IP(ctx, client, "neighbour flush dev "+client.Port.Device))
		flushed := time.Now()
		err = errors.Join(err, lab.Wait(ctx, d/2))
		r.result.Stood = r.clients.count(func(c *connection) bool { return c.busy && c.history().answered.Before(flushed) })
		return errors.Join(err, restart())
	})
}

// FlushInDrain flushes conntrack on a node that is out. It stays out: getting its buckets back would hide the harm.
func FlushInDrain() Disturbance {
	return Disturbance{Name: "conntrack flush in a drain", stays: true, do: func(ctx context.Context, r *round) error {
		return errors.Join(r.Agents.Drain(ctx, r.victim), lab.Wait(ctx, NewEvery), site.FlushConntrack(r.victim), lab.Wait(ctx, 3*time.Second))
	}}
}

// UnplugAllInDrain takes all carriers, as a switch does when it reboots, while a node is out.
func UnplugAllInDrain(d time.Duration) Disturbance {
	unplug := lasting("all carriers go in a drain", d, fault.Unplug(), everyNode)
	return Disturbance{Name: unplug.Name, stays: true, do: func(ctx context.Context, r *round) error {
		return errors.Join(r.Agents.Drain(ctx, r.victim), lab.Wait(ctx, NewEvery), unplug.do(ctx, r))
	}}
}

// ReloadFirewalls loads a long list of countries on all nodes.
func ReloadFirewalls() Disturbance {
	return Disturbance{Name: "flush ruleset and 60,000 networks on all", Heavy: true, Litters: true, do: func(ctx context.Context, r *round) error {
		_, err := fault.FlushRuleset(60000)(ctx, r.Site.Site, r.Nodes...)
		return err
	}}
}

// PowerLoss ends a machine for the rest of the round.
func PowerLoss() Disturbance {
	return Disturbance{Name: "one loses power", Nodes: 2, cutsPower: true, do: func(_ context.Context, r *round) error {
		return r.die(r.victim)
	}}
}

// OneOutOneDies is a power loss during maintenance.
func OneOutOneDies() Disturbance {
	return Disturbance{Name: "one is out and shut down, another dies", Nodes: 3, cutsPower: true, do: func(ctx context.Context, r *round) error {
		const apart = 3 * time.Second // so that these are two events for the cluster
		out := r.After(r.victim)
		if r.Kind == site.Earshot { // drop the open connections, for which the agent would wait in vain
			if _, err := out.Command("out", "--now"); err != nil {
				return err
			}
		}
		return errors.Join(r.Agents.ShutDown(out), r.PowerOff(out), lab.Wait(ctx, apart), r.die(r.victim))
	}}
}

func oneBoots() Disturbance {
	return Disturbance{Name: "one boots after a power cut", cutsPower: true, do: func(_ context.Context, r *round) error {
		return errors.Join(r.die(r.Nodes...), r.PowerOn(r.victim))
	}}
}

func (r *round) die(nodes ...*lab.Node) error {
	r.died, r.dead = time.Now(), nodes
	err := r.PowerOff(nodes...)
	r.off = time.Now()
	return err
}
