package handoff

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A node that has served alone for some seconds gives clients its own MAC. Package segment decides that (N9).

// UseOwnMAC gives clients this node's own MAC for these virtual IPs, and the cluster MAC for all others.
func (n *Node) UseOwnMAC(addresses []netip.Addr) {
	macs := nodeMACs{}
	for _, address := range addresses {
		macs[address] = spec.NodeMAC{} // the applier reads it
	}
	n.shared.alone.Store(&macs)
	protocol.Signal(n.applier.moved)
}

func (s *shared) aloneMACs() nodeMACs {
	if macs := s.alone.Load(); macs != nil {
		return *macs
	}
	return nil
}

// readAloneMACs reads these MACs from the kernel, because a bond or a bridge may change its MAC.
func (s *shared) readAloneMACs(st *cluster.State) {
	before := s.alone.Load()
	if before == nil || len(*before) == 0 {
		return
	}
	macs := s.macsOf(st, slices.Collect(maps.Keys(*before))) // without one, clients keep the cluster MAC
	s.alone.CompareAndSwap(before, &macs)
}

// A corrector is a Kernel that can reach the hosts that ignore announcements.
type corrector interface {
	CorrectNeighbours(ctx context.Context, all []spec.Address)
}

// longestCorrection is longer than a host takes to notice by itself that its entry is wrong.
const longestCorrection = time.Minute

// noteOwnMACs starts announcements if the kernel gives another MAC than before.
func (a *announcer) noteOwnMACs(rs spec.Ruleset) {
	now := nodeMACs{}
	for _, s := range rs.Services {
		if s.OwnMAC != (spec.NodeMAC{}) {
			now[s.Address] = s.OwnMAC
		}
	}
	if before := a.ownMACs.Swap(&now); before == nil && len(now) > 0 || before != nil && !maps.Equal(*before, now) {
		protocol.Signal(a.switched)
	}
}

// followOwnMACs announces each change between the cluster MAC and this node's own, until ctx ends. Nothing is announced
// at rest, because clients would keep changing between the two sides of a split brain.
func (a *announcer) followOwnMACs(ctx context.Context) error {
	unsettled := nodeMACs{}
	stop := func() {}
	defer func() { stop() }()
	for {
		select {
		case <-ctx.Done():
			a.leave(ctx, unsettled)
			return nil
		case <-a.switched:
		}
		stop()
		own := *a.ownMACs.Load()
		maps.Copy(unsettled, own)
		// This needs no lease: a node that has yielded must still send its clients back to the cluster MAC.
		changing := maps.Clone(unsettled) // the correction outlasts this round
		concerns := func(s spec.Service) bool { return changing.has(s.Address) && !s.Relay.Unicast }
		a.announceSome(concerns)
		correcting, cancel := context.WithTimeout(ctx, longestCorrection)
		stop = cancel
		go a.correct(correcting, func(s spec.Service) bool { return concerns(s) && !own.has(s.Address) })
		for _, pause := range announcementRepeats {
			select {
			case <-a.switched:
				protocol.Signal(a.switched)
			case <-time.After(pause):
				a.announceSome(concerns)
			}
		}
		if len(a.switched) == 0 {
			unsettled = maps.Clone(own)
		}
	}
}

// lastCorrection is enough for the gateways and one further host.
const lastCorrection = 300 * time.Millisecond

// leave sends clients back to the cluster MAC when the agent ends. That is how an operator ends a split brain, and the
// other side cannot notice it.
func (a *announcer) leave(ctx context.Context, given nodeMACs) {
	if len(given) == 0 {
		return
	}
	a.alone.Store(nil)
	concerns := func(s spec.Service) bool { return given.has(s.Address) && !s.Relay.Unicast }
	a.announceSome(concerns)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastCorrection)
	defer cancel()
	a.correct(ctx, concerns)
}

// correct gives the cluster MACs of some services to the hosts that have missed their announcement.
func (a *announcer) correct(ctx context.Context, wanted func(spec.Service) bool) {
	services := slices.DeleteFunc(a.byMap(a.served()).Services, func(s spec.Service) bool { return !wanted(s) })
	addresses, _ := spec.Addresses(services) // the cluster has accepted them
	if kernel, able := a.Kernel.(corrector); able {
		kernel.CorrectNeighbours(ctx, addresses)
	}
}

func (m nodeMACs) has(address netip.Addr) bool { return m[address] != spec.NodeMAC{} }
