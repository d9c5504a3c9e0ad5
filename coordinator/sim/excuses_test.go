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
	lateAfterYield
	missedChange
	cloneConnected
	severalAtOnce
	restartLost
	historyLost
	boundFromRepair
	movedAgain
	machineOff
	diskLost
	toldToDrop
	drainLimit
	shutdownWithoutMove
	lastNodeOff
	withoutGrace
	graceOver
	slowNode
	claimUnknown
	claimForgotten
	claimFenced
	promiseFenced
	udpServerFailed
	udpClientsFailed
	udpUnprovenDetour
	udpIdleAtShutdown
	udpNodeDied
	udpClaimEnded
	activeMoved
	activeFailed
	activeLapsed
	outcomeUnknown
	nodeForgotten
	splitWriters
	splitRole
	deadRole
	failedStop
	promotionUnseen
	writesByOldState
	failoverMissed
	connectionsAfterOldState
	primaryUnproven
	splitReset
	statusLate
	fenceUnwarned
	excuseCount
)

// excuses has what a run prints for each, and the words that allow it. After a code such as "G6: ", they
// stand in the comment of that rule. Otherwise they stand in any package comment, or in the manual.
var excuses = [excuseCount]struct{ text, manual string }{
	splitBuckets: {
		"I1: a claimant and another node open a bucket, in or just after a partition between them",
		"S13: after a partition, both nodes serve until the first beacon arrives",
	},
	splitFlow: {
		"I1: two such nodes answer a flow",
		"N9: Each takes over, both answer each SYN",
	},
	lateAfterYield: {
		"I1: a SYN that a claimant has accepted reaches the owner only after the yield",
		"both nodes answer a SYN that the switch delays until after the yield",
	},
	missedChange: {
		"I1, I8: a claimant has missed a join, its removal or fence, and has not found the other node yet",
		"S13: It yields as soon as it hears the others serve. Until then both sides serve",
	},
	cloneConnected: {
		"I1, I8: a clone of one of two nodes has served alone, and has just been connected",
		"Until they can, I1 and I8 hold only within each history",
	},
	severalAtOnce: {
		"I2: a fault's bound counts from the last repair, because it comes with others",
		"several faults at once | 4 L + 3.8 s, from the last repair",
	},
	restartLost: {
		"I2: that bound has up to restart_lease on top, because a node lost its disk in a restart",
		"P33: a crash of the machine during a restart goes unnoticed until `restart_lease` ends",
	},
	historyLost: {
		"I2: no bound, because two nodes boot from older disks, or the majority is lost for good",
		"If several nodes boot from older disks, or the cluster needs `earshot recover`, it only has to become `healthy`",
	},
	boundFromRepair: {
		"I2: a fault's bound counts from its repair, for all services or for those with fence",
		"Some faults have no limit while they last",
	},
	movedAgain: {
		"I2: a command moves a bucket again, which adds a lease to its bound",
		"L for each command that moves the bucket again",
	},
	machineOff: {
		"I3: the connection's machine went off",
		"its machine or server fails",
	},
	diskLost: {
		"I3: its disk was lost",
		"A node with an empty disk is a new server",
	},
	toldToDrop: {
		"I3: the operator dropped its flows, or forgot its node",
		"`earshot out NODE --now` ends a grace",
	},
	drainLimit: {
		"I3: its drain reached the limit",
		"a drain's limit is over",
	},
	shutdownWithoutMove: {
		"I3: it began at the end of a shutdown, whose buckets could not move",
		"connections that begin after the last of them are lost",
	},
	lastNodeOff: {
		"I3: its node shut down as the last one that could serve",
		"The last node that can serve does not wait for requests",
	},
	withoutGrace: {
		"I3: its node lost the lease or the port, and the service has grace: 0s",
		"G1: With `grace: 0s`, a death is final",
	},
	graceOver: {
		"I3: its node was away for longer than the grace",
		"the node is away for longer than the grace",
	},
	slowNode: {
		"I3: its node was too slow for a map, and stayed failed for the drain time",
		"P5: it stays failed, with a warning, until it is faster",
	},
	claimUnknown: {
		"I3: it began in a claim, and a fault kept that from the log for over a lease",
		"its connections in the voter's buckets break if that commit takes more than L",
	},
	claimForgotten: {
		"I3: it began in a claim, and its agent has started twice before the log had that",
		"G6: its agent restarts twice before a leader is back",
	},
	claimFenced: {
		"I3: it began in a claim that a change to fence has ended",
		"A claimant that yields may lose connections",
	},
	promiseFenced: {
		"I3: its service got fence while its node served without a leader",
		"Services with `quorum_loss: fence` are closed meanwhile",
	},
	udpServerFailed: {
		"I3: a UDP flow left a failed server",
		"a former owner gives up each UDP flow to a port without a socket",
	},
	udpClientsFailed: {
		"I3: a UDP flow left a node whose route or firewall failed its clients",
		"P31: it gives up all UDP flows while its check, firewall, route or handshakes fail",
	},
	udpUnprovenDetour: {
		"I3: a UDP flow left a node whose second uplink no client had proven",
		"N5: UDP and idle connections cannot show that replies arrive, so their node yields for a new detour",
	},
	udpIdleAtShutdown: {
		"I3: an idle UDP flow left a node that shut down",
		"UDP flows count until the service has had no packet on this node for 5 s",
	},
	udpNodeDied: {
		"I3: a UDP flow left a node that was declared dead",
		"Any other flow also moves when its node is declared dead",
	},
	udpClaimEnded: {
		"I3: a UDP flow left a claimant that yielded",
		"A claimant that yields has the leader fence it in all buckets",
	},
	activeMoved: {
		"I3: the log has moved the role, which is a cut (I8)",
		"O2: the old node resets all connections",
	},
	activeFailed: {
		"I3: the active node keeps the role, but has had a fault of its own",
		"A node also resets before it opens if another node may have served meanwhile",
	},
	activeLapsed: {
		"I3: amid several faults, the active node of two has lost its lease, and then its peer, without a grace",
		"O11: The active node cannot tell whether its peer had taken the role, and resets its connections",
	},
	outcomeUnknown: {
		"I5: a value at rest is from a command of unknown outcome",
		"An acknowledged command survives",
	},
	nodeForgotten: {
		"I5: a setting was forgotten with its node",
		"forgotten node's pins and its `out` go with it",
	},
	splitWriters: {
		"I8: two nodes are active for a service with survive, in or just after a partition",
		"O5: that makes two writers",
	},
	splitRole: {
		"R4: two servers of such a service run then",
		"After a partition, the two nodes' hooks run side by side",
	},
	deadRole: {
		"R4: two servers run, one on a node that was declared dead, has died in a claim, or whose peer claims",
		"Nor does a failover",
	},
	failedStop: {
		"R8: two servers run, because one refused to stop in a failover",
		"not wait if the node has a fault, or if the operator forces it",
	},
	promotionUnseen: {
		"O8: a promoted replica lacks the writes of its first moments, or of a time with several faults",
		"a bar needs a lease, two checks and a commit",
	},
	writesByOldState: {
		"O8: a primary lacks the writes of a claimant that had missed a change",
		"S13: That node lacks the writes that the claimant has taken",
	},
	failoverMissed: {
		"O8: a claimant that has missed a change lacks the writes of a failover",
		"S13: The claimant lacks the writes of a failover that it has missed",
	},
	connectionsAfterOldState: {
		"I8: the active node goes on with its connections after a claim that had missed a change, or that fence has ended",
		"S13: The active node's old connections may go on",
	},
	primaryUnproven: {
		"O8, I2: a primary needs move --force amid several faults, after several promotions, its own absence or a forget",
		"If it is promoted before that",
	},
	splitReset: {
		"K4, K5: a second SYN-ACK of a service with survive, in or just after a partition",
		"cannot tell a dead peer from one that is cut off",
	},
	statusLate: {
		"status: healthy for some seconds of an outage, amid several faults",
		"The status shows each fault only when its test has found it",
	},
	fenceUnwarned: {
		"status: no fence_missed for a node that was declared dead after the change, and that the leader's agent has not heard",
		"S13: the status lacks the warning fence_missed",
	},
}

// coverage is what the checkers have met.
type coverage struct {
	Bursts  int // of 3 to 14 faults: see severalFaults
	Flows   int // that a node has accepted
	Drained int // of these, connections that were open when their bucket moved
	// OutlastBound counts the faults that were judged against a bound, and lasted longer. OutlastGrace counts those
	// of them that lasted for the grace on top.
	OutlastBound, OutlastGrace int
	// ChangesOfTwo and ChangesOfMore are those amid faults, by the number of nodes.
	ChangesOfTwo, ChangesOfMore changeCounts
	Excuses                     [excuseCount]int
}

func (c *coverage) add(more coverage) {
	c.Bursts += more.Bursts
	c.Flows += more.Flows
	c.Drained += more.Drained
	c.OutlastBound += more.OutlastBound
	c.OutlastGrace += more.OutlastGrace
	c.ChangesOfTwo.add(more.ChangesOfTwo)
	c.ChangesOfMore.add(more.ChangesOfMore)
	for e, times := range more.Excuses {
		c.Excuses[e] += times
	}
}

func (c coverage) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d faults outlasted their bound, %d also the grace. ", c.OutlastBound, c.OutlastGrace)
	fmt.Fprintf(&b, "%d flows judged, %d of them in a drain.", c.Flows, c.Drained)
	fmt.Fprintf(&b, "\nAmid faults, on two nodes: %v\nOn more nodes: %v\nExcuses:", c.ChangesOfTwo, c.ChangesOfMore)
	for e := noExcuse + 1; e < excuseCount; e++ {
		fmt.Fprintf(&b, "\n%8d  %s", c.Excuses[e], excuses[e].text)
	}
	return b.String()
}

// coverageCounter has the coverage of one run. It takes no other lock, so any checker may call it.
type coverageCounter struct {
	mu sync.Mutex
	coverage
}

func (sim *simCluster) count(change func(*coverage)) {
	sim.counter.mu.Lock()
	defer sim.counter.mu.Unlock()
	change(&sim.counter.coverage)
}

func (sim *simCluster) excuse(e excuse) { sim.count(func(c *coverage) { c.Excuses[e]++ }) }

// excusedIf counts an excuse if it applies, and returns that. Ask it last, when all else says "violation".
func (sim *simCluster) excusedIf(applies bool, e excuse) bool {
	if applies {
		sim.excuse(e)
	}
	return applies
}
