package cause

import "strings"

// These sentences are in Raft's log and in renewals, so they never change.
const (
	NotInNodesText  = "it is not among the service's nodes"
	ShutdownText    = "its machine is shutting down"
	StopText        = "its agent was stopped"
	LocalCheckText  = "its health check is not stored in the cluster (a program, a file, a password or one node's address): add the service to this node's config"
	OddCheckText    = "this agent cannot run the health check that the cluster stores: see `earshot service list`"
	RoleText        = "its hook on_role failed to make it active"
	ServerText      = "the server that on_role started has failed: " // the check's reason follows
	RouteText       = "it has no default route, but other nodes have one: see `ip route`"
	Route6Text      = "it has no IPv6 default route, but other nodes have one: see `ip -6 route`"
	DetourText      = "its replies to other networks leave by " // the interface and the cure follow
	FirewallText    = "its firewall is closed: "                // the port and the cure follow
	AwaitsCheckText = "waiting for the first health check"
	ReplicaText     = "its database is a replica"
	UncheckedText   = "its check has not passed yet"
)

var sentences = map[string]Cause{
	"": None, NotInNodesText: NotInNodes, ShutdownText: Shutdown, StopText: Stop, LocalCheckText: NoCheck, OddCheckText: NoCheck,
	RoleText: Role, RouteText: Route, Route6Text: Route, AwaitsCheckText: AwaitsCheck, UncheckedText: Unchecked,
	ReplicaText: Check,
}

// Of returns the cause of a sentence from the log or from a peer. The sentence of a Check or a Link fault is any error
// text, so checked tells the two apart: it says that the node has an entry for the service in FallbackReady.
func Of(sentence string, checked bool) Cause {
	c, fixed := sentences[sentence]
	begins := func(words string) bool { return strings.HasPrefix(sentence, words) }
	switch {
	case fixed:
		return c
	case begins("handshakes on "), begins("datagrams to "), begins("its server on "):
		return Handshakes
	case begins(DetourText):
		return Route
	case begins(FirewallText):
		return Firewall
	case begins(ServerText):
		return Role
	case begins("relayed frames "):
		return Relay
	case begins("full-size frames "):
		return MTU
	case strings.HasSuffix(sentence, "check its switch port and VLAN, and run `earshot check`"):
		return CutOff
	case checked:
		return Check
	}
	return Link
}
