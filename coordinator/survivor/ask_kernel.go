package survivor

import "time"

// askKernel asks the other kernel whether it answers, if that is due (rule S15).
func (t *twoNodes) askKernel(now time.Time) {
	every := t.asksEvery(now)
	t.mu.Lock()
	due, lasting := every > 0 && now.Sub(t.monitor.lastProbeAt) >= every, t.monitor.lasting(now, t.claim.claims())
	if due {
		t.monitor.ask(now)
		// A beacon goes with a claimant's question, so that an agent tells its reach when its kernel answers.
		t.monitor.beaconDue = t.monitor.beaconDue || t.claim.claims()
	}
	if every == 0 {
		t.monitor.endProbes()
	}
	t.mu.Unlock()
	if due {
		t.probe(lasting)
	}
}

func (t *twoNodes) asksEvery(now time.Time) time.Duration {
	leads := t.Store.Leadership().Self
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.monitor.asksEvery(now, t.claim.claims(), leads)
}

// untilQuestion is when the next question is due; 0 for never.
func (t *twoNodes) untilQuestion() time.Duration {
	now := time.Now()
	every := t.asksEvery(now)
	if every == 0 {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return max(every-now.Sub(t.monitor.lastProbeAt), time.Millisecond)
}
