package server

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"earshot/coordinator/api"
	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness"
	"earshot/coordinator/services"
	"earshot/internal/supervisor"
	"earshot/internal/text/words"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A plan is a trial: before anybody is asked to confirm a change, each node has run the new health checks.

const (
	pathTry = "/v1/try"
	// trialTime is how long a node may take for all checks of a plan, and trialsAtOnce how many services it tries at a time.
	trialTime    = 4 * time.Second
	trialsAtOnce = 32
)

// nodeTrial is a node's answer for one service.
type nodeTrial struct {
	readiness.Trial
	// OwnHost is an address of this machine that the checks would have all nodes test.
	OwnHost string `json:"own_host,omitempty"`
	// Holder is the MAC of a host that has the service's new address.
	Holder string `json:"holder,omitempty"`
	// Crashed: the definition has made the trial panic.
	Crashed bool `json:"crashed,omitempty"`
}

// trialReplies are the nodes' answers, by node and service.
type trialReplies map[string]protocol.Reply[map[string]nodeTrial]

// tried adds to a plan which nodes would serve its services, and what the guards say. See [api.ServiceSet] for migrates.
func (s *Server) tried(ctx context.Context, p api.ApplyPlan, migrates bool) (_ api.ApplyPlan, err error) {
	var wanted []cluster.Definition
	for _, c := range p.Effects {
		if c.Definition != nil {
			wanted = append(wanted, *c.Definition)
		}
	}
	p = s.AskCanRelay(ctx, p)
	p = s.trySources(ctx, p)
	if p.Refused != "" || len(wanted) == 0 {
		return p, nil
	}
	ctx, cancel := context.WithTimeout(ctx, trialTime+time.Second)
	defer cancel()
	st := s.Store.State()
	asked := slices.DeleteFunc(st.NodeNames(), func(name string) bool { return st.Nodes[name].Witness || st.Nodes[name].Failed })
	replies := trialReplies{}
	for _, r := range protocol.AskAll(ctx, asked, func(name string) (found map[string]nodeTrial, err error) {
		if name == s.Node {
			return s.try(ctx, wanted)
		}
		err = s.Peers.Call(ctx, st.Nodes[name].Listen, pathTry, wanted, &found)
		return found, err
	}) {
		replies[r.Node] = r
	}
	for i, c := range p.Effects {
		if c.Definition != nil {
			p.Services[i], err = withTrials(st, p.Services[i], c, replies)
			if err != nil {
				return p, err
			}
		}
	}
	return guarded(st, p, replies, migrates), nil
}

// withTrials enters the nodes' replies for one service.
func withTrials(st *cluster.State, shown api.ServiceChange, c cluster.ServiceChange, replies trialReplies) (api.ServiceChange, error) {
	var ownChecks []string
	for _, name := range st.NodeNames() {
		n, reply := st.Nodes[name], replies[name]
		found := reply.Answer[c.Service]
		if found.OwnHost != "" {
			return shown, services.OneNodesCheck(c.Service, name, found.OwnHost)
		}
		if found.Crashed {
			return shown, fmt.Errorf("nothing changed: %s cannot try service %s: %w", name, c.Service, supervisor.ErrPanic)
		}
		if found.FallbackFails != "" && found.Fails == "" {
			shown.Notes = append(shown.Notes, fmt.Sprintf("the fallback check fails on %s: %s", name, found.FallbackFails))
		}
		if n.Witness || !c.Definition.Allows(name) {
			continue
		}
		t := api.Trial{Node: name, Serves: api.TrialNo}
		switch {
		case n.Failed:
			t.Why = "it is down"
		case found.Fails != "":
			t.Why = found.Fails
		case n.Out:
			t.Why = "it is out"
		case reply.Err != nil:
			t.Serves, t.Why = api.TrialUnknown, "its agent does not answer"
		case found.Unknown != "":
			t.Serves, t.Why = api.TrialUnknown, found.Unknown
		default:
			t.Serves = api.TrialYes
		}
		shown.Nodes = append(shown.Nodes, t)
		if found.OwnChecks {
			ownChecks = append(ownChecks, name)
		}
	}
	shown.Nobody = !slices.ContainsFunc(shown.Nodes, func(t api.Trial) bool { return t.Serves != api.TrialNo })
	if len(ownChecks) > 0 && (c.Was == nil || c.Was.LocalCheck != c.Definition.LocalCheck || !slices.Equal(c.Was.Checks, c.Definition.Checks)) {
		shown.Notes = append(shown.Notes, fmt.Sprintf("the health check has no effect on %s: the config file there has the service, and its check counts", words.Names(ownChecks)))
	}
	return shown, nil
}

// try tries definitions on this node, and changes nothing. The result is by service.
func (s *Server) try(ctx context.Context, wanted []cluster.Definition) (map[string]nodeTrial, error) {
	ctx, cancel := context.WithTimeout(ctx, trialTime)
	defer cancel()
	st := s.Store.State()
	interfaces, fresh := s.trialInterfaces(wanted), map[netip.Addr]string{}
	maps.Copy(fresh, interfaces)
	for _, v := range st.Services {
		delete(fresh, v.Address.Addr())
	}
	holders := make(chan map[netip.Addr]string, 1)
	go func() { holders <- s.findHolders(ctx, fresh) }()
	found := make([]nodeTrial, len(wanted))
	var trying errgroup.Group
	trying.SetLimit(trialsAtOnce)
	for i, d := range wanted {
		trying.Go(func() error {
			found[i].Crashed = supervisor.Do("trial", func() { found[i] = s.tryOne(ctx, st, d, interfaces[d.Address.Addr()]) }) != nil
			return nil
		})
	}
	_ = trying.Wait() // none fails
	all, macs := map[string]nodeTrial{}, <-holders
	for i, d := range wanted {
		found[i].Holder = macs[d.Address.Addr()]
		all[d.Name] = found[i]
	}
	return all, nil
}

// trialInterfaces says on which interface this node has, or would have, the addresses of the definitions that allow it.
func (s *Server) trialInterfaces(wanted []cluster.Definition) map[netip.Addr]string {
	if s.Witness {
		return nil
	}
	file, known := s.File(), map[netip.Addr]string{}
	for _, v := range s.Handoff.Services() {
		known[v.Address] = v.Interface
	}
	for _, d := range file.Services {
		known[d.Address.Addr()] = cmp.Or(known[d.Address.Addr()], d.Interface)
	}
	all, unknown := map[netip.Addr]string{}, map[netip.Addr]spec.InterfaceName{}
	for _, d := range wanted {
		switch vip, own := d.Address.Addr(), file.Own[d.Name].Interface; {
		case !d.Allows(s.Node):
		case known[vip] != "":
			all[vip] = known[vip]
		case !unknown[vip].Own:
			unknown[vip] = spec.InterfaceName{Name: cmp.Or(own, d.Interface), Own: own != ""}
		}
	}
	if len(unknown) > 0 {
		maps.Copy(all, s.Kernel.InterfacesFor(unknown))
	}
	return all
}

// tryOne takes a definition through all that the node would do with it, short of the kernel.
func (s *Server) tryOne(ctx context.Context, st *cluster.State, d cluster.Definition, iface string) (found nodeTrial) {
	found.OwnHost = ownHost(st, d)
	if s.Witness || !d.Allows(s.Node) {
		return found
	}
	// Only a panic counts here: the leader judges the change beside the other services.
	alone := cluster.NewState()
	alone.Nodes = st.Nodes
	if after, err := alone.After(cluster.ChangeServices{Changes: []cluster.ServiceChange{{Service: d.Name, Definition: &d, Seed: 1}}}); err == nil {
		plan.Plan(after, nil, plan.MoveBudget{Even: true})
		s.Handoff.Addresses(after)
	}
	holds := slices.ContainsFunc(st.At(d.Address.Addr()), func(v cluster.Service) bool { return v.Allows(s.Node) })
	switch connected, err := s.Kernel.Carrier(iface); {
	case err != nil:
		found.Fails = err.Error()
	case !connected:
		found.Fails = fmt.Sprintf("interface %s has no carrier", iface)
	default:
		found.Trial = s.Ready.Try(ctx, d, holds)
	}
	return found
}

// ownHost returns an address of this machine that a new health check tests, or "". Only the machine knows all of its
// addresses.
func ownHost(st *cluster.State, d cluster.Definition) string {
	for _, host := range services.NewHosts(st, d) {
		ip, err := netip.ParseAddr(host)
		if err != nil || len(st.At(ip)) > 0 {
			continue
		}
		own, _ := net.InterfaceAddrs() // without them nothing is refused
		if slices.ContainsFunc(own, func(a net.Addr) bool { return strings.HasPrefix(a.String(), host+"/") }) {
			return host
		}
	}
	return ""
}
