package handoff

import (
	"context"
	"net/netip"
	"reflect"

	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// claim has the kernel answer every client by a state, or follow the map again if that is nil.
type claim struct {
	state *cluster.State
	done  chan error
}

// AnswerAll has the kernel answer every client under a lease, for the services of a state that want
// it: the other nodes are silent. With nil the kernel follows the map again.
func (n *Node) AnswerAll(ctx context.Context, st *cluster.State) error {
	c := claim{st, make(chan error, 1)}
	select {
	case n.applier.claims <- c:
	case <-ctx.Done():
		return ctx.Err()
	}
	return <-c.done
}

// applyClaim is apply while the node answers for all. It is no map: no index is told, and a later
// process does not take it for one.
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
		s.RedirectTo = netip.Addr{} // that node is silent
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
		} else if s.Relay.Unicast { // rule U8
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
	if a.opened.open == nil { // what an earlier process opened is not to be seen any more
		a.opened = openBuckets{}
		a.progress.applied.Store(0)
	}
	a.drains.ends.revoke()
	a.cleaner.applied(want)
	a.announcer.note(a.claimed, want)
	a.last, a.inSync = want, true
	return nil
}

// Addresses are the virtual IPs of a state, also those that only other nodes have.
func (n *Node) Addresses(st *cluster.State) []spec.Address {
	k := localFacts{interfaces: n.shared.ownInterfaces(), foundInterfaces: n.shared.interfacesIn(st), macs: n.shared.ownMACs(), everyAddress: true}
	all, err := spec.Addresses(desired(st, n.shared.Node, k).Services)
	if err != nil { // the cluster does not accept such services
		return nil
	}
	return all
}
