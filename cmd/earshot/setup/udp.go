package setup

import (
	"context"
	"slices"
	"strings"

	"earshot/cmd/earshot/config"
	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

// udpLines are the keys for a service whose only UDP ports are for DNS and NTP. Their requests may be answered
// twice, and no flow outlasts its answer.
func (d draft) udpLines() []string {
	udp := slices.DeleteFunc(slices.Clone(d.ports), func(port string) bool { return !strings.HasPrefix(port, "udp/") })
	if d.oldNodes || len(udp) == 0 || slices.ContainsFunc(udp, func(port string) bool { return port != "udp/53" && port != "udp/123" }) {
		return nil
	}
	if value, given := d.setting("udp_repeat"); given { // the short timeout needs it
		own, _, err := config.ParseService(d.name, []string{"address: " + d.address.String(), "interface: " + scalar(d.at.iface), "udp_repeat: " + value})
		if err != nil || !own.UDPRepeat {
			return nil
		}
	}
	return []string{
		"udp_repeat: true    # DNS and NTP may answer twice, so a failover loses no request",
		"udp_timeout: " + d.udpTimeout() + "    # each request is a flow of its own, which must last until its answer",
	}
}

// udpTimeout outlasts the slowest answer that a client waits for. Behind DNAT a later one is lost, and the server
// may move into a container at any time.
func (d draft) udpTimeout() string {
	if slices.Contains(d.ports, "udp/53") {
		return "10s" // a resolver waits for its upstreams
	}
	return "2s"
}

// hasOldNodes reports whether a node is too old for the draft's udpLines. Such a cluster must still get the service.
func (d draft) hasOldNodes(ctx context.Context, agent *api.Client, inherited []string) bool {
	if d.oneActive() || len(d.udpLines()) == 0 {
		return false
	}
	service, err := d.definition(nil, inherited...)
	return err == nil && tooNew(ctx, agent, service, "udp_")
}

// tooNew reports whether a node is too old for a new service, which has a key that begins so.
func tooNew(ctx context.Context, agent *api.Client, service cluster.Definition, key string) bool {
	plan, err := agent.PlanChange(ctx, cluster.ServiceChange{Service: service.Name, Definition: &service})
	if err != nil { // this node's agent may be the old one
		return strings.Contains(err.Error(), key)
	}
	return strings.Contains(plan.Refused, cluster.ErrOldNode.Error())
}
