package handshake

import (
	"maps"
	"slices"
	"time"

	"earshot/nft/spec"
)

// handshakeTimeout is how long a handshake may take. A client repeats a lost SYN after a second, and a server its SYN-ACK.
const handshakeTimeout = 1200 * time.Millisecond

// roundTrip is how long most clients take for a reply.
const roundTrip = 350 * time.Millisecond

// A sample is a flow that the rules have logged.
type sample struct {
	began    time.Time
	refusal  spec.Step
	refused  time.Time
	found    spec.Step // in conntrack
	repeated bool      // the client has repeated its SYN
	due      bool      // for a look into conntrack before its time is over
	reported bool      // its result was passed on
	counted  bool      // its result is in a tally
	final    bool      // no later packet changes the result
}

// A result says how the handshake of a sample has ended.
type result struct {
	spec.Flow
	began time.Time
	step  spec.Step
	// proven: a client was refused, or has tried again. Without that, nobody may have waited for a reply (rule H1).
	proven bool
	// early: the SYN has got a SYN-ACK, and the rest is still open.
	early bool
	// noSocket: the first packet has passed the firewall, and got an ICMP error.
	noSocket bool
}

// answered reports that the client's first packet has got the server's reply.
func (r result) answered() bool {
	return r.step == spec.StepComplete || r.step == spec.StepNoACK || r.step == spec.StepAborted
}

// samples are the flows whose packets the rules may still log.
type samples map[spec.Flow]*sample

// noteSightings records logged packets, and returns the packets that begin a sample.
func (all samples) noteSightings(now time.Time, sightings []spec.Sighting) (fresh []spec.Sighting) {
	maps.DeleteFunc(all, func(_ spec.Flow, s *sample) bool { return now.Sub(s.began) > spec.SampleTime })
	for _, seen := range sightings {
		switch s := all[seen.Flow]; {
		case seen.Test:
		case s == nil && seen.Refusal == "":
			all[seen.Flow] = &sample{began: now, due: true}
			fresh = append(fresh, seen)
		case s == nil:
		case seen.Refusal != "":
			s.refusal, s.refused = seen.Refusal, now
			s.due = true
		case now.Sub(s.began) >= busyStep: // a network may double a frame
			s.repeated, s.due = true, true
		}
	}
	return fresh
}

// due lists the flows to look up: each when it is new, after news, and when its time is over.
func (all samples) due(now time.Time) (flows []spec.Flow) {
	for f, s := range all {
		if !s.final && (s.due || !s.reported && now.Sub(s.began) >= handshakeTimeout) {
			flows = append(flows, f)
		}
	}
	slices.SortFunc(flows, spec.Flow.Compare)
	return flows
}

// judge records what conntrack says, and returns the new results. A result that is not proven may come again as proven.
func (all samples) judge(now time.Time, flows []spec.Flow, steps []spec.Step, halfOpen func(spec.Flow) bool) (ended []result) {
	for i, f := range flows {
		s := all[f]
		// An entry that has gone since the last look was flushed or has expired. Its packet was not dropped.
		if s.found == "" || steps[i] != spec.StepDropped {
			s.found = steps[i]
		}
		r := result{Flow: f, began: s.began, step: s.found, proven: s.repeated}
		late := now.Sub(s.began) >= handshakeTimeout
		s.due = false
		switch {
		// A server with TCP_DEFER_ACCEPT repeats its SYN-ACK, too. But it accepts the ACK for the repeated SYN-ACK.
		case s.refusal == spec.StepNoACK && now.Sub(s.refused) < roundTrip:
			s.due = true
			continue
		case r.step == spec.StepComplete && s.refusal == spec.StepNoACK && halfOpen(f):
			r.step, r.proven = s.refusal, true
		case r.step == spec.StepComplete, r.step == spec.StepAborted:
			r.proven = false
			s.final = late
		case r.step == spec.StepWrongSource:
			r.proven = true
		case s.refusal != "":
			r.noSocket = r.step == spec.StepNoReply
			r.step, r.proven = s.refusal, true
		}
		s.final = s.final || r.proven
		s.reported = s.final || late
		r.early = !s.reported
		if s.reported || r.answered() {
			ended = append(ended, r)
		}
	}
	return ended
}

// settle returns each TCP handshake once: when it is complete, or its client has tried again. A scanner and a forged address
// do neither.
func (all samples) settle(ended []result) (settled []result) {
	for _, r := range ended {
		s := all[r.Flow]
		if r.Protocol == spec.TCP && !s.counted && (r.step == spec.StepComplete || s.repeated) {
			s.counted = true
			settled = append(settled, r)
		}
	}
	return settled
}

// replays keeps the SYNs that were kept for a failover out of the samples. Their clients reset a handshake that the
// dead node has completed already, which says nothing about this node (H1).
type replays struct {
	count  uint64
	recent bool // the count rose in the last step, perhaps before the kernel had the packets
}

// leaveOut drops the fresh samples of a step in which the count has risen, and of the next step.
func (r *replays) leaveOut(all samples, fresh []spec.Sighting, count uint64) {
	if rose := count != r.count; rose || r.recent {
		for _, seen := range fresh {
			delete(all, seen.Flow)
		}
		r.count, r.recent = count, rose
	}
}
