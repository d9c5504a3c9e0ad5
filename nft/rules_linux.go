package nft

import (
	"context"

	"earshot/hashmode"
	"earshot/nft/spec"
)

// MapIndex returns the index of the map that the kernel has (rule P11). ok is false if it has none.
func (p *Plane) MapIndex() (index uint64, ok bool, err error) { return p.tables.MapIndex() }

// ForgetMapIndex lets an older map be applied. See [rules.Tables.ForgetMapIndex].
func (p *Plane) ForgetMapIndex() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stale = true
	return p.tables.ForgetMapIndex()
}

// OpenBuckets returns the buckets of some services in which the kernel lets new flows in.
func (p *Plane) OpenBuckets(services []string) (map[string]hashmode.Set, error) {
	return p.tables.OpenBuckets(services)
}

// DrainingBuckets returns the buckets of some services in which the kernel serves only known flows. See
// [rules.Tables.DrainingBuckets].
func (p *Plane) DrainingBuckets(services []string) (map[string]hashmode.Set, error) {
	return p.tables.DrainingBuckets(services)
}

// NewFlows returns how many flows have begun, by service and bucket. See [rules.Tables.NewFlows].
func (p *Plane) NewFlows(services []spec.Service) (map[string]map[hashmode.Bucket]uint64, error) {
	return p.tables.NewFlows(services)
}

// Barrier waits until the kernel has handled every packet that met the rules before the call. See
// [rules.Tables.Barrier].
func (p *Plane) Barrier() error { return p.tables.Barrier() }

// QueueKind returns the kind of queue that this kernel has.
func (p *Plane) QueueKind() spec.QueueKind { return p.tables.QueueKind() }

// ReadQueue gives take the packets that the rules queue, until ctx ends. See [queue.Queue.Read].
func (p *Plane) ReadQueue(ctx context.Context, ready func(), take func([]spec.QueuedPacket)) error {
	return p.queue.Read(ctx, ready, take)
}

// Queued returns the last packet that the kernel has queued, and the last one that take was given.
// See [queue.Queue.Queued].
func (p *Plane) Queued() (last, taken spec.PacketID) { return p.queue.Queued() }

// Decide gives verdicts on queued packets. See [queue.Queue.Decide].
func (p *Plane) Decide(decisions []spec.Decision) error { return p.queue.Decide(decisions) }

// ForgetPeerFlows has the kernel queue packets again whose flows another node had. See
// [rules.Tables.ForgetPeerFlows].
func (p *Plane) ForgetPeerFlows() error { return p.tables.ForgetPeerFlows() }

// Carrier reports whether an interface is up and connected. See [iface.Addresses.Carrier].
func (p *Plane) Carrier(ifname string) (bool, error) { return p.addresses.Carrier(ifname) }
