package nft

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// Datagrams that the client's kernel joined into one packet (GSO) wait as one, and all of them
// arrive.
func TestGSODatagramsAreQueuedAsOnePacket(t *testing.T) {
	nfttest.NeedLinux(t, 5, 11, "a veth that passes joined datagrams on")
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		const datagrams, size = 10, 1000
		f := newPlaneFixture(t)
		p := f.plane()
		s := nfttest.Web(v6, hashmode.Set{}, hashmode.Set{}, hashmode.Set{})
		s.TakingOver = all16()
		leasedQueue(t, p, s)
		k := f.Keep(p)
		f.Believe(s.Address, s.MAC)
		var server net.PacketConn
		f.Node.Do(func() {
			var err error
			server, err = net.ListenPacket("udp", netip.AddrPortFrom(s.Address, 80).String())
			require.NoError(t, err)
		})
		defer server.Close()
		f.Client.Do(func() {
			c, err := net.Dial("udp", netip.AddrPortFrom(s.Address, 80).String())
			require.NoError(t, err)
			defer c.Close()
			raw, err := c.(*net.UDPConn).SyscallConn()
			require.NoError(t, err)
			var optErr error
			require.NoError(t, raw.Control(func(fd uintptr) { optErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_UDP, unix.UDP_SEGMENT, size) }))
			require.NoError(t, optErr)
			_, err = c.Write(make([]byte, datagrams*size))
			require.NoError(t, err)
		})
		k.Decide(spec.Pass, k.Wait(1)...)
		if last, _ := p.Queued(); uint32(last) != 1 {
			t.Errorf("%d packets were held", uint32(last))
		}
		require.NoError(t, server.SetReadDeadline(time.Now().Add(5*time.Second)))
		for i := range datagrams {
			n, _, err := server.ReadFrom(make([]byte, 2*size))
			if err != nil || n != size {
				t.Fatalf("datagram %d: %d bytes, %v", i+1, n, err)
			}
		}
	})
}

// A flood at a moving bucket is queued only up to the rate. SYNs have a rate of their own.
func TestQueueRate(t *testing.T) {
	f := newPlaneFixture(t)
	p := f.plane()
	leasedQueue(t, p, nfttest.InState(false, "take", 5))
	// Nobody reads the queue: what is held is dropped, and counted before.
	require.NoError(t, p.tables.SetQueueRead(time.Hour))
	from := nfttest.ClientOf(false, ownAll().Hash, 5, 0)
	datagram, syn := f.flood(nfttest.UDPTo(from, 80)), f.flood(nfttest.TCPTo80(from, nfttest.SYN))
	send := func(n int, one func()) {
		for range n {
			one()
		}
	}
	// A busy machine would let this thread send too few packets in a second. Only root may change that.
	runtime.LockOSThread() // for good: the thread ends with the test
	_ = unix.Setpriority(unix.PRIO_PROCESS, 0, -20)
	const mostHeld = 20_000 // in a second
	// More come in a time than may be held in it: the burst, and the rate.
	tooMany := fmt.Sprintf("held: more than %d in a second", mostHeld)
	// Each burst is too large by itself: the limit recovers while a busy machine reads the counter.
	for sent := 0; f.dropped(tooMany) == 0; sent += 2 * mostHeld {
		if sent > 100*mostHeld {
			t.Fatalf("%d packets were sent, none was too many", sent)
		}
		send(2*mostHeld, datagram)
	}
	const syns = 1000
	for range syns {
		send(10, datagram)
		send(1, syn)
	}
	nfttest.Eventually(t, "all SYNs beside the flood held", func() bool {
		return f.dropped(fmt.Sprintf("held: SYN, queue %d", spec.QueueNumber)) == syns
	})
}

// Each packet goes through the queue and passes.
func BenchmarkQueue(b *testing.B) {
	f := newPlaneFixture(b)
	p := f.plane()
	s := ownAll()
	require.NoError(b, p.Apply(nfttest.WithQueue(1, s)))
	leaseLong(b, p)
	f.queueAll(p.QueueKind())
	ctx, cancel := context.WithCancel(context.Background())
	ready, ended := make(chan struct{}), make(chan error, 1)
	var decisions []spec.Decision
	var passed atomic.Uint64
	go func() {
		ended <- p.ReadQueue(ctx, func() { close(ready) }, func(held []spec.QueuedPacket) {
			decisions = decisions[:0]
			for _, h := range held {
				decisions = append(decisions, spec.Decision{ID: h.ID, Verdict: spec.Pass})
			}
			require.NoError(b, p.Decide(decisions))
			passed.Add(uint64(len(held)))
		})
	}()
	<-ready
	conn, _ := f.Raw()
	mac := f.ClusterMAC(s.Address)
	var frames [][]byte
	for port := range 1000 {
		frames = append(frames, nfttest.UDPTo(netip.AddrPortFrom(nfttest.Remote(false, 1), uint16(2000+port)), 80).Frames(f.ClientMAC, mac)[0])
	}
	sent := uint64(0)
	for b.Loop() {
		for _, f := range frames {
			_, err := conn.WriteTo(f, &packet.Addr{HardwareAddr: mac})
			require.NoError(b, err)
			sent++
		}
		nfttest.Eventually(b, "all passed", func() bool { return passed.Load() == sent })
	}
	b.ReportMetric(float64(sent)/b.Elapsed().Seconds(), "packets/s")
	cancel()
	require.NoError(b, <-ended)
}

// queueAll queues all datagrams to the virtual IP, without the rate of our rules.
func (f *planeFixture) queueAll(kind spec.QueueKind) {
	var queue expr.Any = &expr.Queue{Num: spec.QueueNumber, Total: 1}
	if kind == spec.QueueTarget {
		info := xt.Unknown(binary.NativeEndian.AppendUint16(nil, spec.QueueNumber))
		info = append(binary.NativeEndian.AppendUint16(info, 1), 0, 0, 0, 0)
		queue = &expr.Target{Name: "NFQUEUE", Rev: 3, Info: &info}
	}
	behind := nftables.ChainPriority(-140)
	f.change(func(c *nftables.Conn) {
		table := c.AddTable(&nftables.Table{Name: "all", Family: nftables.TableFamilyINet})
		chain := c.AddChain(&nftables.Chain{Name: "prerouting", Table: table, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookPrerouting, Priority: &behind})
		c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: append(nfttest.CountTo(nfttest.SharedIP(false)), queue)})
	})
}

// A bucket that drains has the UDP flows that are still served.
func TestDrainCountsDatagrams(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		f.Serve()
		p := f.plane()
		leased(t, p, 1, nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{}))
		o := f.Observer()
		client := nfttest.ClientOf(v6, ownAll().Hash, 5, 0)
		o.Passed(nfttest.UDPTo(client, 80))
		s := nfttest.InState(v6, "drain", 5)
		require.NoError(t, p.Apply(nfttest.WithQueue(2, s)))
		if o.Passed(nfttest.UDPTo(client, 80)) != 1 || o.Passed(nfttest.UDPTo(nfttest.ClientOf(v6, ownAll().Hash, 5, 1), 80)) != 0 {
			t.Error("not the known flow alone is served")
		}
		flows, err := p.Flows([]spec.Service{s})
		require.NoError(t, err)
		assert.Equal(t, spec.FlowCount{Other: 1}, flows[s.Name][5], "flows")
	})
}
