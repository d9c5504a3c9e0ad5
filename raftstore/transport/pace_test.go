package transport

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// fakeRaft notes when it looks at its timeouts: whenever one becomes shorter.
type fakeRaft struct {
	mu      sync.Mutex
	role    raft.RaftState
	config  raft.ReloadableConfig
	contact time.Time
	looks   []time.Time
}

func (r *fakeRaft) State() raft.RaftState { return r.role }

func (r *fakeRaft) LastContact() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.contact
}

func (r *fakeRaft) hear() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.contact = time.Now()
}

func (r *fakeRaft) looked() []time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.looks)
}

func (r *fakeRaft) ReloadableConfig() raft.ReloadableConfig {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.config
}

func (r *fakeRaft) ReloadConfig(c raft.ReloadableConfig) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.HeartbeatTimeout < r.config.HeartbeatTimeout {
		r.looks = append(r.looks, time.Now())
	}
	r.config = c
	return nil
}

// paced runs a test with the pace of a Raft, at a lease of 1.4 s.
func paced(t *testing.T, test func(t *testing.T, p *pace, r *fakeRaft)) {
	const lease = 1400 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		r := &fakeRaft{role: raft.Follower}
		r.config.HeartbeatTimeout = HeartbeatTimeout(lease)
		p := &pace{lease: lease, election: ElectionTimeout(lease)}
		p.attach(r)
		defer p.stop()
		test(t, p, r)
	})
}

// One timer for all followers saves a wake-up for each.
func TestALeaderSendsAllHeartbeatsAtOnce(t *testing.T) {
	paced(t, func(t *testing.T, p *pace, r *fakeRaft) {
		began := time.Now()
		p.changeRole(raft.Leader)
		time.Sleep(1100 * time.Millisecond)
		var at []time.Duration
		for _, look := range r.looked() {
			at = append(at, look.Sub(began).Round(time.Millisecond))
		}
		const beat = 200 * time.Millisecond
		if want := []time.Duration{beat, 2 * beat, 3 * beat, 4 * beat, 5 * beat}; !slices.Equal(at, want) {
			t.Errorf("Raft is told to send heartbeats after %v, want %v", at, want)
		}
	})
}

// Raft alone would look at random times, and no two followers at the same one.
func TestAFollowerMissesItsLeaderAtOnce(t *testing.T) {
	paced(t, func(t *testing.T, p *pace, r *fakeRaft) {
		for range 20 {
			r.hear()
			p.heard()
			time.Sleep(p.beat())
		}
		r.hear() // by news: a heartbeat would have come later
		if len(r.looked()) > 0 {
			t.Fatalf("Raft looked %d times while its leader lived", len(r.looked()))
		}
		time.Sleep(p.patience() + time.Millisecond)
		if len(r.looked()) != 1 || r.looked()[0].Sub(r.contact) != p.patience() {
			t.Fatalf("Raft looked at %v, and heard its leader last at %v", r.looked(), r.contact)
		}
		if timeout := r.ReloadableConfig().HeartbeatTimeout; timeout > p.patience() {
			t.Errorf("Raft waits for %v, longer than %v", timeout, p.patience())
		}
	})
}
