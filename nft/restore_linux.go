package nft

import (
	"time"

	"earshot/hashmode"
	"earshot/nft/spec"
)

// A restorer repairs conntrack where the rules know a connection only by its entry: in buckets that the node shares
// with a peer, and without a lease. Elsewhere the next packet makes a new entry (rule G8).
type restorer struct {
	plane   *Plane
	entries uint32        // the most that conntrack has had since the last pass
	done    time.Time     // when the last pass ended
	took    time.Duration // and how long it took
	failed  bool
}

// A pass lists all sockets, so the pause after it is many times as long as the pass. The pause is shorter after
// conntrack has shrunk as by a flush.
const (
	usualRest   = 100
	urgentRest  = 10
	longestRest = 30 * time.Second
)

// look makes a pass if one is due.
func (r *restorer) look() {
	p := r.plane
	services, buckets := p.knownByConntrack()
	if len(buckets) == 0 {
		return
	}
	rest := usualRest * r.took
	use, _ := p.flows.Use() // the pass reports what is wrong with conntrack
	r.entries = max(r.entries, use.Count)
	if use.Count < r.entries-r.entries/4 {
		rest = urgentRest * r.took
	}
	began := time.Now()
	if began.Sub(r.done) < min(rest, longestRest) {
		return
	}
	restored, err := p.flows.Restore(services, buckets)
	if err != nil && !r.failed {
		p.log.Warn("cannot restore conntrack entries: a flush of conntrack would break draining connections", "error", err)
	}
	if restored > 0 {
		p.log.Info("restored conntrack entries of open connections", "connections", restored)
	}
	r.entries = use.Count + uint32(restored)
	r.done = time.Now()
	r.took = time.Since(began)
	r.failed = err != nil
}

// knownByConntrack returns, by service, the buckets in which the rules know a connection only by its entry.
func (p *Plane) knownByConntrack() ([]spec.Service, map[string]hashmode.Set) {
	p.mu.Lock()
	services := p.asked.Services
	p.mu.Unlock()
	buckets := map[string]hashmode.Set{}
	leased := p.Leased()
	for _, s := range services {
		some := hashmode.UnionOf(s.Draining, s.TakingOver, s.TakenOver, s.Spared)
		if s.Grace && !leased {
			some = s.Concerned()
		}
		if !some.Empty() && !s.Single {
			buckets[s.Name] = some
		}
	}
	return services, buckets
}
