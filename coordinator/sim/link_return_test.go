package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"earshot/coordinator/api"
	"earshot/internal/devtools/testenv"
)

// throughoutStatus judges the leader's status far more often than a node looks at its network.
func (sim *simCluster) throughoutStatus(length time.Duration, judge func(api.Status)) {
	for end := time.Now().Add(length); time.Now().Before(end) && sim.checker.ok(); time.Sleep(20 * time.Millisecond) {
		if leader := sim.leader(); leader != nil {
			if s, ok := sim.status(leader); ok {
				judge(s)
			}
		}
	}
}

func (sim *simCluster) assertNoGatewayWarning(s api.Status) {
	if slices.ContainsFunc(s.Warnings, func(text string) bool { return strings.Contains(text, "gateway") }) {
		sim.checker.fail("the gateway is blamed: %q", s.Warnings)
	}
}

// assertFewBlameTheGateway demands that one node warns for all, because each warning pages. An entry node warns, too.
func (sim *simCluster) assertFewBlameTheGateway() {
	s, _ := sim.status(sim.leader())
	others := slices.DeleteFunc(slices.Clone(s.Warnings), func(text string) bool { return strings.HasPrefix(text, "n1: ") })
	if !sim.unicast && slices.ContainsFunc(others, func(text string) bool { return strings.Contains(text, "gateway") }) {
		sim.checker.fail("several nodes warn of the gateway: %q", s.Warnings)
	}
}

// The ports have their carriers back, and the uplink opens seconds later.
func TestALateUplinkIsNotHealthyN6(t *testing.T) {
	const uplink = 7 * time.Second
	for name, how := range map[string]func(*simCluster) switchReboot{
		"all ports at once":       func(*simCluster) switchReboot { return switchReboot{} },
		"the leader's port first": func(sim *simCluster) switchReboot { return switchReboot{opens: sim.inTurn(true)} },
		"the agents talk":         func(*simCluster) switchReboot { return switchReboot{management: true} },
		"the agents talk, and the leader's port opens last": func(sim *simCluster) switchReboot {
			return switchReboot{management: true, opens: sim.inTurn(false)}
		},
	} {
		for _, s := range testenv.Repeats(setting{nodes: 3}, switchSites()[0], switchSites()[1], switchSites()[5]) {
			t.Run(fmt.Sprintf("%s, %d nodes, %s, unicast %v", name, s.nodes, s.quorumLoss, s.unicast), func(t *testing.T) {
				s.lease = 300 * time.Millisecond
				bubble(t, s, func(sim *simCluster) {
					if !sim.startCluster() {
						return
					}
					time.Sleep(20 * s.lease)
					sim.checker.setBound(switchReboots, 0)
					reboot := how(sim)
					reboot.carrier, reboot.uplink = true, uplink
					open := reboot.begin(sim)
					time.Sleep(3 * time.Second)
					open()
					sim.throughoutStatus(uplink-s.lease, func(s api.Status) {
						if healthy(s) {
							sim.checker.fail("healthy without an uplink")
						}
					})
					sim.assertFewBlameTheGateway()
					time.Sleep(s.lease + 3*sim.beaconInterval())
					sim.throughoutStatus(time.Second, sim.assertNoGatewayWarning)
				}).report(t)
			})
		}
	}
}

func TestALinkThatReturnsDoesNotBlameAWorkingGatewayN6(t *testing.T) {
	for name, c := range map[string]struct {
		env   lanEnvironment
		fault func(*simCluster, *node, time.Duration) func()
	}{
		"the node keeps its lease": {fault: noCarrier},
		"it loses its lease":       {fault: unplug},
		"there is no gateway":      {fault: unplug, env: lanEnvironment{noGateway: true}},
	} {
		for _, nodes := range []int{2, 3} {
			for who, choose := range map[string]func(*simCluster) *node{"a follower": aFollower, "the leader": (*simCluster).leader} {
				t.Run(fmt.Sprintf("%s, %s of %d", name, who, nodes), func(t *testing.T) {
					onSegment(t, nodes, c.env, func(sim *simCluster) {
						sim.checker.setBound(name, 0)
						repair := c.fault(sim, choose(sim), 0)
						sim.throughoutStatus(2*time.Second, sim.assertNoGatewayWarning)
						repair()
						sim.throughoutStatus(2*time.Second, sim.assertNoGatewayWarning)
					})
				})
			}
		}
	}
}
