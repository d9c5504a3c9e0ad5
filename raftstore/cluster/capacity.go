package cluster

import "fmt"

// This file has the limit on the number of services. Commands, plans and the import share it.

// MaxServices is how many services a cluster can have. Each one has rules, sets and a packet socket on every node. With
// 1,000, one transaction of rules outlasts a lease, each ARP frame passes all sockets, and the kernel lists the rules in
// quadratic time.
const MaxServices = 250

// CapacityHint is the way out for an error of Check.
const CapacityHint = "give the ports of one address to one service, or spread the services over several clusters"

// CheckCapacity refuses to go from have services to want. A cluster that an older release has let grow larger may stay so.
func CheckCapacity(have, want int) error {
	if want <= max(have, MaxServices) {
		return nil
	}
	return fmt.Errorf("%d services are too many: a cluster can have %d", want, MaxServices)
}
