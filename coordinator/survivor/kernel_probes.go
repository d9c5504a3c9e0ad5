package survivor

import "time"

// A silent agent may only restart, while its kernel serves on. So a node probes the virtual IP by ARP or neighbour
// discovery before it claims. Only a kernel with a lease replies (rule S15).

// kernelProbes is that part of the peerMonitor.
type kernelProbes struct {
	lastProbeAt time.Time
	// unansweredSince is when the first probe after the last reply was sent.
	unansweredSince time.Time
	// finalProbeAt is when the first probe was sent that followed maxBeaconGap without a reply. It is zero until then.
	finalProbeAt time.Time
	// kernelRepliedAt is when the first reply came that no decision has used yet.
	kernelRepliedAt time.Time
}

// ask notes a question to the other kernel (rule S15).
func (e *peerMonitor) ask(now time.Time) {
	e.lastProbeAt = now
	if e.unansweredSince.IsZero() {
		e.unansweredSince = now
	}
	if e.finalProbeAt.IsZero() && now.Sub(e.unansweredSince) > e.maxBeaconGap()+e.maxBeaconGap()/50 {
		e.finalProbeAt = now
	}
}

// hearKernel takes in an answer of the other kernel.
func (e *peerMonitor) hearKernel(now time.Time) {
	e.unansweredSince, e.finalProbeAt = time.Time{}, time.Time{}
	if e.kernelRepliedAt.IsZero() {
		e.kernelRepliedAt = now
	}
}

// endProbes ends the questions. The next ones count anew.
func (e *peerMonitor) endProbes() {
	e.kernelProbes = kernelProbes{lastProbeAt: e.lastProbeAt}
}

// asksEvery is the time between two questions to the other kernel; 0: none is needed.
func (e *peerMonitor) asksEvery(now time.Time, claims, leads bool) time.Duration {
	switch {
	case leads && !claims:
		return 0
	case !claims && e.silence(now) < e.maxBeaconGap():
		return 0
	case e.lasting(now, claims):
		return max(e.interval, lastingQuestions)
	}
	return e.interval / 2
}

// lastingQuestions is the least time between two questions in a state that can last. Switches with
// ARP inspection shut a port down at some 15 ARP packets a second.
const lastingQuestions = 150 * time.Millisecond

// lasting reports that no claim waits for the questions: the node claims already, has asked often
// enough, or the other kernel goes on answering without its agent.
func (e *peerMonitor) lasting(now time.Time, claims bool) bool {
	servesWithoutAgent := e.unansweredSince.IsZero() && e.silence(now) >= 2*e.claimTimeout()
	return claims || !e.finalProbeAt.IsZero() || servesWithoutAgent
}

// kernelSilent reports whether the other kernel has left enough questions without an answer.
func (e *peerMonitor) kernelSilent(now time.Time) bool {
	return !e.finalProbeAt.IsZero() && now.Sub(e.finalProbeAt) >= e.interval
}
