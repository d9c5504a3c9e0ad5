package nft

import (
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// program returns the number of the XDP program on the node's interface, or 0.
func (f *planeFixture) program() (id uint32) {
	f.T.Helper()
	f.Node.Do(func() {
		link, err := netlink.LinkByName("eth1")
		require.NoError(f.T, err)
		if xdp := link.Attrs().Xdp; xdp != nil && xdp.Attached {
			id = xdp.ProgId
		}
	})
	return id
}

func passAll() *ebpf.ProgramSpec {
	return &ebpf.ProgramSpec{Type: ebpf.XDP, License: "GPL", Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, 2), asm.Return()}}
}

// gated opens the node's data plane with XDP.
func (f *planeFixture) gated() *Plane {
	f.T.Helper()
	p := f.plane()
	p.UseXDP()
	return p
}

// Two nodes with the same services hear the same packets. Whatever passes one of them passes the other
// one with XDP, too, and both count the same.
func TestXDPChangesNoVerdict(t *testing.T) {
	t.Parallel()
	nfttest.NeedXDP(t)
	const packets = 1500
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		s := nfttest.Web(v6, hashmode.Range(0, 4), hashmode.Range(5, 6), hashmode.Range(7, 8))
		s.Ports = append(s.Ports, spec.Port{Protocol: spec.TCP, Number: 8000, Last: 8999})
		other := s
		other.Name, other.Ports = "zone", []spec.Port{{Protocol: spec.SCTP, Number: 80}}
		plain, gated := newPlaneFixture(t), newPlaneFixture(t)
		planes := []*Plane{plain.plane(), gated.gated()}
		for _, p := range planes {
			leased(t, p, 1, s, other)
		}
		require.NotZero(t, gated.program(), "no XDP program on the interface")
		a, b := plain.Observer(), gated.Observer()
		for range packets {
			planes[1].gates.Renew() // as Watch does: on a busy machine, the program would stop by itself
			p := nfttest.Packet{
				From: netip.AddrPortFrom(nfttest.Remote(v6, rand.Uint32N(1<<20)), uint16(1+rand.IntN(65535))),
				To:   netip.AddrPortFrom(nfttest.SharedIP(v6), []uint16{22, 80, 80, 80, 8000, 8500, 8999, 9000}[rand.IntN(8)]), Payload: make([]byte, 24),
				Protocol: []uint8{nfttest.TCP, nfttest.UDP, nfttest.SCTP, nfttest.DCCP, nfttest.ESP}[rand.IntN(5)],
				Flags:    []uint8{nfttest.SYN, nfttest.ACK}[rand.IntN(2)], Options: rand.IntN(8) == 0, ID: uint16(rand.Uint32()),
			}
			if rand.IntN(8) == 0 {
				p.Fragments = 8
			}
			if want, got := a.Passed(p), b.Passed(p); got != want {
				t.Fatalf("%+v: %d pass the rules, and %d with XDP", p, want, got)
			}
		}
		want, err := planes[0].Packets()
		require.NoError(t, err)
		got, err := planes[1].Packets()
		require.NoError(t, err)
		for _, service := range []string{s.Name, other.Name} {
			if kind := (spec.Packets{Service: service, Reason: spec.Foreign}); got[kind] != want[kind] || want[kind] == 0 {
				t.Errorf("%s: %d foreign packets counted with XDP, and %d without", service, got[kind], want[kind])
			}
		}
		if sum := planes[1].gates.Dropped()[s.Name]; sum < packets/30 {
			t.Errorf("XDP has dropped only %d frames", sum)
		}
	})
}

// The program outlives its agent. The next one replaces it, and without `xdp` removes it.
func TestXDPProgramOutlivesItsAgent(t *testing.T) {
	t.Parallel()
	nfttest.NeedXDP(t)
	f := newPlaneFixture(t)
	service := nfttest.Web(false, hashmode.NewSet(5), hashmode.Set{}, hashmode.Set{})
	var last uint32
	for range 2 {
		p := f.gated()
		leased(t, p, 1, service)
		now := f.program()
		if now == 0 || now == last {
			t.Fatalf("program %d after program %d", now, last)
		}
		p.Resync()
		require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{service}}))
		if again := f.program(); again != now {
			t.Errorf("program %d has become %d, though nothing changed", now, again)
		}
		p.gates.Close()
		assert.Equal(t, now, f.program(), "the program has gone with its agent")
		last = now
	}
	leased(t, f.plane(), 1, service)
	assert.Zero(t, f.program(), "an agent without XDP leaves the program of an earlier one")
}

func TestFlushRemovesXDPProgram(t *testing.T) {
	t.Parallel()
	nfttest.NeedXDP(t)
	f := newPlaneFixture(t)
	leased(t, f.gated(), 1, nfttest.Web(false, hashmode.NewSet(5), hashmode.Set{}, hashmode.Set{}))
	removed := f.flush()
	if f.program() != 0 || !slices.Contains(removed, "XDP program on eth1") {
		t.Errorf("program %d is left after %q", f.program(), removed)
	}
}

// Somebody else's XDP program stays, and the rules do all the work.
func TestOthersXDPProgramStays(t *testing.T) {
	t.Parallel()
	nfttest.NeedXDP(t)
	f := newPlaneFixture(t)
	theirs, err := ebpf.NewProgram(passAll())
	require.NoError(t, err)
	defer theirs.Close()
	f.Node.Do(func() {
		link, err := netlink.LinkByName("eth1")
		require.NoError(t, err)
		require.NoError(t, netlink.LinkSetXdpFdWithFlags(link, theirs.FD(), unix.XDP_FLAGS_DRV_MODE))
	})
	before := f.program()
	p := f.gated()
	leased(t, p, 1, nfttest.Web(false, hashmode.NewSet(5), hashmode.Set{}, hashmode.Set{}))
	if works, err := p.XDP(); works || err == nil || !strings.Contains(err.Error(), "another XDP program") {
		t.Errorf("the problem is %v", err)
	}
	f.flush()
	if f.program() != before {
		t.Errorf("program %d has become %d", before, f.program())
	}
}

// flush removes everything from the node, and returns what that was.
func (f *planeFixture) flush() (removed []string) {
	f.T.Helper()
	f.Node.Do(func() {
		var err error
		removed, err = Flush(slog.New(slog.DiscardHandler))
		require.NoError(f.T, err)
	})
	return removed
}

// A program that somebody has removed is put back.
func TestRemovedXDPProgramComesBack(t *testing.T) {
	t.Parallel()
	nfttest.NeedXDP(t)
	f := newPlaneFixture(t)
	p := f.gated()
	ruleset := spec.Ruleset{Index: 1, Services: []spec.Service{nfttest.Web(false, hashmode.NewSet(5), hashmode.Set{}, hashmode.Set{})}}
	require.NoError(t, p.Apply(ruleset))
	changes := f.watch(p)
	f.Node.Do(func() {
		link, err := netlink.LinkByName("eth1")
		require.NoError(t, err)
		require.NoError(t, netlink.LinkSetXdpFdWithFlags(link, -1, unix.XDP_FLAGS_DRV_MODE))
	})
	f.next(changes)
	require.NoError(t, p.Apply(ruleset))
	assert.NotZero(t, f.program(), "the program is still missing")
}
