package sim

import (
	"slices"
	"time"

	"earshot/raftstore/cluster"
)

// This file says what I2 demands during a single fault. It follows "Bounds of I2" in docs/internals/protocol.md.

const allBuckets = ^uint64(0)

func (f fault) isOneOf(names ...string) bool { return slices.Contains(names, f.name) }

// isEvent reports whether the fault ends by itself, whatever length it is given.
func (f fault) isEvent() bool {
	return f.isOneOf("restart", "leader hands over", "stop until the claim", "MAC changes", "mode changes", "db moves",
		"held up", "servers are slow", "servers refuse to stop", "a server crashes", "database switchover")
}

// disablesVoter reports whether the victim cannot lead its peer during the fault.
func (f fault) disablesVoter() bool {
	return f.isOneOf("kill", "reboot", "power lost", "wipe", "forget", "stop", "stop within Lease", "stop until the claim",
		"disk stalls", "disk full", "cables out", "port opens late", "drops all input")
}

// awaitRepair returns the buckets whose bound counts from the repair of the fault.
func (sim *simCluster) awaitRepair(f fault, victim *node) uint64 {
	twoNodes := len(sim.all()) == 2
	switch {
	case f.isOneOf("lossy links", "slow links"): // they can spoil any number of elections and renewals in a row
		return allBuckets
	case f.isOneOf("dead uplink", switchReboots):
		return allBuckets
	case f.isOneOf(noTCP) && !twoNodes:
		return ^sim.survivingBuckets() | sim.movingBuckets()
	case f.disablesVoter() && twoNodes && victim == sim.leader():
		return ^sim.survivingBuckets()
	case f.blocksTCP() && sim.voterMayStandAside():
		return roleBuckets
	}
	return 0
}

// blocksTCP reports whether the fault keeps TCP from passing between two nodes, while their beacons pass.
func (f fault) blocksTCP() bool {
	return f.isOneOf(noTCP, "cut off", "sends nothing", "receives nothing", "one pair cut", "halves")
}

// voterMayStandAside reports that the voter of two would start the server of db, and could take the port for closed
// until it has read its firewall again. Its peer cannot claim db. S21 has that limit.
func (sim *simCluster) voterMayStandAside() bool {
	voter := sim.leader()
	isStandby := voter != nil && sim.serves(voter)&dbBucket == 0
	return isStandby && sim.twoSurvive() && sim.hookOpensPort() && !sim.claimable(dbBucket)
}

// survivorTakes returns the buckets that have the bound for one of two nodes that loses its power.
func (sim *simCluster) survivorTakes(f fault) uint64 {
	if sim.twoSurvive() && f.isOneOf("power lost", "reboot") {
		return sim.survivingBuckets()
	}
	return 0
}

// movingBuckets are those whose move has just begun: the new owner does not serve them yet.
// With move_when: idle, that happens in a cluster at rest, too.
func (sim *simCluster) movingBuckets() (mask uint64) {
	leader := sim.leader()
	if leader == nil {
		return 0
	}
	for name, v := range leader.running().store.Newest().Services {
		for b, slot := range v.Map.All() {
			bucket := uint64(1) << (placeOf(name) + int(b))
			arrived := slices.ContainsFunc(sim.all(), func(n *node) bool {
				return n.name == slot.Owner && sim.checker.mapOf(n.i) >= slot.MovedAt && sim.serves(n)&bucket != 0
			})
			if len(slot.FormerOwners) > 0 && !arrived {
				mask |= bucket
			}
		}
	}
	return mask
}

// survivingBuckets are those of the services with quorum_loss: survive, unless fence has been committed since.
func (sim *simCluster) survivingBuckets() uint64 {
	return sim.survivingAtFirst() &^ sim.fencedBuckets()
}

// survivingAtFirst are the buckets of the services that were defined with quorum_loss: survive.
func (sim *simCluster) survivingAtFirst() uint64 {
	switch {
	case sim.quorumLoss != cluster.QuorumLossSurvive:
		return 0
	case sim.fencedDB:
		return ^uint64(roleBuckets)
	}
	return ^uint64(0)
}

// mostCommands is how many commands the operator gives during a single fault. Each adds to the bound.
const mostCommands = 2

// longLength is a random length that outlasts the bound of a fault. Only such a fault can show a late failover.
// Two of three also outlast the grace that follows the failover.
func (sim *simCluster) longLength(f fault) time.Duration {
	bound := f.bound(sim) + mostCommands*sim.timing.AskNewBuckets + sim.roleDelay()
	grace := max(sim.grace, 0)
	if sim.faultRandom.below(3) == 0 {
		grace = sim.faultRandom.upTo(grace)
	}
	return max(bound+grace, sim.longestShort()) + sim.length()
}

// countOutlasting counts a single fault that has been judged against a bound, if it was longer than that.
func (sim *simCluster) countOutlasting(length, bound time.Duration) {
	sim.count(func(c *coverage) {
		if length > bound {
			c.OutlastBound++
		}
		if sim.grace > 0 && length > bound+sim.grace {
			c.OutlastGrace++
		}
	})
}

// needsLongFaults reports whether a third of a run's faults must outlast their bound. Those of -sim.only may have none.
func (s setting) needsLongFaults() bool {
	return s.schedule == mostlySingle && option[string]("only") == ""
}

// lacksLongFaults reports whether less than a third of the run's faults have outlasted their bound.
func (sim *simCluster) lacksLongFaults() (lacks bool) {
	if !sim.needsLongFaults() {
		return false
	}
	sim.count(func(c *coverage) { lacks = 3*c.OutlastBound < sim.faults })
	return lacks
}
