package cluster

import (
	"slices"
	"strings"

	"earshot/hashmode"
)

// A key has one default, whether a file or a command makes the service. Some follow from the service's other keys.

// DefaultFor is the key's default in a new service.
func (k Key) DefaultFor(d Definition) string {
	if d.OneActive() {
		switch {
		case k.Name == "quorum_loss":
			return QuorumLossFence
		case k.Name == "grace" && d.RoleBy == "":
			return "0s"
		case k.Name == "grace":
			return ActiveGrace.String()
		}
		return k.Default
	}
	switch {
	case k.Name == "udp_repeat" && d.hasOnlyUDPRequests():
		return "true"
	case k.Name == "udp_timeout" && d.hasOnlyUDPRequests() && d.UDPRepeat:
		// It outlasts the slowest answer, because behind DNAT a later one is lost. A resolver waits for its upstreams.
		if slices.Contains(d.Ports, "udp/53") {
			return "10s"
		}
		return "2s"
	case k.Name == "move_when" && d.hasFTP():
		return MoveWhenIdle // a client's data connections must reach the node of its login
	}
	return k.Default
}

// hasOnlyUDPRequests reports whether UDP serves only DNS and NTP. Their requests may be answered twice, and no
// flow outlasts its answer.
func (d Definition) hasOnlyUDPRequests() bool {
	udp := slices.DeleteFunc(slices.Clone(d.Ports), func(port string) bool { return !strings.HasPrefix(port, "udp/") })
	return len(udp) > 0 && !slices.ContainsFunc(udp, func(port string) bool { return port != "udp/53" && port != "udp/123" })
}

func (d Definition) hasFTP() bool {
	both, _ := hashmode.Overlap([]string{"tcp/21"}, d.Ports) // a service with all ports is no FTP server
	return len(both) > 0
}

// Keeping is a file's definition of a service that exists. An implied value gives way to the stored one.
func (d Definition) Keeping(stored Definition) Definition {
	for _, key := range d.Implied {
		switch key {
		case "udp_repeat":
			d.UDPRepeat = stored.UDPRepeat
		case "udp_timeout":
			d.UDPTimeout = stored.UDPTimeout
		case "move_when":
			d.MoveWhen = stored.MoveWhen
		case "role_by":
			d.RoleBy = d.keptRoleBy(stored)
		}
	}
	d.Implied = nil
	return d
}

// keptRoleBy is the stored role_by, if that suits the file. A check for the primary protects the data only with
// role_by: database, and a grace needs some value.
func (d Definition) keptRoleBy(stored Definition) string {
	asksForPrimary := d.RoleBy == RoleByDatabase && stored.RoleBy != RoleByHook
	if !stored.OneActive() || asksForPrimary || stored.RoleBy == "" && d.Grace > 0 {
		return d.RoleBy
	}
	return stored.RoleBy
}

// FollowsPorts reports whether the key's default in the service is another than the usual one, because of its ports.
func (k Key) FollowsPorts(d Definition) bool { return k.OfPorts && k.DefaultFor(d) != k.Default }
