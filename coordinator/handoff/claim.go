package handoff

import (
	"context"
	"net/netip"
	"reflect"

	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A claim asks the applier to serve every client by a state, or to follow the map again if the state is nil.
type claim struct {
	state *cluster.State
	done  chan error
}

// AnswerAll has the kernel serve all buckets of the state's services that a claim includes, because the peers are
// silent. The kernel still needs a lease for that. With nil the kernel follows the map again.
func (n *Node) AnswerAll(ctx context.Context, st *cluster.State) error {
	c := claim{st, make(chan error, 1)}
	select {
	case n.applier.claims <- c:
	case <-ctx.Done():
		return ctx.Err()
	}
	return <-c.done
}

// applyClaim takes the place of applyMap during a claim. A claim is no map: the node reports no index for it, and a
// later process does not take it for a map (S11).
func (a *applier) applyClaim() error {
	if !a.inSync { // a node that starts alone has applied no state with the services
		a.findInterfaces(a.claimed)
	}
	a.View.Raise(a.claimed.Index)
	a.readMACs(a.claimed)
	want := a.byMap(a.claimed)
	want.Claim = true
	for i, s := range want.Services {
		s = unleased(s)
		s.RedirectTo = netip.Addr{} // the target of the redirect is silent
		if v := a.claimed.Services[s.Name]; a.claimed.ClaimableBy(a.Node, v) && v.Allows(a.Node) {
			s.Own, s.Draining, s.Fenced = everyBucket(s), hashmode.Set{}, hashmode.Set{}
		}
		if s.Grace {
			s.Spared = a.graces.spared(a.claimed.Services[s.Name], s.Own)
		}
		if s.Single {
			if !a.roles.ClaimsRole(a.claimed, a.claimedAt, s.Name) {
				s.Own = hashmode.Set{}
			}
		} else if s.Relay.Unicast { // a claimant is the entry, and relays nothing (U8)
			s.Relay.Entry, s.Relay.Sole = !s.Own.Empty(), map[spec.NodeMAC]hashmode.Set{s.Relay.Self: s.Own.Minus(s.Spared)}
		}
		want.Services[i] = s
	}
	want, entered := a.overRoles(a.claimed, want)
	if a.inSync && reflect.DeepEqual(want, a.last) {
		entered()
		return nil
	}
	if err := a.install(a.claimed, want); err != nil {
		return err
	}
	entered()
	if !a.guard.active() || !want.QueuePackets {
		a.graces.accepted()
	}
	if a.opened.open == nil { // the claim has overwritten the previous agent's map, unread
		a.opened = openBuckets{}
		a.progress.applied.Store(0)
	}
	a.drains.ends.revoke()
	a.cleaner.applied(want)
	a.announcer.note(a.claimed, want)
	a.last, a.inSync = want, true
	return nil
}

// Addresses are the virtual IPs of a state, including the addresses that only other nodes have.
func (n *Node) Addresses(st *cluster.State) []spec.Address {
	k := localFacts{interfaces: n.shared.ownInterfaces(), foundInterfaces: n.shared.interfacesIn(st), macs: n.shared.ownMACs(), everyAddress: true}
	all, err := spec.Addresses(desired(st, n.shared.Node, k).Services)
	if err != nil { // the cluster does not accept such services
		return nil
	}
	return all
}
