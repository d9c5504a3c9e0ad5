package survivor

import "time"

// probeIfDue probes whether the peer's kernel still has a lease, if a probe is due (S15).
func (t *twoNodes) probeIfDue(now time.Time) {
	every := t.probeInterval(now)
	t.mu.Lock()
	due := every > 0 && now.Sub(t.monitor.lastProbeAt) >= every
	slowly := t.monitor.probesSlowly(now, t.claim.claims())
	if due {
		t.monitor.noteProbe(now)
		// A beacon goes with a claimant's probe. So if the peer's agent runs, its beacon explains its kernel's reply.
		t.monitor.beaconDue = t.monitor.beaconDue || t.claim.claims()
	}
	if every == 0 {
		t.monitor.endProbes()
	}
	t.mu.Unlock()
	if due {
		t.probe(slowly)
	}
}

func (t *twoNodes) probeInterval(now time.Time) time.Duration {
	leads := t.Store.Leadership().Self
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.monitor.probeInterval(now, t.claim.claims(), leads)
}

// untilProbe returns the time until the next probe, or 0 if none is needed.
func (t *twoNodes) untilProbe() time.Duration {
	now := time.Now()
	every := t.probeInterval(now)
	if every == 0 {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return max(every-now.Sub(t.monitor.lastProbeAt), time.Millisecond)
}
