package coordinator

import "time"

// This file has what the segment test knows for a grace (rules G3, O9). A witness has no such test.

func (n *thisNode) lastBeacon(serverID string) time.Time {
	if n.segment == nil {
		return time.Time{}
	}
	return n.segment.LastBeacon(serverID)
}

func (n *thisNode) stalled(serverID, service string) time.Duration {
	if n.segment == nil {
		return 0
	}
	return n.segment.Stalled(serverID, service)
}

func (n *thisNode) cutOff(service string) time.Time {
	if n.segment == nil {
		return time.Time{}
	}
	return n.segment.CutOff(service)
}

// CutOff implements leader.Node. A leader that is known to be cut off says nothing about the node that would take over.
func (n *thisNode) CutOff(service string) time.Time {
	if n.ready.Unreachable(service) {
		return time.Time{}
	}
	return n.cutOff(service)
}

func (n *thisNode) rejoined() time.Time {
	if n.segment == nil {
		return time.Time{}
	}
	return n.segment.Rejoined()
}

func (n *thisNode) doubts() bool { return n.segment != nil && n.segment.Doubts() }
