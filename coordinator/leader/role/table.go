package role

// An Answer is what a node's health check says.
type Answer int

// Where Earshot decides the role, a node that can serve is Primary, and any other is Unknown.
const (
	Unknown Answer = iota // down, recovering or overloaded, or the check cannot tell
	Replica
	Primary
)

// An Incumbent is the state of the node that last had the role, and so has the newest data.
type Incumbent int

// The states of the incumbent, as the judged node sees them.
const (
	Self    Incumbent = iota // the judged node is the incumbent
	Serving                  // it serves, and is to go on
	InGrace                  // silent for less than the grace (O9)
	Gone                     // dead, failing, leaving, or there is none
	Demoted                  // its database is a replica
)

// Facts are all that the table knows of one node.
type Facts struct {
	ByDatabase bool
	Incumbent  Incumbent
	Answer     Answer
	// StartFailed: the node's server did not come up when the node last had the role.
	StartFailed bool

	// The rest counts only where the database decides.

	Barred bool
	// Lasting: the incumbent has passed two checks since the node began to give this answer.
	Lasting bool
	// CanTell: the node's check is known to recognize a replica, or the node was a primary when it fell silent.
	CanTell bool
	// Trusted: the node has been a replica without a bar, and neither a primary nor away since.
	Trusted bool
	// Promoted: the node has been a replica of the incumbent, and no other node is a primary.
	Promoted bool
	// Stranger: the node has never been a replica, although the check can show that. It may be a former primary that
	// has joined anew.
	Stranger bool
}

// A Standing is what follows for the node.
type Standing int

// The standings. The last three may lack writes, and are barred (O8).
const (
	Active        Standing = iota // it keeps the role
	Candidate                     // it may take the role
	Standby                       // it may take the role later
	Rejoining                     // a replica that may not have caught up
	Unverified                    // it may be a primary that lacks writes
	SecondPrimary                 // it is a primary that may lack writes
)

// MayServe reports whether the node may have the clients.
func (s Standing) MayServe() bool { return s == Active || s == Candidate }

// Barred reports whether the log must keep the node from the role, also after the incumbent's death.
func (s Standing) Barred() bool { return s >= Rejoining }

// Decide returns the standing of a node.
func Decide(f Facts) Standing {
	switch {
	case !f.ByDatabase:
		return byEarshot(f)
	case f.Incumbent == Self && f.Answer == Primary:
		return Active
	case f.Incumbent == Self: // a demoted primary must take no write (O4)
		return Standby
	case f.Answer == Primary:
		return ofPrimary(f)
	case f.Answer == Replica:
		return ofReplica(f)
	}
	return ofUnknown(f)
}

func byEarshot(f Facts) Standing {
	switch {
	case f.Incumbent == Self: // a wrong check must not stop the only server (O7)
		return Active
	case f.Answer != Primary, f.Incumbent == InGrace:
		return Standby
	case f.StartFailed && f.Incumbent == Serving: // its pin or weight would stop a working server again and again
		return Standby
	}
	return Candidate
}

func ofPrimary(f Facts) Standing {
	switch {
	case f.Promoted && f.Incumbent == Demoted: // the manager has promoted first, as Sentinel does
		return Candidate
	case f.Barred, f.Lasting, f.Stranger:
		return SecondPrimary
	case f.Incumbent == Serving, f.Incumbent == InGrace:
		return Standby
	}
	return Candidate
}

// ofReplica wants a former primary to have had time to catch up. Without a primary it has nothing to replicate.
func ofReplica(f Facts) Standing {
	if f.Barred && !f.Trusted && !f.Lasting {
		return Rejoining
	}
	return Standby
}

// ofUnknown clears no bar. It sets a bar only if the check could clear that bar again.
func ofUnknown(f Facts) Standing {
	if f.Barred || f.Lasting && f.CanTell {
		return Unverified
	}
	return Standby
}
