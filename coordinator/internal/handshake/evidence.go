package handshake

import (
	"math"
	"net/netip"
	"slices"
	"time"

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
	// silent: a stranger has not answered the SYN-ACK, nor tried again. So does a spoofed address.
	silent
)

const (
	// window is how long an outcome counts, and maxOutcomes how many a port keeps.
	window      = 15 * time.Second
	maxOutcomes = 64

	// suspectLead is the lead from which a test handshake is made. From sureLead on, with so many clients, the sample
	// alone is proof. If one handshake in ten fails, chance gives such a lead once in 40 million.
	suspectLead, sureLead, sureClients = 3, 8, 3
	// chance is how seldom a peer's own rate of failures may give this node's lead.
	chance = 1e-7
)

// outcomes are the newest of a port, in the order of their results.
type outcomes []outcome

// add replaces the former result of the same sample.
func (all outcomes) add(o outcome) outcomes {
	all = slices.DeleteFunc(all, func(was outcome) bool { return was.client == o.client && was.began.Equal(o.began) })
	return append(all[max(len(all)+1-maxOutcomes, 0):], o)
}

// A run is the newest part of the outcomes in which failures lead by the most.
type run struct {
	lead      int       // failures minus completions
	since     time.Time // the first failure began
	step      spec.Step // of the newest failure
	failing   int       // clients
	served    int       // clients with a completion
	proven    int       // the part of the lead that is not silent
	completes bool      // any
}

// run counts back from the newest outcome (rule H2). A few hosts can leave any number of handshakes silent, so those
// count only after the last completion, and once for each host: three times, if the port has no completion at all.
func (all outcomes) run(now time.Time) (best run) {
	if len(all) == 0 {
		return best
	}
	var r run
	failing, served, perHost := map[netip.Addr]int{}, map[netip.Addr]bool{}, 1
	if good, _ := all.tally(time.Time{}); good == 0 {
		perHost = 3
	}
	for _, o := range slices.Backward(all) {
		host := o.client.Addr()
		switch {
		case now.Sub(o.began) > window, o.kind == silent && (r.completes || failing[host] >= perHost):
			continue
		case o.kind == completed:
			r.lead, r.proven, r.completes, served[host] = r.lead-1, r.proven-1, true, true
		default:
			r.lead, failing[host] = r.lead+1, failing[host]+1
			if o.kind == failed {
				r.proven++
			}
			if r.step == "" || o.kind == failed && r.proven == 1 {
				r.step = o.step
			}
		}
		if o.kind != completed && (r.since.IsZero() || o.began.Before(r.since)) {
			r.since = o.began
		}
		if r.failing, r.served = len(failing), len(served); r.lead > best.lead {
			best = r
		}
		if r.lead <= -suspectLead { // the fault is over, however long it was
			break
		}
	}
	return best
}

// sure reports that most clients fail, whatever a test handshake says.
func (r run) sure() bool {
	return r.lead >= sureLead && r.failing >= sureClients && r.failing > r.served
}

// doubtful reports that the run is mostly silence, which a SYN flood has, too.
func (r run) doubtful() bool { return r.proven < sureLead }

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

// calm reports that a fault is over: most of the newest handshakes complete, or nobody tries any more.
func (all outcomes) calm(now time.Time) bool {
	good, bad := all[max(len(all)-2*suspectLead, 0):].tally(now.Add(-window))
	return good > bad || bad == 0
}

// crowded reports that the sample is at its limit. A flood may then hide the clients.
func (all outcomes) crowded(now time.Time) bool {
	good, bad := all.tally(now.Add(-patience - time.Second))
	return good+bad >= spec.SampleRate*3/4
}

// beatenBy reports that a peer did so much better in the time of the run that it is no chance (rule H3). A flood
// or a lossy network makes all nodes look alike. A flood that is aimed at one node fills that node's sample alone.
func (r run) beatenBy(peer Report, crowded bool) bool {
	odds := float64(peer.Failed+1) / float64(peer.Completed+1)
	return r.sure() && math.Pow(odds, float64(r.lead)) < chance && (!r.doubtful() || !crowded || peer.Crowded)
}
