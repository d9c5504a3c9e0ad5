package sim

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"earshot/coordinator/api"
	"earshot/hashmode"
	"earshot/internal/warning"
)

func TestAClaimantThatIsCutOffSaysJustThat(t *testing.T) {
	sitesOfAClaim(t, func(w *world) {
		n := w.followers()[0]
		w.checker.expect("a port is blocked", 0)
		defer w.onEach([]*node{n}, late(wrongVLAN))()
		time.Sleep(2 * w.lastNodeBound())
		s := w.statusOf(n)
		if !s.Cluster.HearsNobody || s.Cluster.Served != api.ServedUnknown || len(s.Details) == 0 {
			w.checker.fail("the status is %+v", s)
			return
		}
		w.wantText("the first warning", s.Details[0].Text, n.name+" hears no peer and no client", true)
		for _, d := range s.Details {
			for _, untrue := range []string{"recover", "failed", "serves all"} {
				w.wantText("a warning", d.Text+d.Remedy, untrue, false)
			}
		}
		refusal, refused := errors.AsType[*api.RemoteError](w.wish(n, true))
		if !refused || !strings.Contains(refusal.Hint, "may be cut off") {
			w.checker.fail("out: %+v", refusal)
		}
	})
}

func TestTheFirstClientConfirmsAClaim(t *testing.T) {
	for _, nodes := range []int{2, 3} {
		surviving(t, setting{nodes: nodes, lastNode: true, noClients: true}, func(w *world) {
			n := w.followers()[0]
			w.checker.expect("the others lose power", 0)
			w.air.change(func(a *air) { a.outside.idle, a.outside.noGateway = true, true })
			defer w.onEach(w.allBut(n), reboot)()
			time.Sleep(2 * w.lastNodeBound())
			if s := w.statusOf(n); !s.Cluster.HearsNobody {
				w.checker.fail("without a client: %+v", s.Cluster)
			}
			w.air.change(func(a *air) { a.outside.idle = false })
			w.connect(hashmode.Range(0, webBuckets-1), time.Second)
			time.Sleep(w.timing.Lease)
			s := w.statusOf(n)
			failed := slices.ContainsFunc(s.Details, func(d api.Warning) bool { return d.Is(warning.NodeFailed) })
			if s.Cluster.HearsNobody || s.Cluster.Served != api.ServedAll || !failed {
				w.checker.fail("with clients: %+v, %q", s.Cluster, s.Warnings)
			}
		})
	}
}

func TestTheGatewayConfirmsAClaim(t *testing.T) {
	for _, nodes := range []int{2, 3} {
		surviving(t, setting{nodes: nodes, lastNode: true, noClients: true}, func(w *world) {
			n := w.followers()[0]
			w.checker.expect("the others lose power", 0)
			w.air.change(func(a *air) { a.outside.idle = true })
			defer w.onEach(w.allBut(n), reboot)()
			time.Sleep(2 * w.lastNodeBound())
			s := w.statusOf(n)
			failed := slices.ContainsFunc(s.Details, func(d api.Warning) bool { return d.Is(warning.NodeFailed) })
			if s.Cluster.HearsNobody || !failed {
				w.checker.fail("the status is %+v, %q", s.Cluster, s.Warnings)
			}
		})
	}
}

// The voter boots with a firewall that lacks the cluster's port, before any client has reached the claimant.
func TestAClaimantLeavesItsGuardBesideAVoterWithoutTCPS17(t *testing.T) {
	surviving(t, setting{nodes: 2, noClients: true}, func(w *world) {
		voter, other := w.leader(), w.followers()[0]
		w.checker.expect("the voter boots without TCP", 0)
		w.air.change(func(a *air) { a.outside.idle = true })
		boot := reboot(w, voter, 0)
		time.Sleep(2 * time.Second)
		defer blockTCP(w, nil, 0)()
		boot()
		time.Sleep(3 * time.Second)
		w.air.change(func(a *air) { a.outside.idle = false })
		w.connect(hashmode.Range(0, webBuckets-1), 10*time.Second)
		time.Sleep(time.Second)
		w.wantConnections(other, webBuckets, 0)
	})
}
