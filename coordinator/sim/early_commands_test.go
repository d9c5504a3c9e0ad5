package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

func (s storePort) Reads(ctx context.Context, n cluster.Node) (int, error) {
	return s.store.Reads(ctx, n)
}

// typing runs a script of commands on a cluster at rest.
func typing(t *testing.T, s setting, script func(sim *simCluster) error) {
	t.Helper()
	s.lease = 300 * time.Millisecond
	s.noClients = true
	o := bubble(t, s, func(sim *simCluster) {
		if !sim.startCluster() {
			return
		}
		time.Sleep(12 * sim.timing.Lease) // the cluster has formed
		sim.checker.setBound("a script", 0)
		if err := script(sim); err != nil {
			sim.checker.fail("%v", err)
		}
	})
	if o.violation != "" {
		t.Fatalf("%s\n%s", o.violation, o.story)
	}
}

// typeSet makes the requests of `earshot service set web`.
func typeSet(on *node, change func(*cluster.Definition)) error {
	have, err := tell[api.Services](on, "/v1/services", nil)
	i := slices.IndexFunc(have.Services, func(d cluster.Definition) bool { return d.Name == "web" })
	if i < 0 {
		return errors.Join(cluster.ErrUnknownService, err)
	}
	wanted := have.Services[i]
	change(&wanted)
	request := cluster.ServiceChange{Service: "web", Was: &have.Services[i], Definition: &wanted}
	plan, err := tell[api.ApplyPlan](on, "/v1/services/plan", request)
	if err != nil || plan.Refused != "" {
		return errors.Join(err, errors.New(plan.Refused))
	}
	_, err = tell[struct{}](on, "/v1/apply", cluster.ChangeServices{Changes: plan.Changes})
	return err
}

func typeMove(on, to *node) error {
	_, err := tell[struct{}](on, "/v1/move", api.MoveRequest{Service: "web", Buckets: "0-3", Node: to.name})
	return err
}

func longerDrain(d *cluster.Definition) { d.Drain += time.Second }

// In these tests no time passes between an agent's start and the command.
func TestCommandsRightAfterAStart(t *testing.T) {
	// Each of these ends agents, and returns the node that the command is about.
	ends := map[string]func(sim *simCluster) *node{
		"a follower restarts": func(sim *simCluster) *node {
			n := sim.followers()[0]
			n.stop()
			return n
		},
		"the leader has failed": func(sim *simCluster) *node {
			n := sim.leader()
			n.kill()
			time.Sleep(10 * sim.timing.Lease)
			return n
		},
		"a follower was stopped": func(sim *simCluster) *node {
			n := sim.followers()[0]
			n.halt()
			return n
		},
		"all crash": func(sim *simCluster) *node {
			for _, n := range sim.all() {
				n.kill()
			}
			return sim.all()[0]
		},
	}
	commands := map[string]func(started, other *node) error{
		"move there":     func(started, _ *node) error { return typeMove(started, started) },
		"move elsewhere": func(started, other *node) error { return typeMove(other, started) },
		"set there":      func(started, _ *node) error { return typeSet(started, longerDrain) },
	}
	for what, end := range ends {
		for name, command := range commands {
			for _, nodes := range []int{2, 3} {
				t.Run(fmt.Sprintf("%s/%s/%d nodes", what, name, nodes), func(t *testing.T) {
					s := setting{nodes: nodes, joined: nodes == 2, quorumLoss: cluster.QuorumLossSurvive}
					typing(t, s, func(sim *simCluster) error {
						n := end(sim)
						for _, each := range sim.all() {
							each.start()
						}
						return command(n, sim.all()[(n.i+1)%nodes])
					})
				})
			}
		}
	}
}

func TestAChangeRightAfterAnUpgrade(t *testing.T) {
	typing(t, setting{nodes: 3}, func(sim *simCluster) error {
		leader, n := sim.leader(), sim.followers()[0]
		n.stop()
		store := leader.running().store
		was := store.State().Nodes[n.name]
		older := cluster.Join{Name: n.name, ServerID: was.ServerID, Listen: was.Listen, Weight: was.Weight, Reads: 9}
		if _, err := store.Propose(context.Background(), cluster.Command{Join: &older}); err != nil {
			return err
		}
		n.start()
		return typeSet(leader, longerDrain)
	})
}

func TestCommandWithPermanentErrorIsRefusedAtOnce(t *testing.T) {
	typing(t, setting{nodes: 3}, func(sim *simCluster) error {
		leader, out, stopped := sim.leader(), sim.followers()[0], sim.followers()[1]
		if _, err := tell[struct{}](leader, "/v1/wish", api.WishRequest{Node: out.name, Out: true}); err != nil {
			return err
		}
		time.Sleep(10 * sim.timing.Lease)
		stopped.stop()
		for why, n := range map[string]*node{"it is out": out, "restarting": stopped} {
			began := time.Now() // the bubble's clock
			err := typeMove(leader, n)
			if err == nil || !strings.Contains(err.Error(), why) || time.Since(began) > 2*time.Second {
				return errors.Join(fmt.Errorf("no refusal with %q, or only after %v", why, time.Since(began)), err)
			}
		}
		return nil
	})
}
