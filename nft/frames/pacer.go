package frames

import (
	"sync"
	"time"
)

// A pacer spaces packets evenly. Switches with ARP inspection shut a port down at some 15 ARP packets
// a second.
type pacer struct {
	mu   sync.Mutex
	next time.Time
}

// reserve returns when the caller may send. The next caller gets a time one gap later.
func (p *pacer) reserve(now time.Time, gap time.Duration) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next.Before(now) {
		p.next = now
	}
	at := p.next
	p.next = at.Add(gap)
	return at
}
