package sim

import (
	"fmt"
	"strings"
	"sync"
)

// An excuse is a reason for which a checker lets something pass. Runs count them, because a wide excuse hides faults.
type excuse int

const (
	noExcuse excuse = iota
	splitBuckets
	splitFlow
	severalAtOnce
	boundFromRepair
	movedAgain
	trialAwaited
	machineOff
	diskLost
	relayFailed
	toldToDrop
	drainLimit
	shutdownCutShort
	withoutGrace
	graceOver
	claimUnknown
	udpMoved
	activeMoved
	outcomeUnknown
	nodeForgotten
	splitWriters
	splitRole
	deadRole
	failedStop
	splitReset
	sessionLimit
	statusLate
	excuseCount
)

var excuseTexts = [excuseCount]string{
	splitBuckets:     "I1: two nodes with survive open a bucket, in or just after a partition",
	splitFlow:        "I1: two nodes with survive answer a flow, in or just after a partition",
	severalAtOnce:    "I2: a fault has no bound: it comes with others, or two nodes have fence",
	boundFromRepair:  "I2: a fault's bound counts from its repair",
	movedAgain:       "I2: a command adds a lease to the bound",
	trialAwaited:     "I2: the cluster comes to rest late, because a node waits for a trial",
	machineOff:       "I3: the connection's machine went off",
	diskLost:         "I3: its disk was lost",
	relayFailed:      "I3: the relay could not reach its node",
	toldToDrop:       "I3: the operator dropped its flows, or forgot its node",
	drainLimit:       "I3: its drain reached the limit",
	shutdownCutShort: "I3: it lost its lease during a shutdown",
	withoutGrace:     "I3: its node lost the lease or the port, and the service has grace: 0s",
	graceOver:        "I3: its node was away for longer than the grace",
	claimUnknown:     "I3: it began in a claim, and a fault kept that from the log for over a lease",
	udpMoved:         "I3: a UDP flow left its node",
	activeMoved:      "I3: the active node changed, which is a cut (I8)",
	outcomeUnknown:   "I5: a value at rest is from a command of unknown outcome",
	nodeForgotten:    "I5: a setting was forgotten with its node",
	splitWriters:     "I8: a stale connection is served, with survive",
	splitRole:        "R4: two servers run, with survive or after a late hook",
	deadRole:         "R4: two servers run, one on a node that was declared dead",
	failedStop:       "R8: two servers run, because one refused to stop in a failover",
	splitReset:       "K4, K5: a second SYN-ACK, in or just after a partition",
	sessionLimit:     "P32: a session loses its bucket at the limit",
	statusLate:       "status: healthy for some seconds of an outage, amid several faults",
}

// coverage is what the checkers have met.
type coverage struct {
	Flows   int // that a node has accepted
	Drained int // of these, connections that were open when their bucket moved
	Excuses [excuseCount]int
}

func (c *coverage) add(more coverage) {
	c.Flows += more.Flows
	c.Drained += more.Drained
	for e, times := range more.Excuses {
		c.Excuses[e] += times
	}
}

func (c coverage) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d flows judged, %d of them in a drain. Excuses:", c.Flows, c.Drained)
	for e := noExcuse + 1; e < excuseCount; e++ {
		fmt.Fprintf(&b, "\n%8d  %s", c.Excuses[e], excuseTexts[e])
	}
	return b.String()
}

// counter has the coverage of one run. It takes no other lock, so any checker may call it.
type counter struct {
	mu sync.Mutex
	coverage
}

func (w *world) count(change func(*coverage)) {
	w.counter.mu.Lock()
	defer w.counter.mu.Unlock()
	change(&w.counter.coverage)
}

func (w *world) excuse(e excuse) { w.count(func(c *coverage) { c.Excuses[e]++ }) }

// excusedIf counts an excuse if it applies, and returns that. Ask it last, when all else says "violation".
func (w *world) excusedIf(applies bool, e excuse) bool {
	if applies {
		w.excuse(e)
	}
	return applies
}
