package nft

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
	"earshot/nft/sysctl"
)

// bad returns the findings that have a word in their text and are not OK.
func (f *planeFixture) bad(word string, services ...spec.Service) (found []spec.Finding) {
	f.T.Helper()
	for _, f := range f.probe(services...) {
		if strings.Contains(f.What, word) && f.Severity != spec.OK {
			found = append(found, f)
		}
	}
	return found
}

// Probe finds each bad setting, and the command that it names sets a good value.
func TestSettingsAreFixedByTheirCommands(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		v6    bool
		wrong map[string]int // path below /proc/sys to value
		word  string
	}{
		{wrong: map[string]int{"net/ipv4/conf/eth1/rp_filter": 1}, word: "rp_filter"},
		{wrong: map[string]int{"net/ipv4/conf/all/rp_filter": 1}, word: "rp_filter"},
		{wrong: map[string]int{"net/ipv4/conf/eth1/arp_ignore": 8}, word: "arp_ignore"},
		{wrong: map[string]int{"net/ipv4/conf/all/arp_ignore": 3, "net/ipv4/conf/eth1/arp_ignore": 4}, word: "arp_ignore"},
		{wrong: map[string]int{"net/ipv4/conf/all/arp_filter": 1}, word: "arp_filter"},
		{wrong: map[string]int{"net/ipv4/icmp_echo_ignore_all": 1}, word: "icmp_echo_ignore_all"},
		{wrong: map[string]int{"net/netfilter/nf_conntrack_tcp_loose": 0}, word: "nf_conntrack_tcp_loose"},
		{v6: true, wrong: map[string]int{"net/ipv6/conf/eth1/disable_ipv6": 1}, word: "disable_ipv6"},
		{v6: true, wrong: map[string]int{"net/ipv6/icmp/echo_ignore_all": 1}, word: "echo_ignore_all"},
	} {
		t.Run(c.word, func(t *testing.T) {
			t.Parallel()
			f := newPlaneFixture(t)
			s := nfttest.Web(c.v6, all16(), hashmode.Set{}, hashmode.Set{})
			require.Empty(t, f.bad(c.word, s), "found before anything was wrong")
			f.Node.Do(func() {
				for path, v := range c.wrong {
					require.NoError(t, sysctl.Write(path, v))
				}
			})
			found := f.bad(c.word, s)
			if len(found) != 1 || !strings.HasPrefix(found[0].Fix, "sysctl -w net.") {
				t.Fatalf("found %+v", found)
			}
			f.Node.Do(func() { // as sysctl would
				for _, setting := range strings.Fields(found[0].Fix)[2:] {
					name, value, _ := strings.Cut(setting, "=")
					require.NoError(t, sysctl.Write(strings.ReplaceAll(name, ".", "/"), int(value[0]-'0')))
				}
			})
			if found := f.bad(c.word, s); len(found) > 0 {
				t.Errorf("still wrong after %v: %+v", found[0].Fix, found)
			}
		})
	}
}

// With arp_ignore 2 the kernel answers ARP only if the interface has an address in the network of
// the shared one and of the host that asks.
func TestARPIgnoreWithoutOwnAddress(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	s := nfttest.Web(false, all16(), hashmode.Set{}, hashmode.Set{})
	f.Node.Do(func() { require.NoError(t, sysctl.Write("net/ipv4/conf/eth1/arp_ignore", 2)) })
	assert.Empty(t, f.bad("arp_ignore", s), "a node with an address of its own")
	f.Node.Do(func() {
		link, err := netlink.LinkByName("eth1")
		require.NoError(t, err)
		own, err := netlink.AddrList(link, netlink.FAMILY_V4)
		require.NoError(t, err)
		for _, a := range own {
			require.NoError(t, netlink.AddrDel(link, &a))
		}
	})
	if found := f.bad("arp_ignore", s); len(found) != 1 || !strings.HasSuffix(found[0].Fix, "eth1.arp_ignore=1") {
		t.Errorf("a node without one: %+v", found)
	}
}

// Probe finds a bridge of this machine that snoops, and the command that it names ends that.
func TestBridgeOfThisMachine(t *testing.T) {
	t.Parallel()
	ip := testenv.Tool(t, "ip")
	f := newPlaneFixture(t)
	s := nfttest.Web(false, all16(), hashmode.Set{}, hashmode.Set{})
	s.Interface = "br0"
	snooping := true
	f.Node.Do(func() {
		attrs := netlink.NewLinkAttrs()
		attrs.Name = "br0"
		require.NoError(t, netlink.LinkAdd(&netlink.Bridge{LinkAttrs: attrs, MulticastSnooping: &snooping}))
	})
	stealthy := stealthy(s)
	assert.Empty(t, f.bad("snoops", stealthy), "with a stealth MAC")
	found := f.bad("snoops", s)
	require.Len(t, found, 1, "found")
	f.Node.Do(func() {
		words := strings.Fields(found[0].Fix)
		if out, err := exec.Command(ip, words[1:]...).CombinedOutput(); err != nil || words[0] != "ip" {
			t.Fatalf("%s: %v: %s", found[0].Fix, err, out)
		}
	})
	assert.Empty(t, f.bad("snoops", s), "still found")
}
