package gate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

func TestMain(m *testing.M) { os.Exit(nfttest.Main(m)) }

// openGate loads the gate for some services. Within a user namespace, the kernel loads no programs.
func openGate(t testing.TB, services ...spec.Service) *gate {
	t.Helper()
	nfttest.NeedXDP(t)
	g, err := newGate(services)
	require.NoError(t, err)
	t.Cleanup(g.close)
	return g
}

// hearing has a gate work with the buckets of its services.
func hearing(g *gate) {
	var heard, successor []hashmode.Set
	for _, s := range g.services {
		heard, successor = append(heard, s.Concerned()), append(successor, s.Successor)
	}
	g.hear(heard, successor)
	g.work()
}

// some has every third bucket.
func some(buckets int) (s hashmode.Set) {
	for b := 0; b < buckets; b += 3 {
		s.Add(hashmode.Bucket(b))
	}
	return s
}

// randomAddr is any unicast address.
func randomAddr(v6 bool) netip.Addr {
	var b [16]byte
	binary.BigEndian.PutUint64(b[:], rand.Uint64())
	binary.BigEndian.PutUint64(b[8:], rand.Uint64())
	b[0] = 0x20 | b[0]&0x0f
	if v6 {
		return netip.AddrFrom16(b)
	}
	return netip.AddrFrom4([4]byte(b[:4]))
}

// The gate drops whole packets to ports of the services that hashmode puts into other buckets, and no
// others. It spares those that a successor keeps.
func TestGateDropsWhatIsForeign(t *testing.T) {
	for _, mode := range hashmode.Modes() {
		for _, v6 := range []bool{false, true} {
			for _, buckets := range []int{1, 7, 1024, hashmode.MaxBuckets} {
				t.Run(fmt.Sprintf("%s/v6=%v/%d", mode, v6, buckets), func(t *testing.T) {
					compareVerdicts(t, mode, v6, buckets)
				})
			}
		}
	}
}

func compareVerdicts(t *testing.T, mode hashmode.Mode, v6 bool, buckets int) {
	const frames = 3000
	address, other := nfttest.SharedIP(v6), nfttest.SharedIP(v6).Next()
	service := func(name string, at netip.Addr, ports ...spec.Port) spec.Service {
		s := spec.Service{
			Name: name, Address: at, MAC: spec.DefaultMAC(at), Ports: ports, Own: some(buckets),
			Successor: hashmode.Range(0, hashmode.Bucket(buckets/2)).Minus(some(buckets)), RepeatUDP: name == "dns",
			Hash: hashmode.Spec{Mode: mode, Buckets: buckets, Seed: rand.Uint32() | 1},
		}
		if mode == hashmode.SourceNet {
			s.Hash.Prefix = 19
		}
		return s
	}
	services := []spec.Service{
		service("dns", address, spec.Port{Protocol: spec.UDP, Number: 53}, spec.Port{Protocol: spec.TCP, Number: 53}),
		service("range", address, spec.Port{Protocol: spec.TCP, Number: 80, Last: 90}, spec.Port{Protocol: spec.TCP, Number: 92}),
		service("every", other),
	}
	g := openGate(t, services...)
	hearing(g)
	all, err := spec.ByAddress(services)
	require.NoError(t, err)
	dropped := uint64(0)
	for range frames {
		p := nfttest.Packet{
			From:     netip.AddrPortFrom(randomAddr(v6), uint16(rand.Uint32())),
			To:       netip.AddrPortFrom([]netip.Addr{address, address, other, randomAddr(v6)}[rand.IntN(4)], uint16([]int{52, 53, 80, 85, 90, 91, 92, 93, 1 + rand.IntN(65535)}[rand.IntN(9)])),
			Protocol: []uint8{nfttest.TCP, nfttest.TCP, nfttest.UDP, nfttest.SCTP, nfttest.ESP, nfttest.ICMPOf(address)}[rand.IntN(6)],
			Options:  rand.IntN(8) == 0, Payload: make([]byte, 24), Flags: []uint8{nfttest.SYN, nfttest.ACK, nfttest.FIN | nfttest.ACK, nfttest.RST}[rand.IntN(4)],
		}
		if rand.IntN(8) == 0 {
			p.Fragments = 8
		}
		to := spec.DefaultMAC(p.To.Addr())
		ours := rand.IntN(8) > 0
		if !ours {
			to = net.HardwareAddr{2, 0, 0, 0, 0, 1}
		}
		foreign := false
		if a, known := all[p.To.Addr()]; known && ours && !p.Options && p.Fragments == 0 && spec.Protocol(p.Protocol).HasPorts() {
			s, hash := a.Decider(p.Protocol, p.To.Port())
			names := len(s.Ports) == 0
			for _, port := range s.Ports {
				names = names || port.Meets(spec.Port{Protocol: spec.Protocol(p.Protocol), Number: p.To.Port()})
			}
			b := hash.Bucket(p.From, p.To.Port())
			kept := p.Protocol == nfttest.TCP && p.Flags != nfttest.ACK || p.Protocol == nfttest.UDP && s.RepeatUDP
			foreign = names && !s.Own.Has(b) && !(kept && s.Successor.Has(b))
		}
		for _, f := range p.Frames(make(net.HardwareAddr, 6), to) {
			got, _, err := g.program.Test(f)
			require.NoError(t, err)
			require.Equal(t, foreign, got == xdpDrop, "%+v to %s: dropped", p, to)
		}
		if foreign {
			dropped++
		}
	}
	counted := map[string]uint64{}
	g.dropped(counted)
	if sum := counted["dns"] + counted["range"] + counted["every"]; sum != dropped || (buckets > 1) != (dropped > 0) {
		t.Errorf("%d frames dropped, %v counted", dropped, counted)
	}
}

// While the rules change, frames pass that either the rules before or those after let in.
func TestBucketsOpenBeforeTheRulesAndCloseAfterThem(t *testing.T) {
	before := nfttest.Web(false, hashmode.NewSet(1), hashmode.Set{}, hashmode.Set{})
	after := nfttest.Web(false, hashmode.NewSet(2), hashmode.Set{}, hashmode.Set{})
	loaded := openGate(t, before)
	g := Gates{gates: map[string]*gate{"eth1": loaded}}
	passing := func() (all hashmode.Set) {
		for b := range hashmode.Bucket(before.Hash.Buckets) {
			p := nfttest.TCPTo80(nfttest.ClientOf(false, before.Hash, b, 0), nfttest.SYN)
			got, _, err := loaded.program.Test(p.Frames(make(net.HardwareAddr, 6), before.MAC)[0])
			require.NoError(t, err)
			if got == xdpPass {
				all.Add(b)
			}
		}
		return all
	}
	assertPassing := func(when, buckets string) {
		t.Helper()
		assert.Equal(t, buckets, passing().String(), when)
	}
	assertPassing("before the first rules", "0-15")
	require.NoError(t, g.Follow([]spec.Service{before}, func() error { return nil }))
	assertPassing("after them", "1")
	failed := errors.New("no rules")
	assert.ErrorIs(t, g.Follow([]spec.Service{after}, func() error { assertPassing("while the rules change", "1-2"); return failed }), failed)
	assertPassing("after a change that failed", "1-2")
	require.NoError(t, g.Follow([]spec.Service{after}, func() error { return nil }))
	assertPassing("after the change", "2")
	after.Hash.Seed++
	require.NoError(t, g.Follow([]spec.Service{after}, func() error { assertPassing("while another hash comes", "0-15"); return nil }))
	assertPassing("with another hash, until the gate fits", "0-15")
}

// A gate whose agent has been away for long lets everything pass.
func TestGateWithoutAgentOpens(t *testing.T) {
	s := nfttest.Web(false, hashmode.Set{}, hashmode.Set{}, hashmode.Set{})
	g := openGate(t, s)
	hearing(g)
	frame := nfttest.TCPTo80(netip.MustParseAddrPort("10.0.0.1:1000"), nfttest.SYN).Frames(make(net.HardwareAddr, 6), s.MAC)[0]
	var now unix.Timespec
	require.NoError(t, unix.ClockGettime(unix.CLOCK_MONOTONIC, &now))
	for _, c := range []struct {
		until int64
		want  uint32
	}{{until: now.Nano() + int64(patience), want: xdpDrop}, {until: now.Nano() - int64(time.Second), want: xdpPass}, {until: 0, want: xdpPass}} {
		g.dropUntil(c.until)
		got, _, err := g.program.Test(frame)
		require.NoError(t, err)
		if got != c.want {
			t.Errorf("%d ns after the time: action %d, want %d", now.Nano()-c.until, got, c.want)
		}
	}
	g.dropUntil(now.Nano() - int64(time.Second))
	(&Gates{gates: map[string]*gate{"eth1": g}}).Renew()
	if got, _, err := g.program.Test(frame); got != xdpDrop || err != nil {
		t.Errorf("when the agent is there again: action %d, %v", got, err)
	}
}

// Many ports and ranges take few keys.
func TestRangesTakeFewKeys(t *testing.T) {
	one := nfttest.Web(false, hashmode.Set{}, hashmode.Set{}, hashmode.Set{})
	one.Ports = []spec.Port{{Protocol: spec.TCP, Number: 1, Last: 65535}}
	every := one
	every.Address, every.Ports = one.Address.Next(), nil
	if keys := len(newTable([]spec.Service{one, every}).keys[false]); keys != 6 {
		t.Errorf("two services with every port take %d keys, want 1 and 5", keys)
	}
}
