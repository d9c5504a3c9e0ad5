package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/nft/spec"
)

// routerHas waits until the router sends to one of some MACs.
func (s routedSite) routerHas(macs ...fmt.Stringer) {
	s.t.Helper()
	lab.Eventually(s.t, moveLimit, fmt.Sprint("the router has one of ", macs), func() error {
		entry := runIn(s.t, s.router.Namespace, "ip neigh show %s", s.vip)
		for _, mac := range macs {
			if strings.Contains(entry, mac.String()) {
				return nil
			}
		}
		return fmt.Errorf("%q", entry)
	})
}

// allNew opens 96 connections, which must all be served.
func (s routedSite) allNew(what string) {
	s.t.Helper()
	run, err := load.Start(s.router.Far, load.Plan{
		Kind: load.HTTP, Target: netip.AddrPortFrom(s.vip, webPort), Path: "/slow?for=200ms&bytes=100", Sources: s.sources, Count: 96, Rate: 48, Timeout: formLimit,
	})
	require.NoError(s.t, err)
	records, err := run.Wait()
	require.NoError(s.t, err)
	noFailure(s.t, what, records)
}

func TestASplitBrainServesNewConnectionsN9(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		at    netip.Addr
		nodes int
		mode  string
	}{"IPv4": {serviceAddr, 2, ""}, "IPv6": {sixthAddr, 2, ""}, "stealth": {serviceAddr, 2, "stealth"}, "three nodes": {serviceAddr, 3, ""}} {
		t.Run(name, func(t *testing.T) {
			if name != "IPv4" {
				onlyInStories(t)
			}
			t.Parallel()
			service := webAt(c.at)
			service.MACMode = c.mode
			s := newRoutedSite(t, lab.Options{Nodes: c.nodes, Mature: "0s"}, service)
			armed(t, s.Lab)
			s.allNew("before")
			var own []fmt.Stringer
			for _, n := range s.Nodes {
				require.NoError(t, s.Isolate(n))
				own = append(own, n.Port.MAC)
			}
			began := time.Now()
			s.routerHas(own...)
			t.Logf("the router has a node's own MAC after %v", time.Since(began).Round(100*time.Millisecond))
			require.NoError(t, lab.Wait(t.Context(), 3*time.Second)) // until all sides have announced theirs
			s.allNew("in the split brain")
			s.routerAsks()
			s.routerHas(own...)
			s.allNew("when the router asks again")
			require.NoError(t, s.Heal())
			whole(t, s.Lab, formLimit)
			s.allNew("after the repair")
			s.says("all", "", "")
		})
	}
}

// splitBrain isolates two nodes from each other. The router sends to the first one.
func splitBrain(t *testing.T) (s routedSite, chosen, other *lab.Node) {
	t.Helper()
	s = newRoutedSite(t, lab.Options{Nodes: 2, Mature: "0s"}, webAt(serviceAddr))
	armed(t, s.Lab)
	s.clients()
	chosen, other = s.Nodes[0], s.Nodes[1]
	require.NoError(t, errors.Join(s.Isolate(chosen), s.Isolate(other)))
	s.routerHas(chosen.Port.MAC, other.Port.MAC)
	require.NoError(t, lab.Wait(t.Context(), 3*time.Second)) // until both have announced theirs
	if strings.Contains(runIn(t, s.router.Namespace, "ip neigh show %s", s.vip), other.Port.MAC.String()) {
		return s, other, chosen
	}
	return s, chosen, other
}

func TestWhatOperatorsDoInASplitBrain(t *testing.T) {
	longTest(t)
	for name, does := range map[string]func(s routedSite, chosen, other *lab.Node){
		"wait": func(s routedSite, _, _ *lab.Node) {
			intact := s.held()
			require.NoError(s.t, lab.Wait(s.t.Context(), 2*fallbackTime))
			intact()
		},
		"stop one side": func(s routedSite, chosen, _ *lab.Node) {
			require.NoError(s.t, chosen.ShutDown())
			s.routerHas(spec.DefaultMAC(s.vip))
		},
		"turn one side off, and run check": func(s routedSite, chosen, other *lab.Node) {
			losesPower(s.t, s.Lab, chosen)
			runCheck(s.t, other)
		},
		"restart both agents": func(s routedSite, chosen, other *lab.Node) {
			require.NoError(s.t, errors.Join(chosen.Stop(), other.Stop()))
			s.routerHas(spec.DefaultMAC(s.vip))
			require.NoError(s.t, errors.Join(chosen.Start(), other.Start()))
			s.routerHas(chosen.Port.MAC, other.Port.MAC)
			require.NoError(s.t, lab.Wait(s.t.Context(), 3*time.Second))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, chosen, other := splitBrain(t)
			does(s, chosen, other)
			s.allNew("afterwards")
		})
	}
}

// The router has the survivor's MAC from a reply, and ignores announcements.
func TestAPeerReturnsToASurvivorWithItsOwnMAC(t *testing.T) {
	longTest(t)
	for _, at := range []netip.Addr{serviceAddr, sixthAddr} {
		for _, dies := range []string{"the voter", "the other"} {
			t.Run(at.String()+", "+dies, func(t *testing.T) {
				t.Parallel()
				s := newRoutedSite(t, lab.Options{Nodes: 2}, webAt(at))
				singleVote(t, s.Lab)
				armed(t, s.Lab)
				dead, survivor := leaderOf(t, s.Lab)
				if dies == "the other" {
					dead, survivor = survivor, dead
				}
				losesPower(t, s.Lab, dead)
				run := s.clients()
				since, intact := time.Now(), s.held()
				s.routerHas(survivor.Port.MAC)
				c, _ := runCheck(t, survivor)
				assert.NotContains(t, fmt.Sprint(c.complaints()), "MAC")
				require.NoError(t, s.router.Sysctl("net/ipv4/conf/eth1/drop_gratuitous_arp", "1"))
				require.NoError(t, s.router.Sysctl("net/ipv6/conf/eth1/drop_unsolicited_na", "1"))
				s.boots(dead)
				s.routerHas(spec.DefaultMAC(at))
				whole(t, s.Lab, 2*formLimit)
				s.served(run)
				noFailure(t, "new connections", run.Records().Since(since))
				intact()
				assert.NotContains(t, dead.Log()+survivor.Log(), "address conflict")
				assert.NotContains(t, dead.Log()+survivor.Log(), "wrong_mac")
			})
		}
	}
}

func TestOnlyASurvivorWithClientsGivesItsOwnMAC(t *testing.T) {
	longTest(t)
	for name, fault := range map[string]func(routedSite, *lab.Node){
		"a node receives nothing": func(s routedSite, n *lab.Node) {
			do, _ := filter("bridge", "deaf", "type filter hook forward priority 0", fmt.Sprintf("oifname %q drop", n.Port.SwitchPort()))
			shellBy(s.t, s.Service.Run, do)
		},
		"a node is stopped": func(s routedSite, n *lab.Node) {
			require.NoError(s.t, n.ShutDown())
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newRoutedSite(t, lab.Options{Nodes: 2, Mature: "0s"}, webAt(serviceAddr))
			singleVote(t, s.Lab)
			armed(t, s.Lab)
			run := s.clients()
			_, other := leaderOf(t, s.Lab)
			fault(s, other)
			require.NoError(t, lab.Wait(t.Context(), fallbackTime))
			s.served(run)
			assert.Contains(t, runIn(t, s.router.Namespace, "ip neigh show %s", s.vip), spec.DefaultMAC(s.vip).String())
		})
	}
}
