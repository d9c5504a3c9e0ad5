package spec

// Outside is what reaches a node's interface from hosts outside the cluster.
type Outside struct {
	// Clients: a client's frame to the virtual IP has come since the last look.
	Clients bool
	// Partial: XDP drops the frames of other nodes' clients before they can be seen.
	Partial bool
	Gateway GatewayState
}

// GatewayState says whether the default gateway replies to ARP or neighbour discovery. Nodes send
// each other these numbers.
type GatewayState int

// The states of a gateway.
const (
	GatewayNone    GatewayState = iota // the default route does not lead through the interface
	GatewayPending                     // it has not been asked often enough yet
	GatewayAnswers
	GatewaySilent
)

// OnePerNetwork returns the first address of each interface and IP version. An address that all nodes have goes before
// an address with one active node, because every kernel can be probed for it.
func OnePerNetwork(all []Address) []Address {
	var first []Address
next:
	for _, a := range all {
		for i, b := range first {
			if a.Interface == b.Interface && a.Addr.Is6() == b.Addr.Is6() {
				if b.Single() && !a.Single() {
					first[i] = a
				}
				continue next
			}
		}
		first = append(first, a)
	}
	return first
}
