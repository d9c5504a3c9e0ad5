package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
)

// A step is a part of the scenario. It runs for its format and all later ones.
type step struct {
	format int
	name   string
	run    func(cluster) error
}

// scenario has steps before and after a snapshot, so both the snapshot and the log behind it have
// content.
func scenario() []step {
	return []step{
		{4, "give n1 a service as `earshot init` writes it", cluster.addInitial},
		{2, "start with weights 1, 2, 3", cluster.start},
		{2, "pin and unpin buckets", cluster.pin},
		{2, "n3 dies and returns", cluster.failover},
		{3, "add a service whose buckets move when idle", cluster.addIdle},
		{4, "add a unicast service with a health check", cluster.addChecked},
		{5, "add a service beside the main one of an address", cluster.addBeside},
		{6, "add a service with one active node", cluster.addOneActive},
		{7, "let Earshot choose its active node", cluster.setRoleBy},
		{2, "fill the log until n2 takes a snapshot", cluster.snapshot},
		{2, "add, change and remove services", cluster.changeServices},
		{4, "change its check, nodes and ports", cluster.changeChecked},
		{5, "give it another seed", cluster.reseed},
		{6, "let a service repeat datagrams", cluster.repeatUDP},
		{6, "make n2 its active node", cluster.moveActive},
		{7, "let an address follow its role", cluster.addFollower},
		{7, "give a service a grace that outlasts the recording", cluster.lengthenGrace},
		{8, "let the last node serve a service", cluster.setLastNode},
		{2, "restart n1 with another lease", cluster.restart},
		{2, "replace n3 by a node of the same name", cluster.replace},
		{2, "n1 goes out and in", cluster.outAndIn},
		{4, "rotate the key", cluster.rotateKey},
		{2, "n3 dies", cluster.kill},
	}
}

func services() map[string]lab.Service {
	return map[string]lab.Service{
		"web":   {Address: "192.168.56.20/24", Interface: "eth1", Hash: "sourceip-sourceport", Ports: []string{"tcp/80", "tcp/8000-8999"}, Buckets: 64},
		"dns":   {Address: "192.168.56.20/24", Interface: "eth1", Ports: []string{"udp/53"}, Buckets: 16, QuorumLoss: "fence", OnFail: "cut"},
		"mail":  {Address: "192.168.56.21/24", Interface: "eth1", Hash: "sourcenet", Prefix: 16, Buckets: 7, Balance: "load", MACMode: "stealth"},
		"media": {Address: "fd00:38::20/64", Interface: "eth1", Ports: []string{"udp/10000-20000"}, Buckets: 32, Fallback: "refuse"},
	}
}

const stepLimit = 2 * time.Minute // Raft looks for a reason to take a snapshot once in up to 60 s

type cluster struct {
	ctx context.Context
	*lab.Lab
}

// command runs earshot on n2.
func (c cluster) command(args ...string) error {
	_, err := c.Node("n2").Command(args...)
	return err
}

// await waits until n2 reports the node in that state. A node that is in must own buckets of every
// service that has several.
func (c cluster) await(name, state string) error {
	return lab.Poll(c.ctx, stepLimit, func() error {
		s, err := c.Node("n2").API.Status(c.ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Name == name && n.State == state }) {
			return fmt.Errorf("%s is not %s: %+v", name, state, s.Nodes)
		}
		for _, v := range s.Services {
			owns := slices.ContainsFunc(v.Nodes, func(n api.ShareStatus) bool { return n.Name == name && n.Own != "" })
			if owns != (state == "in") && (owns || v.Buckets > 1) {
				return fmt.Errorf("%s is %s, and the shares of %s are %+v", name, state, v.Name, v.Nodes)
			}
		}
		return nil
	})
}

// all runs the functions in order, up to the first error.
func all(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (c cluster) does(args ...string) func() error {
	return func() error { return c.command(args...) }
}

func (c cluster) becomes(name, state string) func() error {
	return func() error { return c.await(name, state) }
}

func (c cluster) addInitial() error {
	c.Node("n1").Config.Services["first"] = lab.Service{
		Initial: true, Address: "192.168.56.25/24", Interface: "eth1", Ports: []string{"tcp/7440"}, Buckets: 12,
		Check: map[string]string{"socket": "tcp/7440"},
	}
	return nil
}

func (c cluster) rotateKey() error { return c.command("key", "rotate", "--yes") }

func (c cluster) start() error {
	for i, n := range c.Nodes {
		n.Config.Weight = fmt.Sprint(i + 1)
	}
	n2 := c.Node("n2")
	web := n2.Config.Services["web"]
	web.Prefer = "40-47"
	n2.Config.Services["web"] = web
	return all(c.StartAll, c.becomes("n1", "in"), c.becomes("n2", "in"), c.becomes("n3", "in"))
}

func (c cluster) pin() error {
	return all(c.does("move", "web", "0-9", "n2"), c.does("move", "--unpin", "web", "5-9"))
}

func (c cluster) kill() error { return all(c.Node("n3").Kill, c.becomes("n3", "failed")) }

func (c cluster) failover() error { return all(c.kill, c.Node("n3").Start, c.becomes("n3", "in")) }

func (c cluster) snapshot() error {
	const entries = 1100 // more than raftstore's threshold
	n2 := c.Node("n2")
	for i := range entries {
		move := api.MoveRequest{Service: "web", Buckets: fmt.Sprint(i % 5), Node: "n2"}
		if err := n2.API.Move(c.ctx, move); err != nil {
			return err
		}
	}
	return lab.Poll(c.ctx, stepLimit, func() error {
		// An unfinished snapshot ends in .tmp.
		if found, _ := filepath.Glob(n2.Path("data/snapshots/*[0-9]/state.bin")); len(found) == 0 {
			return errors.New("no snapshot")
		}
		return nil
	})
}

// apply changes the services in all configs, and then in the cluster.
func (c cluster) apply(change func(map[string]lab.Service)) error {
	for _, n := range c.Nodes {
		change(n.Config.Services)
		if err := n.WriteConfig(); err != nil {
			return err
		}
	}
	return c.command("apply", "--prune", "--yes")
}

func (c cluster) changeServices() error {
	return c.apply(func(services map[string]lab.Service) {
		dns := services["dns"]
		dns.Ports, dns.QuorumLoss, dns.Buckets = []string{"udp/53", "udp/5300-5399"}, "survive", 24
		services["dns"] = dns
		services["ftp"] = lab.Service{Address: "192.168.56.22/24", Interface: "eth1", Ports: []string{"tcp/21", "tcp/50000-50100"}, Buckets: 12}
		delete(services, "mail")
	})
}

// addIdle comes before the snapshot. The later out and in put its handovers into the log.
func (c cluster) addIdle() error {
	return c.apply(func(services map[string]lab.Service) {
		services["files"] = lab.Service{Address: "192.168.56.23/24", Interface: "eth1", Ports: []string{"tcp/21"}, Buckets: 12, MoveWhen: "idle"}
	})
}

// addChecked checks the agent's own port, which every node has.
func (c cluster) addChecked() error {
	return c.command("service", "add", "192.168.56.24", "443", "--name", "api", "--check", "tcp://this-node:7440",
		"buckets=12", "mac_mode=unicast", "local_clients=redirect", "--yes")
}

// addBeside comes before api by name, so the state has to name the main service.
func (c cluster) addBeside() error {
	return c.command("service", "add", "192.168.56.24", "udp/500", "esp", "--name", "access", "--check", "none", "--yes")
}

func (c cluster) addOneActive() error {
	return c.command("service", "add", "192.168.56.26", "5432", "--name", "db", "--check", "none", "active=one", "--yes")
}

// setRoleBy replaces role_by: hook, under which a node without a server loses the role.
func (c cluster) setRoleBy() error {
	return c.command("service", "set", "db", "role_by=earshot", "--yes")
}

func (c cluster) moveActive() error { return c.command("move", "db", "0", "n2") }

func (c cluster) addFollower() error {
	return errors.Join(c.command("service", "set", "db", "role_by=earshot", "grace=2s", "--yes"),
		c.command("service", "add", "192.168.56.29", "5432", "follows=db", "--yes"))
}

func (c cluster) repeatUDP() error {
	return c.command("service", "set", "access", "udp_repeat=true", "udp_timeout=2s", "--yes")
}

func (c cluster) lengthenGrace() error {
	return c.command("service", "set", "api", "grace=1h", "--yes")
}

func (c cluster) setLastNode() error {
	return c.command("service", "set", "first", "quorum_loss=last_node", "--yes")
}

func (c cluster) reseed() error { return c.command("service", "set", "access", "seed=7", "--yes") }

func (c cluster) changeChecked() error {
	return c.command("service", "set", "api", "check={socket: tcp/7440, fall: 3}", "nodes=n1,n2,n3", "other_ports=closed", "--yes")
}

func (c cluster) restart() error {
	n1 := c.Node("n1")
	n1.Config.Lease = lab.Duration(2 * time.Second)
	return all(n1.Stop, n1.Start, func() error { return n1.AwaitReady(stepLimit) }, c.becomes("n1", "in"))
}

func (c cluster) replace() error {
	n3 := c.Node("n3")
	return all(c.kill, c.does("forget", "n3"), n3.Wipe, n3.Start, c.becomes("n3", "in"))
}

func (c cluster) outAndIn() error {
	return all(c.does("out", "n1"), c.becomes("n1", "out"), c.does("in", "n1"), c.becomes("n1", "in"))
}
