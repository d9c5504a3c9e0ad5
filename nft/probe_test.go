package nft

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ethernet"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
	"earshot/nft/sysctl"
)

func (f *planeFixture) probe(services ...spec.Service) (findings []spec.Finding) {
	f.Node.Do(func() { findings = Probe(services) })
	return findings
}

func worst(findings []spec.Finding) (bad []spec.Finding) {
	for _, f := range findings {
		if f.Severity == spec.Fail {
			bad = append(bad, f)
		}
	}
	return bad
}

// Probe finds no failure on a sound node, and leaves no trace.
func TestProbeOfASoundNode(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	before := f.traces()
	findings := f.probe(ownAll(), other(), nfttest.Web(true, all16(), hashmode.Set{}, hashmode.Set{}))
	require.Empty(t, worst(findings), "failures")
	require.Equal(t, before, f.traces())
	require.Empty(t, f.List())
	// A node that serves is sound, too.
	leased(t, f.plane(), 1, ownAll())
	require.Empty(t, worst(f.probe(ownAll())), "failures while serving")
}

// withOwnAddresses returns so many services.
func withOwnAddresses(count int) (services []spec.Service) {
	for range count {
		s := ownAll()
		if n := len(services); n > 0 {
			s.Name, s.Address = fmt.Sprint(s.Name, n), services[n-1].Address.Next()
			s.MAC = spec.DefaultMAC(s.Address)
		}
		services = append(services, s)
	}
	return services
}

// An agent probes before it starts: many addresses should take no longer than one.
func BenchmarkProbe(b *testing.B) {
	for _, count := range []int{1, 100} {
		b.Run(fmt.Sprint(count, " addresses"), func(b *testing.B) {
			f, services := newPlaneFixture(b), withOwnAddresses(count)
			for b.Loop() {
				f.probe(services...)
			}
		})
	}
}

func TestProbeAsksForAllAddresses(t *testing.T) {
	services := withOwnAddresses(100)
	findings := newPlaneFixture(t).probe(services...)
	for _, s := range services {
		if !slices.ContainsFunc(findings, func(f spec.Finding) bool { return f.What == "no other host has "+s.Address.String() }) {
			t.Errorf("nobody asked for %s", s.Address)
		}
	}
}

// An agent that starts again asks the network for no address that the node still has. That takes longer than
// a lease.
func TestAnAgentAsksForNewAddressesAlone(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p, had := f.plane(), nfttest.Web(false, all16(), hashmode.Set{}, hashmode.Set{})
	added := had
	added.Name, added.Address = "added", had.Address.Next()
	added.MAC = spec.DefaultMAC(added.Address)
	require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{had}}))
	asked := func(findings []spec.Finding) (services []string) {
		for _, f := range findings {
			if strings.HasPrefix(f.What, "no other host has") {
				services = append(services, f.Service)
			}
		}
		return services
	}
	if got := asked(p.Probe([]spec.Service{had, added})); !slices.Equal(got, []string{"added"}) {
		t.Errorf("asked for %q", got)
	}
	if got := asked(f.probe(had, added)); len(got) != 2 {
		t.Errorf("asked for %q", got)
	}
	listsFlows := func(f spec.Finding) bool { return f.What == "list of flows" }
	if slices.ContainsFunc(p.Probe([]spec.Service{had}), listsFlows) || !slices.ContainsFunc(f.probe(had), listsFlows) {
		t.Error("conntrack is for `earshot check` to list, and not for an agent that clients wait for")
	}
}

func TestProbeFindings(t *testing.T) { nfttest.EachIP(t, probeFindings) }

func probeFindings(t *testing.T, v6 bool) {
	f := newPlaneFixture(t)
	sound := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
	mine, taken, missing := sound, sound, sound
	mine.Address = nfttest.NodeAddr(v6)
	taken.Address = nfttest.ClientAddr(v6)
	missing.Interface = "eth9"
	for _, c := range []struct {
		service spec.Service
		want    error
		text    string
	}{
		{mine, spec.ErrOwnAddress, nfttest.NodeAddr(v6).String()},
		{taken, nil, f.ClientMAC.String()},
		{missing, spec.ErrNoInterface, "eth9"},
	} {
		bad := worst(f.probe(c.service))
		if len(bad) == 0 {
			t.Errorf("%s on %s: no failure", c.service.Address, c.service.Interface)
			continue
		}
		if f := bad[0]; c.want != nil && !errors.Is(f.Err, c.want) || !strings.Contains(f.What, c.text) || f.Err == nil {
			t.Errorf("finding %+v, want %v and %q", f, c.want, c.text)
		}
	}
	f.Node.Do(func() {
		link, err := netlink.LinkByName("eth1")
		require.NoError(t, err)
		require.NoError(t, netlink.LinkSetDown(link))
	})
	if bad := worst(f.probe(sound)); len(bad) != 1 || bad[0].What != "interface eth1" {
		t.Errorf("interface down: %+v", bad)
	}
}

// The client stands for a host that has the address. It reacts to each probe with one ARP packet.
func TestWhichARPPacketsShowAnAddressConflict(t *testing.T) {
	service := nfttest.Web(false, all16(), hashmode.Set{}, hashmode.Set{})
	for name, c := range map[string]struct {
		op        arp.Operation
		target    netip.Addr
		conflicts bool
	}{
		"a reply":                         {arp.OperationReply, netip.IPv4Unspecified(), true},
		"an announcement":                 {arp.OperationRequest, service.Address, true},
		"an active node asks its gateway": {arp.OperationRequest, netip.MustParseAddr("192.168.56.1"), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newPlaneFixture(t)
			message, err := arp.NewPacket(c.op, f.ClientMAC, service.Address, f.NodeMAC, c.target)
			require.NoError(t, err)
			var host *arp.Client
			f.Client.Do(func() {
				ifi, err := net.InterfaceByName("c1")
				require.NoError(t, err)
				host, err = arp.Dial(ifi)
				require.NoError(t, err)
			})
			defer host.Close()
			go func() {
				for _, _, err := host.Read(); err == nil; _, _, err = host.Read() {
					_ = host.WriteTo(message, ethernet.Broadcast) // the test may have ended
				}
			}()
			isConflict := func(f spec.Finding) bool { return errors.Is(f.Err, spec.ErrAddressInUse) }
			assert.Equal(t, c.conflicts, slices.ContainsFunc(f.probe(service), isConflict))
		})
	}
}

// Probe finds what keeps IPv6 from working.
func TestProbeOfIPv6(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	service := nfttest.Web(true, all16(), hashmode.Set{}, hashmode.Set{})
	find := func(text string) (found spec.Finding) {
		for _, f := range f.probe(service) {
			if strings.Contains(f.What, text) {
				found = f
			}
		}
		return found
	}
	if f := find("own IPv6 address"); f.Severity != spec.OK {
		t.Errorf("finding %+v", f)
	}
	f.Node.Do(func() {
		link, err := netlink.LinkByName("eth1")
		require.NoError(t, err)
		require.NoError(t, netlink.AddrDel(link, &netlink.Addr{IPNet: &net.IPNet{IP: nfttest.NodeAddr(true).AsSlice(), Mask: net.CIDRMask(64, 128)}}))
	})
	if f := find("IPv6 address of the node's own"); f.Severity != spec.Warn {
		t.Errorf("finding %+v", f)
	}
	f.Node.Do(func() { require.NoError(t, sysctl.Write("net/ipv6/conf/eth1/disable_ipv6", 1)) })
	if f := find("disable_ipv6"); f.Severity != spec.Fail {
		t.Errorf("finding %+v", f)
	}
}

// A claim has no map, like a lease from a file. `earshot check` beside the agent must not end it.
func TestProbeLeavesTheLeaseOfAClaim(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	require.NoError(t, p.Apply(spec.Ruleset{Claim: true, Services: []spec.Service{ownAll()}}))
	leaseLong(t, p)
	f.probe()
	assert.NotZero(t, f.left(p), "the probe ended the lease")
}
