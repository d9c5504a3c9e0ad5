package handoff

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
)

// A node that has served alone for some seconds gives clients its own MAC. Package segment decides that (N9).

// UseOwnMAC gives clients this node's own MAC for these virtual IPs, and the cluster MAC for all others.
func (n *Node) UseOwnMAC(addresses []netip.Addr) {
	macs, read := nodeMACs{}, map[string]spec.NodeMAC{}
	for _, s := range n.Services() {
		if !slices.Contains(addresses, s.Address) {
			continue
		}
		if _, done := read[s.Interface]; !done {
			read[s.Interface], _ = n.shared.Kernel.NodeMAC(s.Interface) // without one, clients keep the cluster MAC
		}
		macs[s.Address] = read[s.Interface]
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

// A corrector is a Kernel that can reach the hosts that ignore announcements.
type corrector interface {
	CorrectNeighbours(ctx context.Context, all []spec.Address)
}

// longestCorrection is longer than a host takes to notice by itself that its entry is wrong.
const longestCorrection = time.Minute

// noteOwnMACs starts announcements if the kernel gives another MAC than before.
func (a *announcer) noteOwnMACs(rs spec.Ruleset) {
	now := map[netip.Addr]bool{}
	for _, s := range rs.Services {
		if s.OwnMAC != (spec.NodeMAC{}) {
			now[s.Address] = true
		}
	}
	if before := a.ownMACs.Swap(&now); before == nil && len(now) > 0 || before != nil && !maps.Equal(*before, now) {
		protocol.Signal(a.switched)
	}
}

// followOwnMACs announces each change between the cluster MAC and this node's own, until ctx ends. Nothing is announced
// at rest, because clients would keep changing between the two sides of a split brain.
func (a *announcer) followOwnMACs(ctx context.Context) error {
	unsettled := map[netip.Addr]bool{}
	stop := func() {}
	defer func() { stop() }()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-a.switched:
		}
		stop()
		own := *a.ownMACs.Load()
		maps.Copy(unsettled, own)
		// This needs no lease: a node that has yielded must still send its clients back to the cluster MAC.
		concerns := func(s spec.Service) bool { return unsettled[s.Address] && !s.Relay.Unicast }
		a.announceSome(concerns)
		stop = a.correct(ctx, func(s spec.Service) bool { return concerns(s) && !own[s.Address] })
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

// correct begins to give the cluster MACs of some services to the hosts that have missed their announcement.
func (a *announcer) correct(ctx context.Context, wanted func(spec.Service) bool) (stop func()) {
	ctx, stop = context.WithTimeout(ctx, longestCorrection)
	services := slices.DeleteFunc(a.byMap(a.served()).Services, func(s spec.Service) bool { return !wanted(s) })
	addresses, _ := spec.Addresses(services) // the cluster has accepted them
	if kernel, able := a.Kernel.(corrector); able {
		go kernel.CorrectNeighbours(ctx, addresses)
	}
	return stop
}
