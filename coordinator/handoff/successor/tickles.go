package successor

import (
	"time"

	"earshot/hashmode"
	"earshot/nft/spec"
)

const (
	// A tickle may be lost, and a client limits its replies in each second. So it is sent several times (K5).
	tickleTimes = 4
	tickleEvery = time.Second
	// mostProbes is how many clients a node on guard probes within tickleEvery.
	mostProbes = 8
)

// A repeat is a tickle that is to be sent again.
type repeat struct {
	flow flow
	opening
	due     time.Time
	sent    int
	drained bool
}

// inGrace reports whether the connection's node may still be in its grace (G1).
func (l *ledger) inGrace(f flow, o opening) bool {
	return l.view.services[l.layouts.all[f.layout].service].Spared.Has(hashmode.Bucket(o.bucket))
}

func (l *ledger) tickleOf(f flow, o opening, drained bool) spec.Tickle {
	return spec.Tickle{Flow: f.to(l.layouts.all[f.layout].address), Seq: o.seq, Drained: drained}
}

// firstTickles returns the first tickles for connections that no node serves, no more than most, and schedules their
// repetition (K5). Call it after release: the reply to a released SYN resets an older connection, too. A node on guard
// resets nothing, because it may be the one that is cut off (S17).
func (l *ledger) firstTickles(now time.Time, most int) (all []spec.Tickle) {
	if !l.mayTickle || l.view.guarded {
		return nil
	}
	for f, o := range l.connections.all() {
		fate := l.fateOf(f, o)
		if fate == undecided || l.inGrace(f, o) {
			continue
		}
		l.connections.remove(f)
		if !fate.lost() {
			continue
		}
		l.repeats = append(l.repeats, repeat{f, o, now.Add(tickleEvery), 1, fate == drained})
		all = append(all, l.tickleOf(f, o, fate == drained))
		if len(all) == most {
			return all
		}
	}
	l.mayTickle = false
	return all
}

// repeatedTickles returns the tickles that are due once more, no more than most, as far as their buckets are still this
// node's alone.
func (l *ledger) repeatedTickles(now time.Time, most int) (all []spec.Tickle) {
	for !l.view.guarded && len(all) < most && len(l.repeats) > 0 && !now.Before(l.repeats[0].due) {
		r := l.repeats[0]
		l.repeats = l.repeats[1:]
		if !l.fateOf(r.flow, r.opening).lost() || l.inGrace(r.flow, r.opening) {
			continue
		}
		all = append(all, l.tickleOf(r.flow, r.opening, r.drained))
		r.sent++
		r.due = now.Add(tickleEvery)
		if r.sent < tickleTimes {
			l.repeats = append(l.repeats, r)
		}
	}
	if len(l.repeats) == 0 {
		l.repeats = nil // it may have been large
	}
	return all
}

// probes returns probes for a few of a dead node's connections while the node is on guard, or a grace waits for a
// client. If all clients only read, their replies are the only sign that it reaches any (S17, G3).
func (l *ledger) probes(now time.Time, doubts bool) (all []spec.Tickle) {
	needsSign := l.view.guarded || doubts
	if !needsSign || now.Sub(l.probed) < tickleEvery {
		return nil
	}
	for f, o := range l.connections.all() {
		if l.fateOf(f, o) != orphaned {
			continue
		}
		probe := l.tickleOf(f, o, false)
		probe.Probe = true
		l.probed = now
		all = append(all, probe)
		if len(all) == mostProbes {
			break
		}
	}
	return all
}
