package duel

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sys/unix"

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

	follower bool
	stays    bool                                // the connections are checked before the site is made whole
	before   func(context.Context, *round) error // runs before the clients come, and chooses the victim; may be nil
	do       func(context.Context, *round) error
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

func lasting(what string, d time.Duration, do func(context.Context, *round) error) Disturbance {
	return Disturbance{Name: fmt.Sprintf("%s, %g s", what, d.Seconds()), do: do}
}

// Stun stops a machine's processes and loses its frames, as a snapshot does. Its kernel's clock goes on.
func Stun(d time.Duration) Disturbance {
	return lasting("pause of one", d, func(ctx context.Context, r *round) error { return r.stun(ctx, d, r.victim) })
}

// StunAll is a Stun of the host that has all machines.
func StunAll(d time.Duration) Disturbance {
	return lasting("pause of all", d, func(ctx context.Context, r *round) error { return r.stun(ctx, d, r.Nodes...) })
}

func (r *round) stun(ctx context.Context, d time.Duration, nodes ...*lab.Node) error {
	signal := func(s unix.Signal) error {
		return site.Each(nodes, func(n *lab.Node) error { return r.Signal(n, s) })
	}
	end := time.Now().Add(d)
	return errors.Join(signal(unix.SIGSTOP), site.Each(nodes, r.CutOffClients), lab.Wait(ctx, time.Until(end)), r.Heal(), signal(unix.SIGCONT))
}

// Stall stops an agent, as swap does. Kernel and server go on.
func Stall(d time.Duration) Disturbance {
	return lasting("one agent stalls", d, func(ctx context.Context, r *round) error { return r.stall(ctx, d, r.victim) })
}

// StallAll is a Stall on all nodes.
func StallAll(d time.Duration) Disturbance {
	return lasting("all agents stall", d, func(ctx context.Context, r *round) error { return r.stall(ctx, d, r.Nodes...) })
}

func (r *round) stall(ctx context.Context, d time.Duration, nodes ...*lab.Node) error {
	signal := func(s unix.Signal) error {
		return site.Each(nodes, func(n *lab.Node) error { return r.Agents.Signal(n, s) })
	}
	return errors.Join(signal(unix.SIGSTOP), lab.Wait(ctx, d), signal(unix.SIGCONT))
}

// Flap takes a node's carrier.
func Flap(d time.Duration) Disturbance {
	return lasting("link flap", d, func(ctx context.Context, r *round) error {
		return errors.Join(r.victim.Port.Unplug(), lab.Wait(ctx, d), r.victim.Port.Replug())
	})
}

// Loss loses a part of all frames.
func Loss(percent int, d time.Duration) Disturbance {
	return dropping(fmt.Sprintf("%d %% loss", percent), d, fmt.Sprintf("numgen random mod 100 < %d drop", percent))
}

// BlockTCP is like a dead management network: beacons and adverts still pass.
func BlockTCP(d time.Duration) Disturbance {
	return dropping("no TCP between nodes", d, "tcp dport 7440 drop; tcp sport 7440 drop")
}

// BlockAgents is a firewall whose author forgot the cluster.
func BlockAgents(d time.Duration) Disturbance {
	return dropping("port 7440 or VRRP blocked", d,
		"meta l4proto {tcp, udp} th dport 7440 drop; meta l4proto {tcp, udp} th sport 7440 drop; ip protocol 112 drop")
}

// dropping gives rules to the switch.
func dropping(what string, d time.Duration, rules string) Disturbance {
	table := "table bridge duel { chain frames { type filter hook forward priority 0; " + rules + "; }; }"
	return lasting(what, d, func(ctx context.Context, r *round) error {
		return errors.Join(nft(ctx, r.Service, table), lab.Wait(ctx, d), nft(ctx, r.Service, "delete table bridge duel"))
	})
}

// DropInput is a firewall that was flushed with the policy drop.
func DropInput(d time.Duration) Disturbance {
	return lasting("one drops all input", d, func(ctx context.Context, r *round) error {
		table := inputPolicyDrop("")
		return errors.Join(nft(ctx, r.victim.Namespace, table), lab.Wait(ctx, d), nft(ctx, r.victim.Namespace, "delete table inet duel"))
	})
}

// Deafen has the switch deliver no frame to a node for the rest of the round. Its own frames pass.
func Deafen() Disturbance {
	return Disturbance{Name: "one receives no frames", do: func(ctx context.Context, r *round) error {
		r.died = time.Now()
		r.repair = func() error { return nft(ctx, r.Service, "delete table bridge duel") }
		const table = "table bridge duel { chain frames { type filter hook forward priority 0; oifname %q drop; }; }"
		return nft(ctx, r.Service, fmt.Sprintf(table, r.victim.Port.SwitchPort()))
	}}
}

// KeepDroppingInput is DropInput for the rest of the round. It spares the loopback interface, so health checks pass.
func KeepDroppingInput() Disturbance {
	return Disturbance{Name: "one keeps dropping all input", do: func(ctx context.Context, r *round) error {
		r.died = time.Now()
		r.repair = func() error { return nft(ctx, r.victim.Namespace, "delete table inet duel") }
		err := nft(ctx, r.victim.Namespace, inputPolicyDrop("iif lo accept;"))
		if err != nil {
			return err
		}
		return lab.Wait(ctx, 10*time.Second) // the grace begins after that
	}}
}

// KeepOnlyConnections is a firewall that passes open connections, but none between the agents.
func KeepOnlyConnections(d time.Duration) Disturbance {
	return lasting("one passes only its clients' connections", d, func(ctx context.Context, r *round) error {
		table := inputPolicyDrop("tcp dport 7440 drop; tcp sport 7440 drop; ct state established accept; meta l4proto ipv6-icmp accept;")
		return errors.Join(nft(ctx, r.victim.Namespace, table), lab.Wait(ctx, d), nft(ctx, r.victim.Namespace, "delete table inet duel"))
	})
}

func inputPolicyDrop(rules string) string {
	return "table inet duel { chain in { type filter hook input priority 0; policy drop; " + rules + " }; }"
}

// Custom is a disturbance that a test makes itself.
func Custom(name string, do func() error) Disturbance {
	return Disturbance{Name: name, do: func(context.Context, *round) error { return do() }}
}

// Isolate loses the frames between one node and the others. Of two nodes, both then serve all clients.
func Isolate(d time.Duration) Disturbance {
	isolate := lasting("one reaches clients but no peer", d, func(ctx context.Context, r *round) error {
		wire, err := load.StartCapture(r.Lab, r.Clients[0])
		if err != nil {
			return err
		}
		err = errors.Join(r.Isolate(r.victim), lab.Wait(ctx, d), r.Heal())
		answers, unread := wire.Answers(load.TCP)
		r.result.Twice = len(answers.Twice)
		return errors.Join(err, unread, wire.Close())
	})
	isolate.Nodes = 3
	return isolate
}

// KillAgents leaves the kernels alone with their clients, who forget the address's MAC half way.
func KillAgents(d time.Duration) Disturbance {
	return lasting("all agents killed", d, func(ctx context.Context, r *round) error {
		client := r.Clients[0]
		// All stop first, so that none sees another one die.
		err := errors.Join(site.Each(r.Nodes, func(n *lab.Node) error { return r.Agents.Signal(n, unix.SIGSTOP) }),
			site.Each(r.Nodes, r.Agents.Kill), lab.Wait(ctx, d/2), ip(ctx, client, "neighbour flush dev "+client.Port.Device))
		flushed := time.Now()
		err = errors.Join(err, lab.Wait(ctx, d/2))
		r.result.Stood = r.clients.count(func(c *connection) bool { return c.busy && c.history().answered.Before(flushed) })
		return errors.Join(err, site.Each(r.Nodes, r.Agents.Start))
	})
}

// BadConfig restarts all agents with a typo, and again when somebody has found it.
func BadConfig(d time.Duration) Disturbance {
	return lasting("bad config and restart on all", d, func(ctx context.Context, r *round) error {
		restart := func(typo bool) error {
			return site.Each(r.Nodes, func(n *lab.Node) error { return r.Agents.Restart(n, typo) })
		}
		return errors.Join(restart(true), lab.Wait(ctx, d), restart(false))
	})
}

// FlushInDrain flushes conntrack on a node that is out. It stays out: getting its buckets back would hide the harm.
func FlushInDrain() Disturbance {
	return Disturbance{Name: "conntrack flush in a drain", stays: true, do: func(ctx context.Context, r *round) error {
		return errors.Join(r.Agents.Drain(ctx, r.victim), lab.Wait(ctx, NewEvery), site.FlushConntrack(r.victim), lab.Wait(ctx, 3*time.Second))
	}}
}

// ReloadFirewalls loads a file with a list of countries on all nodes. Until a kernel has it, no agent can write a rule.
func ReloadFirewalls() Disturbance {
	return Disturbance{Name: "flush ruleset and 60,000 networks on all", Heavy: true, Litters: true, do: func(ctx context.Context, r *round) error {
		var file strings.Builder
		file.WriteString("flush ruleset\ntable inet countries { set blocked { type ipv4_addr; flags interval; elements = {\n")
		for i := range 60000 {
			fmt.Fprintf(&file, "%d.%d.%d.0/24,\n", 11+i>>15, byte(i>>7), byte(i<<1))
		}
		file.WriteString("}; }; }")
		return atOnce(r.Nodes, func(n *lab.Node) error { return nft(ctx, n.Namespace, file.String()) })
	}}
}

// PowerLoss ends a machine for the rest of the round.
func PowerLoss() Disturbance {
	return Disturbance{Name: "one loses power", Nodes: 2, do: func(_ context.Context, r *round) error { return r.die(r.victim) }}
}

// OneOutOneDies is a power loss during maintenance.
func OneOutOneDies() Disturbance {
	return Disturbance{Name: "one is out and shut down, another dies", Nodes: 3, do: func(ctx context.Context, r *round) error {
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
	return Disturbance{Name: "one boots after a power cut", do: func(_ context.Context, r *round) error {
		return errors.Join(r.die(r.Nodes...), r.PowerOn(r.victim))
	}}
}

func (r *round) die(nodes ...*lab.Node) error {
	r.died = time.Now()
	err := r.PowerOff(nodes...)
	r.off = time.Now()
	return err
}
