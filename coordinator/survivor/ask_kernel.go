package survivor

import (
	"time"

	"earshot/nft/spec"
)

// askKernel asks the other kernel whether it answers, if that is due (rule S15).
func (s *Survivor) askKernel(now time.Time) {
	every := s.asksEvery(now)
	s.mu.Lock()
	due, lasting := every > 0 && now.Sub(s.monitor.lastProbeAt) >= every, s.monitor.lasting(now, s.claiming)
	if due {
		s.monitor.ask(now)
		// A beacon goes with a claimant's question, so that an agent tells its reach when its kernel answers.
		s.monitor.beaconDue = s.monitor.beaconDue || s.claiming
	}
	if every == 0 {
		s.monitor.endProbes()
	}
	s.mu.Unlock()
	if due {
		s.probe(lasting)
	}
}

func (s *Survivor) probe(lasting bool) {
	// A kernel has one lease, so one address of a network shows it. In a lasting state the networks
	// take turns: they may share a switch port.
	about := spec.OnePerNetwork(s.seen.Load().addresses)
	s.turn++
	if lasting && len(about) > 1 {
		about = about[s.turn%len(about):][:1]
	}
	if err := s.Wire.AskKernel(about); err != nil {
		s.Log.Debug("cannot probe the virtual IPs", "error", err)
	}
}

func (s *Survivor) asksEvery(now time.Time) time.Duration {
	leads := s.Store.Leadership().Self
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.monitor.asksEvery(now, s.claiming, leads)
}

// untilQuestion is when the next question is due; 0 for never.
func (s *Survivor) untilQuestion() time.Duration {
	now := time.Now()
	every := s.asksEvery(now)
	if every == 0 {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(every-now.Sub(s.monitor.lastProbeAt), time.Millisecond)
}
