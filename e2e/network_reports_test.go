package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/nft/spec"
)

func dropQueries(t *testing.T, l *lab.Lab) {
	t.Helper()
	for _, n := range l.Nodes {
		_, err := n.DropQueries(t.Context())
		require.NoError(t, err)
	}
}

func TestANodeKeepsItsGroupBehindAFirewall(t *testing.T) {
	t.Parallel()
	for _, at := range []netip.Addr{serviceAddr, sixthAddr} {
		t.Run(at.String(), func(t *testing.T) {
			if at.Is6() {
				onlyInStories(t)
			}
			t.Parallel()
			s := newRoutedSite(t, lab.Options{Nodes: 2, Mature: "0s"}, webAt(at))
			dropQueries(t, s.Lab)
			run := s.clients()
			s.change(func(s routedSite) (func() error, error) { return s.Service.SnoopByMAC(t.Context(), true) })
			require.NoError(t, lab.Wait(t.Context(), 2*lab.Membership))
			s.served(run)
			noFailure(t, "new connections", run.Records())
			s.says("all", "", "")
		})
	}
}

// The switch has forgotten its members, and the next query is two minutes away.
func TestANodeReportsItsGroupAfterTheRebootOfItsSwitch(t *testing.T) {
	longTest(t)
	s := newRoutedSite(t, lab.Options{Nodes: 2, Mature: "0s"}, webAt(serviceAddr))
	run := s.clients()
	s.change(func(s routedSite) (func() error, error) { return s.Service.SnoopByMAC(t.Context(), true) })
	require.NoError(t, lab.Wait(t.Context(), lab.Membership))
	require.NoError(t, s.Service.Set("multicast_querier", "0"))
	require.NoError(t, lab.Wait(t.Context(), lab.Membership+fallbackTime))
	assert.Equal(t, "multicast", s.mode())
	require.NoError(t, s.Service.Set("multicast_querier", "1"))
	s.served(run)
}

// The kernel of a bridge checks the reports, and lists the members.
func TestABridgeAcceptsTheAgentsReports(t *testing.T) {
	longTest(t)
	for _, versions := range [][2]string{{"2", "1"}, {"3", "2"}} {
		t.Run("IGMPv"+versions[0], func(t *testing.T) {
			t.Parallel()
			l := newLab(t, lab.Options{Nodes: 1, Services: map[string]lab.Service{"four": webAt(serviceAddr), "six": webAt(sixthAddr)}})
			n := l.Nodes[0]
			shell(t, n, "nft 'add table inet mute; add chain inet mute c { type filter hook output priority 0; };"+
				"add rule inet mute c meta l4proto igmp drop; add rule inet mute c icmpv6 type { mld-listener-report, mld2-listener-report } drop'")
			startAgents(t, l)
			require.NoError(t, l.Service.Set("multicast_igmp_version", versions[0]))
			require.NoError(t, l.Service.Set("multicast_mld_version", versions[1]))
			_, err := l.Service.SnoopByAddress()
			require.NoError(t, err)
			lab.Eventually(t, formLimit, "the bridge has both groups", func() error {
				r, err := l.Service.Run(t.Context(), lab.Command{Path: "bridge", Args: []string{"mdb"}})
				for _, at := range []netip.Addr{serviceAddr, sixthAddr} {
					if member := fmt.Sprintf("port %s grp %s ", n.Port.SwitchPort(), spec.GroupOf(spec.DefaultMAC(at))); !strings.Contains(r.Stdout, member) {
						return fmt.Errorf("%s%s: %w", r.Stdout, r.Stderr, err)
					}
				}
				return nil
			})
		})
	}
}
