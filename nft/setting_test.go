package nft

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
	"earshot/nft/sysctl"
)

const arpAnnounce = "net/ipv4/conf/eth1/arp_announce"

// announcing reads arp_announce of the node's eth1.
func (f *planeFixture) announcing() (v int) {
	f.T.Helper()
	f.Node.Do(func() {
		var err error
		v, err = sysctl.Read(arpAnnounce)
		require.NoError(f.T, err)
	})
	return v
}

// announce writes it.
func (f *planeFixture) announce(v int) {
	f.T.Helper()
	f.Node.Do(func() { require.NoError(f.T, sysctl.Write(arpAnnounce, v)) })
}

// In a container, /proc/sys is read-only. All tests share the mount, so this one runs alone.
func TestARPAnnounceIsRaisedWithoutProc(t *testing.T) {
	f := newPlaneFixture(t)
	const settings = "/proc/sys"
	require.NoError(t, unix.Mount(settings, settings, "", unix.MS_BIND|unix.MS_REC, ""))
	t.Cleanup(func() { require.NoError(t, unix.Unmount(settings, unix.MNT_DETACH)) })
	require.NoError(t, unix.Mount("", settings, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, ""))
	p := f.plane()
	for _, step := range []struct {
		rules spec.Ruleset
		want  int
	}{{rules: spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}}, want: 2}, {rules: spec.Ruleset{Index: 2}, want: 0}} {
		require.NoError(t, p.Apply(step.rules))
		if got := f.announcing(); got != step.want {
			t.Errorf("with %d services, arp_announce is %d, want %d", len(step.rules.Services), got, step.want)
		}
	}
}

// ARP requests must carry the node's own address. Later the setting gets its former value back,
// whichever process removes the service, and even if the record was lost.
func TestARPAnnounceIsRaisedAndRestored(t *testing.T) {
	t.Parallel()
	served, none := spec.Ruleset{Index: 1, Services: []spec.Service{ownAll(), other()}}, spec.Ruleset{Index: 2}
	ends := map[string]func(*planeFixture, *Plane){
		"service removed": func(f *planeFixture, p *Plane) { require.NoError(f.T, p.Apply(none)) },
		"by another process": func(f *planeFixture, _ *Plane) {
			p := f.plane()
			require.NoError(f.T, p.Apply(served))
			require.NoError(f.T, p.Apply(none))
		},
		"flush": func(f *planeFixture, _ *Plane) {
			f.Node.Do(func() {
				_, err := Flush(slog.New(slog.DiscardHandler))
				require.NoError(f.T, err)
			})
		},
		"tables lost": func(f *planeFixture, p *Plane) {
			f.flushRuleset()
			p.Resync()
			require.NoError(f.T, p.Apply(served))
			f.Node.Do(func() {
				_, err := Flush(slog.New(slog.DiscardHandler))
				require.NoError(f.T, err)
			})
		},
	}
	for name, end := range ends {
		for _, before := range []int{0, 1, 2} {
			t.Run(name, func(t *testing.T) {
				f := newPlaneFixture(t)
				f.announce(before)
				p := f.plane()
				require.NoError(t, p.Apply(served))
				assert.Equal(t, 2, f.announcing(), "arp_announce")
				end(f, p)
				if got := f.announcing(); got != before {
					t.Errorf("arp_announce was %d before and is %d after", before, got)
				}
			})
		}
	}
}

// A value that somebody else has set since stays.
func TestARPAnnounceOfOthersStays(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}}))
	f.announce(1)
	require.NoError(t, p.Apply(spec.Ruleset{Index: 2}))
	if got := f.announcing(); got != 1 {
		t.Errorf("arp_announce is %d, others had set it to 1", got)
	}
}

// Watch looks for changes that the kernel does not report, and Apply repairs them.
func TestChangesThatTheKernelDoesNotReport(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		service spec.Service
		harm    func(*planeFixture, spec.Service)
	}{
		"multicast MAC":  {ownAll(), (*planeFixture).dropMAC},
		"IPv6 multicast": {nfttest.Web(true, all16(), hashmode.Set{}, hashmode.Set{}), (*planeFixture).dropMAC},
		"stealth MAC":    {stealthy(ownAll()), (*planeFixture).dropMAC},
		"arp_announce":   {ownAll(), func(f *planeFixture, _ spec.Service) { f.announce(0) }},
	} {
		t.Run(name, func(t *testing.T) {
			f := newPlaneFixture(t)
			p := f.plane()
			rs := spec.Ruleset{Index: 1, Services: []spec.Service{c.service}}
			leased(t, p, 1, rs.Services...)
			changes := f.watch(p)
			require.NoError(t, p.Apply(rs))
			require.True(t, f.whole(c.service), "something was missing before")
			c.harm(f, c.service)
			require.False(t, f.whole(c.service), "nothing was harmed")
			f.next(changes)
			require.NoError(t, p.Apply(rs))
			assert.True(t, f.whole(c.service), "something is still missing")
		})
	}
}

// However many addresses an interface has, its setting is read once.
func TestMissingNamesASettingOnce(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	leased(t, p, 1, ownAll(), other())
	require.Empty(t, p.addresses.Missing())
	f.dropMAC(ownAll())
	f.dropMAC(other())
	f.announce(0)
	missing := p.addresses.Missing()
	if strings.Count(missing, "arp_announce") != 1 || strings.Count(missing, "eth1 01:") != 2 {
		t.Errorf("missing: %s", missing)
	}
}

// What is just being added or removed is not missing: to look at all addresses again takes time.
func TestMissingIgnoresAddressesThatAreChanging(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := range uint64(100) {
			some := []spec.Service{ownAll(), other()}[:1+i%2]
			assert.NoError(t, p.Apply(spec.Ruleset{Index: i + 1, Services: some}))
		}
	}()
	defer func() { <-done }()
	for {
		select {
		case <-done:
			return
		default:
		}
		require.Empty(t, p.addresses.Missing())
	}
}

// Watch reports that an interface has another MAC, because the address must be announced again.
func TestWatchReportsAChangedMAC(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	leased(t, p, 1, ownAll())
	changes := f.watch(p)
	require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}}))
	f.Node.Do(func() {
		link, err := netlink.LinkByName("eth1")
		require.NoError(t, err)
		require.NoError(t, netlink.LinkSetHardwareAddr(link, spec.StealthMAC(nfttest.SharedIP(false))))
	})
	f.next(changes)
}
