package handshake

import (
	"math"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
)

// An outcome is a sample as it counts for a port.
type outcome struct {
	client netip.AddrPort
	began  time.Time
	step   spec.Step
	kind   kind
}

type kind int

const (
	completed kind = iota
	failed
	// silent: a stranger has neither answered the SYN-ACK nor tried again. A forged address behaves like that.
	silent
)

const (
	// window is how long an outcome counts, and maxOutcomes how many a port keeps.
	window      = 15 * time.Second
	maxOutcomes = 64

	// A test handshake is made after suspectFailures in a row. sureFailures from sureClients hosts need no test.
	suspectFailures, sureFailures, sureClients = 3, 8, 3
	// chance is the highest probability with which a peer's own rate of failures may explain this node's run of
	// failures.
	chance = 1e-7
)

// outcomes are a port's newest, in the order of their results.
type outcomes []outcome

// add replaces the former result of the same sample.
func (all outcomes) add(o outcome) outcomes {
	all = slices.DeleteFunc(all, func(was outcome) bool { return was.client == o.client && was.began.Equal(o.began) })
	return append(all[max(len(all)+1-maxOutcomes, 0):], o)
}

// A failureRun has the failures since a client was last served, apart from the failures of unwanted hosts.
type failureRun struct {
	failures    int
	proven      int // the failures that are not silent
	byHost      map[netip.Addr]int
	first, last time.Time // when the first and the last failure began
	// step is where the newest proven failure has ended, or else the newest failure. A served client goes first, because
	// banned hosts fail in their own way.
	step spec.Step
}

// failureRun counts the silent handshakes of a host only once, because a few hosts can leave any number. If the port
// has never served a client, it counts up to three.
func (p *port) failureRun(now time.Time) (r failureRun) {
	silentPerHost := 1
	if p.lastServed.IsZero() {
		silentPerHost = 3
	}
	ofServedClient := false
	for _, o := range slices.Backward(p.outcomes) {
		host := o.client.Addr()
		old := o.began.Before(p.lastServed) || now.Sub(o.began) > window
		repeatedSilence := o.kind == silent && r.byHost[host] >= silentPerHost
		if o.kind == completed || old || p.unwanted(host) || repeatedSilence {
			continue
		}
		if r.failures == 0 {
			r.byHost, r.first, r.step = map[netip.Addr]int{}, o.began, o.step
		}
		if o.began.Before(r.first) {
			r.first = o.began
		}
		r.failures++
		r.last = protocol.Latest(r.last, o.began)
		r.byHost[host]++
		if o.kind != failed {
			continue
		}
		r.proven++
		if ofServedClient {
			continue
		}
		ofServedClient = p.hasServed(host)
		if ofServedClient || r.proven == 1 {
			r.step = o.step
		}
	}
	return r
}

// sure reports that the run is no chance, and not the matter of one host.
func (r failureRun) sure() bool { return r.failures >= sureFailures && len(r.byHost) >= sureClients }

// doubtful reports that the run is mostly silence, which a SYN flood has, too.
func (r failureRun) doubtful() bool { return r.proven < sureFailures }

// tally counts the outcomes since a time.
func (all outcomes) tally(since time.Time) (good, bad int) {
	for _, o := range all {
		switch {
		case o.began.Before(since):
		case o.kind == completed:
			good++
		default:
			bad++
		}
	}
	return good, bad
}

// crowded reports that the sample is at its limit. A flood may then hide the clients.
func (all outcomes) crowded(now time.Time) bool {
	good, bad := all.tally(now.Add(-handshakeTimeout - time.Second))
	return good+bad >= spec.SampleRate*3/4
}

// beatenBy reports that a peer did too well in the time of the run for chance to explain it (H3). A flood or a lossy
// network makes all nodes look alike. A flood that is aimed at one node fills only that node's sample.
func (r failureRun) beatenBy(peer Report, crowded bool) bool {
	odds := float64(peer.Failed+1) / float64(peer.Completed+1)
	floodedAlone := r.doubtful() && crowded && !peer.Crowded
	return r.sure() && peer.Completed >= sureFailures-1 && math.Pow(odds, float64(r.failures)) < chance && !floodedAlone
}
