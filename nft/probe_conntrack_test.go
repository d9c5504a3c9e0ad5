package nft

import (
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/nft/spec"
	"earshot/nft/sysctl"
)

// What conntrack's settings would break is named, with what mends it.
func TestProbeConntrack(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})) // conntrack works from now on
	warned := func() (what []string) {
		for _, f := range p.probeConntrack() {
			if f.Severity == spec.Fail || f.Severity == spec.Warn && f.Fix == "" {
				t.Errorf("finding %+v", f)
			}
			if f.Severity == spec.Warn {
				what = append(what, f.What)
			}
		}
		return what
	}
	require.Empty(t, warned(), "warnings about a sound node")
	for name, bad := range map[string]int{"tcp_loose": 0, "tcp_be_liberal": 1, "tcp_timeout_established": 600, "udp_timeout": 10, "udp_timeout_stream": 5, "icmp_timeout": 10, "icmpv6_timeout": 10, "generic_timeout": 1} {
		path := "net/netfilter/nf_conntrack_" + name
		f.Node.Do(func() {
			good, err := sysctl.Read(path)
			require.NoError(t, err)
			require.NoError(t, sysctl.Write(path, bad))
			if got := warned(); len(got) != 1 || !strings.Contains(got[0], name) {
				t.Errorf("%s is %d: warnings %q", name, bad, got)
			}
			require.NoError(t, sysctl.Write(path, good))
		})
	}
}

// Some kernels cannot reset connections, such as that of Raspberry Pi OS.
func TestProbeOfResets(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	f.Node.Do(func() {
		server, err := net.Listen("tcp4", "127.0.0.1:0")
		require.NoError(t, err)
		defer server.Close()
		if f := resetFinding(p.flows.CanReset()); f.Severity != spec.OK && !errors.Is(f.Err, errors.ErrUnsupported) {
			t.Errorf("finding %+v", f)
		}
		client, err := net.Dial("tcp4", server.Addr().String()) // the probe ends no server
		require.NoError(t, err)
		client.Close()
	})
	none := resetFinding(&spec.UnsupportedError{Feature: "resetting connections", Needs: "a newer kernel", Err: unix.EOPNOTSUPP})
	if none.Severity != spec.Warn || none.Fix == "" {
		t.Errorf("a kernel without resets: %+v", none)
	}
}

func TestConntrackNearlyFull(t *testing.T) {
	for use, want := range map[spec.ConntrackUse]bool{{Count: 79, Max: 100}: false, {Count: 80, Max: 100}: true, {Count: 100, Max: 100}: true, {Count: 0, Max: 0}: false, {Count: 4 << 28, Max: 1 << 31}: false, {Count: 3500000000, Max: 4294967295}: true} {
		assert.Equal(t, want, use.NearlyFull(), "%+v", use)
	}
}
