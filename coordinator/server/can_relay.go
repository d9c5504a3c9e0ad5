package server

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"earshot/coordinator/api"
	"earshot/coordinator/handoff"
	"earshot/coordinator/netcheck"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/internal/text/words"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A node that cannot relay serves no unicast service. Its connections would break with the change of the
// mode, and the cause is mostly the same on all nodes. So each node is asked first.

const PathCanRelay = "/v1/can-relay"

// AskCanRelay refuses a plan that makes a service unicast although one of its nodes cannot relay.
func (s *Server) AskCanRelay(ctx context.Context, p api.ApplyPlan) api.ApplyPlan {
	var unicast []cluster.Definition
	for _, c := range p.Changes {
		if d := c.Definition; d != nil && relays(d) && (c.Was == nil || !relays(c.Was)) {
			unicast = append(unicast, *d)
		}
	}
	if p.Refused != "" || len(unicast) == 0 {
		return p
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	st := s.Store.State()
	names := slices.DeleteFunc(st.NodeNames(), func(name string) bool {
		return st.Nodes[name].Witness || st.Nodes[name].Failed || !slices.ContainsFunc(unicast, func(d cluster.Definition) bool { return d.Allows(name) })
	})
	var why []string
	for _, reply := range protocol.AskAll(ctx, names, func(name string) (found []netcheck.Finding, err error) {
		if name == s.Node {
			return s.CanRelay(ctx, unicast)
		}
		err = s.Peers.Call(ctx, st.Nodes[name].Listen, PathCanRelay, unicast, &found)
		return found, err
	}) {
		switch {
		case reply.Err != nil:
			why, p.Hint = append(why, fmt.Sprintf("cannot ask %s whether it can relay frames: %v", reply.Node, reply.Err)), "try again when `earshot status` shows it as in or as failed"
		case len(reply.Answer) > 0:
			why, p.Hint = append(why, reply.Node+": "+reply.Answer[0].What), reply.Answer[0].Mend
		}
	}
	p.Refused = strings.Join(why, "; ")
	return p
}

// trySources refuses a plan that makes a running service unicast although the network would drop its relayed frames.
// A test without a result refuses nothing.
func (s *Server) trySources(ctx context.Context, p api.ApplyPlan) api.ApplyPlan {
	st := s.Store.State()
	if p.Refused != "" || len(st.Nodes) < 2 || !slices.ContainsFunc(p.Changes, leavesClusterMAC) {
		return p
	}
	ctx, cancel := context.WithTimeout(ctx, trialTime)
	defer cancel()
	var changing []cluster.Service
	var only []netip.Addr
	for _, c := range p.Changes {
		if leavesClusterMAC(c) {
			changing, only = append(changing, st.Services[c.Service]), append(only, c.Was.Address.Addr())
		}
	}
	if some, left := sample(changing); left > 0 {
		only = some
	}
	e := s.examine(ctx, TestRequest{Window: testWindow / 2, NoHandshakes: true, Only: only})
	for _, c := range p.Changes {
		if !leavesClusterMAC(c) {
			continue
		}
		serving := slices.DeleteFunc(slices.Clone(e.Reports), func(r netcheck.Report) bool { return !c.Definition.Allows(r.Node) })
		filtered := netcheck.SourceChecked(c.Service, serving)
		if len(filtered) > 0 {
			p.Refused = fmt.Sprintf("service %s: %s cannot relay: the network drops test frames with a foreign source address", c.Service, words.Names(filtered))
			p.Hint = "let the nodes' ports pass any source address, also for IP protocol 253; or " + oneActiveAt(peersByAddress(st)[c.Was.Address.Addr()])
			break
		}
	}
	return p
}

func leavesClusterMAC(c cluster.ServiceChange) bool {
	return c.Was != nil && c.Definition != nil && c.Was.MACMode != cluster.MACModeUnicast && relays(c.Definition)
}

func relays(d *cluster.Definition) bool { return d.MACMode == cluster.MACModeUnicast && !d.OneActive() }

// CanRelay lists the faults that this node would have with unicast services, and has not without that mode.
func (s *Server) CanRelay(_ context.Context, wanted []cluster.Definition) (faults []netcheck.Finding, _ error) {
	if s.Network == nil {
		return nil, nil
	}
	have := s.Handoff.Services()
	var with, without []spec.Service
	for _, d := range wanted {
		if !d.Allows(s.Node) {
			continue
		}
		v := handoff.KernelService(d, hashmode.Spec{Mode: d.Hash, Buckets: d.Buckets, Seed: 1, Prefix: d.Prefix})
		if i := slices.IndexFunc(have, func(other spec.Service) bool { return other.Address == v.Address }); i >= 0 {
			v.Interface = have[i].Interface
		}
		with = append(with, v)
		v.Relay = spec.Relay{}
		without = append(without, v)
	}
	failures := func(services []spec.Service) []spec.Finding {
		return slices.DeleteFunc(s.Network.Probe(services), func(f spec.Finding) bool { return f.Severity != spec.Fail })
	}
	found := failures(with)
	if len(found) == 0 {
		return nil, nil
	}
	anyway := failures(without)
	for _, f := range found {
		if !slices.ContainsFunc(anyway, func(other spec.Finding) bool { return other.What == f.What }) {
			faults = append(faults, netcheck.FromKernel(f))
		}
	}
	return faults, nil
}
