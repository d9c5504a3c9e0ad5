package spec

import (
	"cmp"
	"strings"
)

// Packets are packets that rules have counted for one reason.
type Packets struct {
	// Service is the name of the service; empty for rules that all services share.
	Service string
	Reason  Reason
}

// Reason is why rules counted a packet.
type Reason string

const (
	Foreign  Reason = "foreign"  // another node serves this client
	NoLease  Reason = "no_lease" // this node may not serve
	OldFlow  Reason = "old_flow" // its flow is another node's, or nobody's
	Overload Reason = "overload" // more packets than the queue takes
	Refused  Reason = "refused"  // no node can serve the service
	Closed   Reason = "closed"   // no service names its port
	Queued   Reason = "queued"   // it waits for the agent's decision, and is not dropped
	Kept     Reason = "kept"     // it waits for a failover, and is counted with the reason for its drop, too
	Relayed  Reason = "relayed"  // it was sent on to the one node that it concerns
	Copied   Reason = "copied"   // it was copied to all nodes
	// CopyLimit: a fragment or ICMP error was not copied, because there were too many.
	CopyLimit Reason = "copy_limit"
)

// Compare sorts by service, then by reason.
func (p Packets) Compare(q Packets) int {
	return cmp.Or(strings.Compare(p.Service, q.Service), strings.Compare(string(p.Reason), string(q.Reason)))
}
