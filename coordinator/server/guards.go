package server

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"earshot/coordinator/api"
	"earshot/coordinator/leader/plan"
	"earshot/raftstore/cluster"
)

// The guards judge the trials of a plan. Each command that changes a service makes such a plan.

// guarded refuses a plan that takes another host's address, and marks one after which no node would serve.
func guarded(st *cluster.State, p api.ApplyPlan, replies trialReplies, migrates bool) api.ApplyPlan {
	for i, c := range p.Effects {
		if c.Definition == nil {
			continue
		}
		for _, name := range st.NodeNames() {
			if mac := replies[name].Answer[c.Service].Holder; mac != "" && !migrates && p.Refused == "" {
				p.Refused = fmt.Sprintf("service %s: the host with MAC %s has %s already", c.Service, mac, c.Definition.Address.Addr())
				p.Hint = api.HintFor(plan.ErrNodeAddress)
			}
		}
		p.Unsafe = cmp.Or(p.Unsafe, whyUnsafe(st, c, p.Services[i].Nodes, replies))
	}
	return p
}

// whyUnsafe says why no node would serve a service after its change, or is empty. A service that has no node anyway may
// change, because that may be a step of its repair. But its new checks must not fail with a server that runs.
func whyUnsafe(st *cluster.State, c cluster.ServiceChange, trials []api.Trial, replies trialReplies) string {
	why, noServer, wrongAnswer := "", false, false
	for _, t := range trials {
		reply := replies[t.Node]
		switch found := reply.Answer[c.Service]; {
		case t.Serves == api.TrialNo && found.Fails != "":
			why, noServer, wrongAnswer = cmp.Or(why, t.Node+": "+t.Why), noServer || found.NoServer, wrongAnswer || found.WrongAnswer
		case t.Serves != api.TrialNo && reply.Err == nil && !found.StandsBy: // a node that has tried nothing excuses nothing
			return ""
		}
	}
	if why == "" && slices.ContainsFunc(trials, func(t api.Trial) bool { return t.Serves != api.TrialNo }) {
		return ""
	}
	served := c.Was != nil && slices.ContainsFunc(st.NodeNames(), func(name string) bool { return st.Nodes[name].Serves(c.Service) })
	newChecks := c.Was == nil || !slices.Equal(c.Was.Checks, c.Definition.Checks)
	if !served && (noServer && !wrongAnswer || !newChecks) {
		return ""
	}
	return fmt.Sprintf("no node would serve %s (%s)", c.Service, cmp.Or(why, "its nodes are out or down"))
}

// questionsAtOnce is how many new addresses a node asks for at a time. Each question takes half a second.
const questionsAtOnce = 256

// findHolders asks the network for new virtual IPs, each on its interface. It returns the MACs of the hosts that reply.
func (s *Server) findHolders(ctx context.Context, interfaces map[netip.Addr]string) map[netip.Addr]string {
	var mu sync.Mutex
	holders := map[netip.Addr]string{}
	var asking errgroup.Group
	asking.SetLimit(questionsAtOnce)
	for vip, iface := range interfaces {
		if s.Network == nil || ctx.Err() != nil {
			break
		}
		asking.Go(func() error {
			mac, _ := s.Network.WhoHas(iface, vip) // the trial reports a missing interface
			mu.Lock()
			defer mu.Unlock()
			holders[vip] = mac.String()
			return nil
		})
	}
	_ = asking.Wait() // none fails
	return holders
}
