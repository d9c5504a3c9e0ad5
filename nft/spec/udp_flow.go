package spec

import "earshot/hashmode"

// A UDPFlow is a UDP or UDP-Lite flow that conntrack lists.
type UDPFlow struct {
	Flow
	Service string
	Bucket  hashmode.Bucket
	// Closed: the flow ends on this host, at a port where no socket is bound. It is false for a server
	// behind DNAT in another network namespace or on another host, whose sockets cannot be seen.
	Closed bool
	// Offloaded: the flow is in a flowtable, which forwards its packets past the rules.
	Offloaded bool
}
