package handoff

import (
	"slices"
	"time"

	"earshot/hashmode"
	"earshot/nft/spec"
)

const (
	// quietTime is how long a flow must have carried no data until it counts as idle. A download with
	// a rate limit pauses for a second or two.
	quietTime = 5 * time.Second
	// requestsEvery is the least time between two checks of the flows.
	requestsEvery = 250 * time.Millisecond
)

// Requests finds out whether this node's servers still work for clients. Idle keep-alive connections, and UDP flows
// that conntrack merely remembers, must not hold up a shutdown.
type Requests struct {
	*shared
	open      bool      // at the last check
	restUntil time.Time // when the next check is due
	packets   uint64    // that the services had at the last check
	moved     time.Time // when that number last changed
}

// WatchRequests begins to watch the requests of this node's servers.
func (n *Node) WatchRequests() *Requests { return &Requests{shared: n.shared, moved: time.Now()} }

// Open reports whether one of the services has a request here. If the kernel cannot be read, Open reports true.
func (r *Requests) Open(services []string) bool {
	began := time.Now()
	if r.Kernel == nil || began.Before(r.restUntil) {
		return r.open
	}
	open, err := r.look(began, services)
	if err != nil {
		r.Log.Debug("cannot tell whether the servers have requests", "error", err)
	}
	r.open = open || err != nil
	r.restUntil = time.Now().Add(max(requestsEvery, min(restAfter(time.Since(began)), quietTime)))
	return r.open
}

func (r *Requests) look(now time.Time, services []string) (open bool, err error) {
	traffic, err := r.Kernel.Traffic()
	if err != nil {
		return false, err
	}
	var packets uint64
	for _, name := range services {
		packets += traffic[name].PacketsIn + traffic[name].PacketsOut
	}
	if packets != r.packets {
		r.packets, r.moved = packets, now
	}
	all := r.byMap(r.served()).Services
	busy, err := r.Kernel.BusyConnections(all, quietTime)
	if err != nil {
		return false, err
	}
	if slices.ContainsFunc(services, func(name string) bool { return busy[name] > 0 }) {
		return true, nil
	}
	if now.Sub(r.moved) >= quietTime {
		return false, nil
	}
	// Conntrack does not record when a UDP flow last had a packet, so the service's counters stand for all its flows.
	served := map[string]hashmode.Set{}
	for _, s := range all {
		if slices.Contains(services, s.Name) {
			served[s.Name] = roleIn(s) // without a quorum, its buckets do not drain yet
		}
	}
	flows, err := r.Kernel.UDPFlows(all, served)
	return slices.ContainsFunc(flows, func(f spec.UDPFlow) bool { return !f.Closed }), err
}
