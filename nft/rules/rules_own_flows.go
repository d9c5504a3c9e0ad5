package rules

import (
	"github.com/google/nftables"

	"earshot/nft/spec"
)

// One rule that uses conntrack has the kernel track all flows of the machine. So the flows that the node itself opens or
// accepts get short timeouts, too: a proxy's connections to its backends, and a resolver's queries to its upstreams.
// Flows that it forwards keep the system's timeouts, because NAT must not reuse their ports early.

// querySeconds is how long conntrack keeps a DNS query of the node. No resolver waits longer for an answer.
const querySeconds = 10

// shortensOwnFlows reports whether a table has these rules.
func shortensOwnFlows(all []spec.Address, env environment) bool {
	return env.timeouts != nil && len(all) > 0
}

// openedRules stand in the chain postrouting, before conntrack confirms a flow. Its timeouts cannot change later.
func openedRules() []rule {
	const why = "opened by this node"
	toDNS := dest().inGroup(l4protocol(), portGroup{ports: []spec.Port{{Protocol: spec.UDP, Number: 53}}})
	return []rule{
		when(isTCP(), bareSYN(), notForwarded(), setEndedTimeouts()).because(why),
		when(toDNS, notForwarded(), setUDPSeconds(querySeconds)).because(why),
	}
}

// addAccepted is for the node's servers at its own addresses, such as the backend of another node's proxy.
func (t *table) addAccepted() {
	t.hook("input", hook{"input", *nftables.ChainHookInput, *nftables.ChainPriorityMangle, ""},
		[]rule{when(isTCP(), bareSYN(), setEndedTimeouts()).because("accepted by this node")})
}
