package survivor

// The decisions of a step. They read no clock, and call no other part: peerMonitor turns times into their facts, and
// step.go and claim.go act on them. Where several cases hold, the first one counts.

// A candidate is a node that has no lease, does not lead, and heard its peer's beacons when it last had a lease.
type candidate struct {
	canServe bool // it is ready for a service that a claim includes
	// agentSilent: the peer's agent has given no sign of life for longer than its lease can last.
	agentSilent bool
	// kernelSilent: the peer's kernel does not answer ARP for the virtual IP. It would under a restart lease.
	kernelSilent bool
	// holdsRoles: an earlier claim has made this node the active one, and the log does not have that yet.
	holdsRoles bool
	peerWaits  bool // the peer has heard of that claim, and serves nobody
	outranked  bool // the peer reaches clients, and this node does not
}

// mayClaim is rules S8, S15, S18 and O12.
func (c candidate) mayClaim() bool {
	takesOver := c.canServe && c.agentSilent && c.kernelSilent
	resumes := c.holdsRoles && c.peerWaits
	return (takesOver || resumes) && !c.outranked
}

// A claimant is a node that has announced a claim, and has its rules in the kernel.
type claimant struct {
	begun      bool // the claim has had a lease
	leased     bool // and that still runs
	mayBegin   bool // what allowed the claim still holds
	tooEarly   bool // not all nodes need have heard the announcement
	mustYield  bool // the peer serves, or is to serve
	committed  bool // the leader has put the claim into the log, and has granted a lease for it
	renewalDue bool
}

type claimAction int

const (
	keepClaim    claimAction = iota
	renewClaim               // or begin it
	expireClaim              // the agent has stalled, and the peer may have returned meanwhile
	yieldClaim               // with its roles
	abandonClaim             // before it has begun
	replaceClaim             // go on under the leader's lease
)

// next is rules S10 to S13.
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

// A member is a node without a claim. It may lead or follow.
type member struct {
	leased bool // this process has put a lease into the kernel, which still runs
	serves bool // by that lease, or by one of the process before

	standsAside  bool // it fails its clients, and the peer could serve them
	givesWay     bool // it was cut off, and the peer has served its clients meanwhile
	secondLeader bool // both nodes lead and serve, and this one is the second by name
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

// next is rules S7, S9, S16, S18 and S21.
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
