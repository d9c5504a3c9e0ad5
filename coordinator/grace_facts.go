package coordinator

import "time"

// A grace runs only while clients can reach the node that counts it (G3, O9). The segment test knows when they can.
// The parts that ask are created before it, so they get these methods.

func (n *thisNode) stalled(serverID, service string) time.Duration {
	return n.segment.Stalled(serverID, service)
}

func (n *thisNode) cutOff(service string) time.Time { return n.segment.CutOff(service) }

func (n *thisNode) unasked(service string) time.Time { return n.segment.Unasked(service) }

func (n *thisNode) doubts() bool { return n.segment.Doubts() }

// CutOff implements leader.Node. A leader that is known to be cut off says nothing about the node that would take over.
func (n *thisNode) CutOff(service string) time.Time {
	if n.ready.Unreachable(service) {
		return time.Time{}
	}
	return n.cutOff(service)
}
