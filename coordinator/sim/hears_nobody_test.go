package sim

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/status/warning"
	"earshot/hashmode"
)

func TestCutOffClaimantReportsOnlyItsIsolation(t *testing.T) {
	sitesOfAClaim(t, func(sim *simCluster) {
		n := sim.followers()[0]
		sim.checker.setBound("a port is blocked", 0)
		defer sim.onEach([]*node{n}, late(wrongVLAN))()
		time.Sleep(2 * sim.lastNodeBound())
		s := sim.statusOf(n)
		if !s.Cluster.HearsNobody || s.Cluster.Served != api.ServedUnknown || len(s.Details) == 0 {
			sim.checker.fail("the status is %+v", s)
			return
		}
		sim.assertText("the first warning", s.Details[0].Text, n.name+" hears no peer and no client", true)
		for _, d := range s.Details {
			for _, untrue := range []string{"recover", "failed", "serves all"} {
				sim.assertText("a warning", d.Text+d.Remedy, untrue, false)
			}
		}
		refusal, refused := errors.AsType[*api.RemoteError](sim.wish(n, true))
		if !refused || !strings.Contains(refusal.Hint, "may be cut off") {
			sim.checker.fail("out: %+v", refusal)
		}
	})
}

func TestTheFirstClientConfirmsAClaim(t *testing.T) {
	for _, nodes := range []int{2, 3} {
		surviving(t, setting{nodes: nodes, lastNode: true, noClients: true}, func(sim *simCluster) {
			n := sim.followers()[0]
			sim.checker.setBound("the others lose power", 0)
			sim.lan.change(func(lan *clientLAN) { lan.env.idle, lan.env.noGateway = true, true })
			defer sim.onEach(sim.allBut(n), reboot)()
			time.Sleep(2 * sim.lastNodeBound())
			if s := sim.statusOf(n); !s.Cluster.HearsNobody {
				sim.checker.fail("without a client: %+v", s.Cluster)
			}
			sim.lan.change(func(lan *clientLAN) { lan.env.idle = false })
			sim.connect(hashmode.Range(0, webBuckets-1), time.Second)
			time.Sleep(sim.timing.Lease)
			s := sim.statusOf(n)
			failed := slices.ContainsFunc(s.Details, func(d api.Warning) bool { return d.Is(warning.NodeFailed) })
			if s.Cluster.HearsNobody || s.Cluster.Served != api.ServedAll || !failed {
				sim.checker.fail("with clients: %+v, %q", s.Cluster, s.Warnings)
			}
		})
	}
}

func TestTheGatewayConfirmsAClaim(t *testing.T) {
	for _, nodes := range []int{2, 3} {
		surviving(t, setting{nodes: nodes, lastNode: true, noClients: true}, func(sim *simCluster) {
			n := sim.followers()[0]
			sim.checker.setBound("the others lose power", 0)
			sim.lan.change(func(lan *clientLAN) { lan.env.idle = true })
			defer sim.onEach(sim.allBut(n), reboot)()
			time.Sleep(2 * sim.lastNodeBound())
			s := sim.statusOf(n)
			failed := slices.ContainsFunc(s.Details, func(d api.Warning) bool { return d.Is(warning.NodeFailed) })
			if s.Cluster.HearsNobody || !failed {
				sim.checker.fail("the status is %+v, %q", s.Cluster, s.Warnings)
			}
		})
	}
}

// The voter boots with a firewall that lacks the cluster's port, before any client has reached the claimant.
func TestAClaimantLeavesItsGuardBesideAVoterWithoutTCPS17(t *testing.T) {
	surviving(t, setting{nodes: 2, noClients: true}, func(sim *simCluster) {
		voter, other := sim.leader(), sim.followers()[0]
		sim.checker.setBound("the voter boots without TCP", 0)
		sim.lan.change(func(lan *clientLAN) { lan.env.idle = true })
		boot := reboot(sim, voter, 0)
		time.Sleep(2 * time.Second)
		defer blockTCP(sim, nil, 0)()
		boot()
		time.Sleep(3 * time.Second)
		sim.lan.change(func(lan *clientLAN) { lan.env.idle = false })
		sim.connect(hashmode.Range(0, webBuckets-1), 10*time.Second)
		time.Sleep(time.Second)
		sim.assertConnections(other, webBuckets, 0)
	})
}
