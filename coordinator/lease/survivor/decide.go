package survivor

// This file has the decisions of a step. They read no clock, and call no other part: the monitors turn times into their
// facts, and claim.go and two_nodes.go act on the results. Where several cases hold, the first counts.

// A candidate is a node that might announce a claim. It has no lease, does not lead, and is armed: it heard its peers'
// beacons when it last had a lease.
type candidate struct {
	canServe bool // it is ready for a service that a claim covers
	// agentSilent: the peer's agent has given no sign of life for longer than its lease can last.
	agentSilent bool
	// kernelSilent: the peer's kernel replies to no probe of the virtual IP. Under a restart lease it would.
	kernelSilent bool
	// holdsRoles: an earlier claim has made this node the active one, and the log does not have that yet.
	holdsRoles bool
	peerWaits  bool // the peer has heard of the earlier claim, and serves nobody
	outranked  bool // the peer has had more contact with clients than this node
	badLink    bool // this node's link loses many frames, and the peer could serve
}

// mayClaim reports whether the node announces a claim. It takes over from a peer whose agent and kernel are silent (S8,
// S15), or resumes an earlier claim for which the peer waits (O12). It does neither if the peer has reached more
// clients (S18), or has the better link (S22).
func (c candidate) mayClaim() bool {
	takesOver := c.canServe && c.agentSilent && c.kernelSilent
	resumes := c.holdsRoles && c.peerWaits
	return (takesOver || resumes) && !c.outranked && !c.badLink
}

// A claimant is a node that has announced a claim, and has its rules in the kernel.
type claimant struct {
	begun      bool // the claim has had a lease
	leased     bool // the lease still runs
	mayBegin   bool // what allowed the claim still holds
	tooEarly   bool // some node may not have heard the announcement yet
	mustYield  bool // the peer serves, or is to serve
	committed  bool // the leader has put the claim into the log, and has granted a lease for it
	renewalDue bool
}

type claimAction int

const (
	keepClaim    claimAction = iota
	renewClaim               // also gives the claim its first lease
	expireClaim              // the agent has stalled, and the peer may have returned meanwhile
	yieldClaim               // withdraw it, and give up its roles
	abandonClaim             // withdraw it before it has had a lease
	replaceClaim             // go on under the leader's lease
)

// next decides the step of a claim. An expired claim is never renewed (S10). A claim yields to a node that serves
// (S13), and ends when the leader has committed it (S12).
func (c claimant) next() claimAction {
	switch {
	case c.begun && !c.leased:
		return expireClaim
	case c.mustYield:
		return yieldClaim
	case !c.begun && !c.mayBegin:
		return abandonClaim
	case !c.begun && c.tooEarly:
		return keepClaim
	case c.committed:
		return replaceClaim
	case !c.begun, c.renewalDue:
		return renewClaim
	}
	return keepClaim
}

// A member is one of two nodes, and has no claim. It may lead or follow.
type member struct {
	leased bool // this process has put a lease into the kernel, which still runs
	serves bool // by that lease, or by a lease of the previous process

	standsAside  bool // it fails its clients or has a bad link, and the peer could serve them
	givesWay     bool // it was cut off, and the peer has served its clients meanwhile
	secondLeader bool // both nodes lead and serve, and this node is the second by name
	cutOff       bool // it can send no beacon, and hears nothing

	mayStartServing bool // the peer cannot claim before a new lease ends
	// judgesBeacons: if beacons are missing, the cause is the clients' network, and not the death of the peer.
	judgesBeacons bool
}

type memberAction int

const (
	carryOn memberAction = iota
	standAside
	giveWay
	endSplitBrain
	stopCutOff
	callPeer // by TCP, to learn that it does not claim
	setArmed // save whether beacons come through
)

// next decides the step of a node without a claim. It stops serving if its peer would serve the clients better (S18,
// S21), if both lead (S9), or if it can reach neither the peer nor the clients (S16). Without a lease it asks its peer
// whether it may start (S9), and with a lease it saves whether it is armed (S7).
func (m member) next() memberAction {
	switch {
	case m.serves && m.standsAside:
		return standAside
	case m.serves && m.givesWay:
		return giveWay
	case m.serves && m.secondLeader: // after `earshot recover`, the old cluster may still have a node
		return endSplitBrain
	case m.serves && m.cutOff:
		return stopCutOff
	case !m.leased && !m.mayStartServing && !m.standsAside:
		return callPeer
	case m.leased && m.judgesBeacons:
		return setArmed
	}
	return carryOn
}
