package coordinator

import (
	"net/netip"
	"time"

	"earshot/coordinator/lease/survivor"
	"earshot/coordinator/protocol/beacon"
	"earshot/nft/spec"
)

// newBus connects the beacons to the parts that send them. Those parts need the bus, and so are created later.
func (n *thisNode) newBus() *beacon.Bus {
	return beacon.New(beacon.Config{
		Lease: n.cfg.Timing.Lease, Key: n.cfg.BeaconKey, Keys: n.cfg.BeaconKeys, Process: n.process,
		ServerID: n.store.ServerID, Network: n.cfg.Segment, Leased: n.HasLease,

		Path:    func(to netip.Addr) beacon.Path { return n.segment.PathTo(to) },
		OnSent:  func(to netip.Addr, began time.Time, left bool) { n.segment.NoteSent(to, began, left) },
		OnHeard: func(b beacon.Beacon, kind beacon.Kind) { n.segment.Hear(b, kind) },

		Standing:   func(leased bool) []byte { return n.survivor.Standing(leased) },
		OnStanding: func(server string, part []byte) { n.survivor.HearStanding(server, part) },
		OnPromises: func(server string, message []byte) { n.promises.Hear(server, message) },
		OnRejoined: func() { n.handoff.PartitionEnded() },
	})
}

// sharedBeacons has the survivor's messages travel on the bus.
type sharedBeacons struct {
	survivor.Wire
	bus *beacon.Bus
}

func (b sharedBeacons) SendBeacon(to []spec.Address, message []byte) error {
	return b.bus.SendBeacon(to, message)
}

func (b sharedBeacons) Beacons() [][]byte { return b.bus.Beacons() }

// neighbours implements survivor.Neighbours.
type neighbours struct {
	*beacon.Bus
	node *thisNode
}

func (b neighbours) Overheard() (served, repeated time.Time) { return b.node.successor.Overheard() }

func (b neighbours) OrdinaryLeaseEnd() time.Time { return b.node.holder.OrdinaryLeaseEnd() }

func (b neighbours) ServerID() string { return b.node.store.ServerID() }
