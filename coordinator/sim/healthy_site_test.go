package sim

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// This file checks that Earshot does no harm to a healthy site: all machines and servers work, nobody runs a command,
// and only ports and uplinks fail. A node then loses a connection or a role only if it was away for the grace while
// clients could reach another node. That no service is lost is a condition of each rest: see unsettled.

// portHistory has what the ports have done since the cluster was at rest. It takes no other lock.
type portHistory struct {
	mu      sync.Mutex
	healthy bool
	ports   [mostNodes]switchPort
	looked  time.Time
	changed time.Time // a port has last done so
	// replaceable is for how long the node's port has failed while clients could reach another node.
	replaceable [mostNodes]time.Duration
	// guests are the nodes with a client on their side of the port. besideGuests is for how long the node's port has
	// failed while such a client could reach another node.
	guests       [mostNodes]bool
	besideGuests [mostNodes]time.Duration
	// outvoted: its port has failed while a quorum could declare it dead.
	outvoted [mostNodes]bool
	roleCut  bool // an active node has reset its connections
}

// leavesSiteHealthy reports whether the fault is one of the switch, or a change that fails no client.
func (f fault) leavesSiteHealthy() bool {
	return f.isOneOf(switchReboots, "dead uplink", "wrong VLAN", "no carrier", "port opens late", "cables out",
		"second uplink takes the route", "VPN beside local clients", "rules are reloaded")
}

// rest begins a time in which the site is healthy.
func (s *portHistory) rest() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.healthy, s.roleCut, s.looked = true, false, time.Now()
	s.replaceable, s.outvoted = [mostNodes]time.Duration{}, [mostNodes]bool{}
	s.besideGuests = [mostNodes]time.Duration{}
}

// noteGuest takes in whether a node has a guest.
func (s *portHistory) noteGuest(nodes []*node, n *node, has bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.account(nodes)
	s.guests[n.i] = has
}

// disturb ends it, because a machine or a server fails, or an operator acts.
func (s *portHistory) disturb() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.healthy = false
}

// outvoteAll says that the leader may take any node for the only one with a fault.
func (s *portHistory) outvoteAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.outvoted {
		s.outvoted[i] = true
	}
}

// notePort takes in the new state of a port.
func (s *portHistory) notePort(nodes []*node, i int, port switchPort) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.account(nodes)
	s.ports[i], s.changed = port, time.Now()
}

// account counts the time since the last look. The caller holds the lock.
func (s *portHistory) account(nodes []*node) {
	passed := time.Since(s.looked)
	s.looked = time.Now()
	if passed == 0 {
		return
	}
	for _, n := range nodes {
		if s.ports[n.i] == (switchPort{}) {
			continue
		}
		servesClients := func(o *node) bool { return !o.witness && s.ports[o.i] == switchPort{} }
		if slices.ContainsFunc(nodes, servesClients) {
			s.replaceable[n.i] += passed
		}
		votes := func(o *node) bool { return o != n && s.ports[o.i].mute+s.ports[o.i].deaf == 0 }
		hasGuest := func(o *node) bool { return o != n && s.guests[o.i] }
		if slices.ContainsFunc(nodes, hasGuest) {
			s.besideGuests[n.i] += passed
		}
		// The only voter of two is a quorum by itself.
		s.outvoted[n.i] = s.outvoted[n.i] || len(nodes) == 2 || slices.ContainsFunc(nodes, votes)
	}
}

// harm says why a node must not lose the connections of a service with that grace; empty if it may.
func (sim *simCluster) harm(n *node, grace time.Duration) string {
	nodes, s := sim.all(), &sim.ports
	s.mu.Lock()
	defer s.mu.Unlock()
	s.account(nodes)
	away := s.replaceable[n.i]
	// The cluster takes a moment to have a node back, or to notice that it is cut off itself.
	graceIsOver := away > 0 && away+sameOutage >= grace
	// A role without a grace moves at the death.
	died := grace <= 0 && s.outvoted[n.i]
	if !s.healthy || graceIsOver || died {
		return ""
	}
	return fmt.Sprintf("the site is healthy, and %s was away for %v while clients could reach another node; the grace is %v", n.name, away, grace)
}

// outlastsDrain reports that the node has no lease, a whole drain after the last port has opened. Its beacons renew its
// grace only for so long (rule G3). A drain is seven leases here, and five nodes take longer to commit a claim.
func (sim *simCluster) outlastsDrain(n *node) bool {
	leased := sim.checker.leaseLeft(n.i) > 0
	sim.ports.mu.Lock()
	defer sim.ports.mu.Unlock()
	allOpen := sim.ports.ports == [mostNodes]switchPort{}
	return !leased && allOpen && time.Since(sim.ports.changed)+sim.timing.Lease >= sim.drain
}

// judgeRoleCutOnHealthySite judges an active node that resets its connections. After one move for a cause, a pin may
// bring the role back.
func (sim *simCluster) judgeRoleCutOnHealthySite(n *node) {
	harm, s := sim.harm(n, sim.dbGraceInEffect()), &sim.ports
	s.mu.Lock()
	first := !s.roleCut
	s.roleCut = true
	// A role has one place for all clients, so it may follow those that reach other nodes.
	guestsWaited := s.besideGuests[n.i] > 0 && s.besideGuests[n.i]+s.replaceable[n.i]+sameOutage >= sim.dbGraceInEffect()
	s.mu.Unlock()
	if first && harm != "" && !guestsWaited {
		sim.checker.fail("%s resets the connections of db: %s", n.name, harm)
	}
}

// dbGraceInEffect is that of the service db.
func (sim *simCluster) dbGraceInEffect() time.Duration {
	if sim.manager != "" || sim.roles() {
		return sim.roleGrace()
	}
	return 0
}
