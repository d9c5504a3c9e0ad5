package nft

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// refusing makes a service refuse new flows.
func refusing(s spec.Service) spec.Service {
	s.MayRefuse, s.Refuse = true, true
	return s
}

// While no node can serve the service, new clients get an error at once. Present connections go on.
// Later everybody is served again.
func TestRefusal(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		for name, share := range map[string]spec.Service{
			"own":     nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{}),
			"inherit": nfttest.Web(v6, hashmode.Set{}, all16(), hashmode.Set{}),
		} {
			t.Run(name, func(t *testing.T) { refusal16(t, share) })
		}
	})
}

func refusal16(t *testing.T, share spec.Service) {
	f := newPlaneFixture(t)
	p := f.plane()
	well := share
	well.MayRefuse = true
	target := netip.AddrPortFrom(share.Address, 80).String()
	leased(t, p, 1, well)
	f.echo(target)
	tcpBefore, udpBefore := f.dial("tcp", target), f.dial("udp", target)
	require.NoError(t, talk(tcpBefore))
	require.NoError(t, talk(udpBefore))
	unanswered := f.dial("udp", target) // to conntrack, new still
	_, err := unanswered.Write([]byte(oneWay))
	require.NoError(t, err)

	require.NoError(t, p.Apply(spec.Ruleset{Index: 2, Services: []spec.Service{refusing(share)}}))
	f.assertKernelHas(spec.Ruleset{Index: 2, Services: []spec.Service{refusing(share)}})
	f.Client.Do(func() {
		_, err := net.DialTimeout("tcp", target, 5*time.Second)
		assert.ErrorIs(t, err, unix.ECONNREFUSED, "a new connection")
	})
	assert.ErrorIs(t, talk(f.dial("udp", target)), unix.ECONNREFUSED, "a new datagram")
	for name, c := range map[string]net.Conn{"TCP": tcpBefore, "UDP": udpBefore, "UDP, not answered yet": unanswered} {
		assert.NoError(t, talk(c), "%s that was there before", name)
	}

	require.NoError(t, p.Apply(spec.Ruleset{Index: 3, Services: []spec.Service{well}}))
	for _, network := range []string{"tcp", "udp"} {
		assert.NoError(t, talk(f.dial(network, target)), "%s, well again", network)
	}
}

// Only the owner of a bucket refuses its clients.
func TestForeignBucketsAreNotRefused(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		leased(t, p, 1, refusing(nfttest.Web(v6, hashmode.Range(0, 7), hashmode.Set{}, hashmode.Range(8, 9))))
		f.echo(netip.AddrPortFrom(nfttest.SharedIP(v6), 80).String())
		hear := f.answers()
		send := f.Sender()
		spec := nfttest.Web(v6, hashmode.Set{}, hashmode.Set{}, hashmode.Set{}).Hash
		for bucket, want := range map[hashmode.Bucket]bool{3: true, 8: false, 12: false} {
			client := nfttest.ClientOf(v6, spec, bucket, 0)
			send(nfttest.TCPTo80(client, nfttest.SYN))
			send(nfttest.UDPTo(client, 80))
			// Its own bucket is answered in any case: what comes later was decided about later.
			marker := nfttest.ClientOf(v6, spec, 5, int(bucket))
			send(nfttest.TCPTo80(marker, nfttest.SYN))
			heard := hear(marker.Addr())
			assert.Equal(t, want, heard[client.Addr()], "bucket %d: answered", bucket)
		}
	})
}

// A queued packet is refused when it passes.
func TestAQueuedPacketIsRefused(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	k := f.Keep(p)
	service := nfttest.Web(false, hashmode.Set{}, hashmode.Set{}, hashmode.Set{})
	service.TakingOver = all16()
	leasedQueue(t, p, refusing(service))
	target := netip.AddrPortFrom(service.Address, 80).String()
	f.echo(target)
	refused := make(chan error, 1)
	go f.Client.Do(func() {
		_, err := net.DialTimeout("tcp", target, 5*time.Second)
		refused <- err
	})
	k.Decide(spec.Pass, k.Wait(1)...)
	if err := <-refused; !errors.Is(err, unix.ECONNREFUSED) {
		t.Errorf("it was answered with %v", err)
	}
}

// oneWay is a datagram that echo does not answer.
const oneWay = "one way"

// echo makes the node an echo server for TCP and UDP.
func (f *planeFixture) echo(target string) {
	f.T.Helper()
	f.Node.Do(func() {
		l, err := net.Listen("tcp", target)
		require.NoError(f.T, err)
		f.T.Cleanup(func() { l.Close() })
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				go func() { _, _ = io.Copy(c, c); c.Close() }()
			}
		}()
		u, err := net.ListenPacket("udp", target) // else it would answer from another address
		require.NoError(f.T, err)
		f.T.Cleanup(func() { u.Close() })
		go func() {
			b := make([]byte, 100)
			for {
				n, from, err := u.ReadFrom(b)
				if err != nil {
					return
				}
				if string(b[:n]) != oneWay {
					_, _ = u.WriteTo(b[:n], from)
				}
			}
		}()
	})
}

// dial connects the client.
func (f *planeFixture) dial(network, target string) net.Conn {
	f.T.Helper()
	return f.dialFrom(nil, network, target)
}

// dialFrom binds the client's socket first, unless local is nil.
func (f *planeFixture) dialFrom(local net.Addr, network, target string) net.Conn {
	f.T.Helper()
	dialer := net.Dialer{LocalAddr: local, Timeout: 5 * time.Second}
	var c net.Conn
	f.Client.Do(func() {
		var err error
		c, err = dialer.Dial(network, target)
		require.NoError(f.T, err)
	})
	f.T.Cleanup(func() { c.Close() })
	return c
}

// talk sends a word and reads it back.
func talk(c net.Conn) error {
	if err := c.SetDeadline(time.Now().Add(5 * time.Second)); err != nil {
		return err
	}
	if _, err := c.Write([]byte("hello")); err != nil {
		return err
	}
	_, err := io.ReadFull(c, make([]byte, 5))
	return err
}

// answers returns a function that lists the clients that the virtual IPs have answered. It
// reads until the marked client is answered.
func (f *planeFixture) answers() func(marker netip.Addr) map[netip.Addr]bool {
	f.T.Helper()
	conn, _ := f.Raw()
	return func(marker netip.Addr) map[netip.Addr]bool {
		heard := map[netip.Addr]bool{}
		require.NoError(f.T, conn.SetReadDeadline(time.Now().Add(5*time.Second)))
		for !heard[marker] {
			b := make([]byte, 2000)
			n, _, err := conn.ReadFrom(b)
			require.NoError(f.T, err)
			if from, to, ok := endsOf(b[:n]); ok && from == nfttest.SharedIP(from.Is6()) {
				heard[to] = true
			}
		}
		return heard
	}
}

// endsOf reads the addresses of an IP packet in a frame.
func endsOf(frame []byte) (from, to netip.Addr, ok bool) {
	first, length := 14+12, 4
	if len(frame) > 14 && frame[12] == 0x86 {
		first, length = 14+8, 16
	}
	if len(frame) < first+2*length {
		return from, to, false
	}
	from, _ = netip.AddrFromSlice(frame[first : first+length])
	to, ok = netip.AddrFromSlice(frame[first+length : first+2*length])
	return from, to, ok
}
