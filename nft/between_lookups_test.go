package nft

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// With so many packets and changes, a change comes between two look-ups of a packet several times.
// Without the second look-up, 15 to 130 packets were lost in each test of twice as many.
const betweenPackets, betweenChanges = 100_000, 1000

// No packet is lost while a renewal selects the other slot.
func TestNoPacketFallsBetweenTwoLeases(t *testing.T) {
	f := newPlaneFixture(t)
	p := f.plane()
	f.Serve()
	leased(t, p, 1, ownAll())
	f.during(f.flood(nfttest.UDPTo(nfttest.ClientOf(false, ownAll().Hash, 5, 0), 80)), func(int) {
		require.NoError(t, p.Lease(time.Now().Add(time.Minute)))
	})
	if n := f.dropped("no lease"); n != 0 {
		t.Errorf("%d packets were dropped under a lease", n)
	}
}

// No packet is lost while a renewal replaces the elements of the lease, as the first one after Resync does.
func TestNoPacketFallsIntoAReplacedLease(t *testing.T) {
	nfttest.NeedPacketRenewal(t)
	// The rules end a lease on purpose if the kernel is held up in the middle of a renewal (rule P8).
	// Such an attempt shows nothing.
	const attempts = 10
	for range attempts {
		if dropped, heldUp := replaceLeases(t); dropped == 0 {
			return
		} else if !heldUp {
			t.Fatalf("%d packets were dropped under a lease", dropped)
		}
	}
	t.Errorf("packets were dropped in each of %d attempts", attempts)
}

// replaceLeases returns how many packets found no lease, and whether a renewal missed its window.
func replaceLeases(t *testing.T) (dropped uint64, heldUp bool) {
	const lease = time.Minute // so it does not run out on a busy machine
	f := newPlaneFixture(t)
	p := f.planeWithLease(lease)
	f.Serve()
	require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}}))
	require.NoError(t, p.Lease(time.Now().Add(lease)))
	send := f.flood(nfttest.UDPTo(nfttest.ClientOf(false, ownAll().Hash, 5, 0), 80))
	const replacements = 200 // with their retries, the sets have room for them until the kernel collects the old elements
	pace := time.NewTicker(200 * time.Microsecond)
	defer pace.Stop()
	f.during(send, func(i int) {
		if <-pace.C; i < replacements {
			p.Resync()
		}
		require.NoError(t, p.Lease(time.Now().Add(lease)))
	})
	return f.dropped("no lease"), f.dropped("renewal: stopped on its way") > 0
}

// A packet of a known flow, a SYN-ACK and a datagram of the server are not lost while their bucket
// changes its state.
func TestNoPacketFallsBetweenTwoStates(t *testing.T) {
	client := nfttest.ClientOf(false, ownAll().Hash, 5, 0)
	// Each goes over to each of the others.
	states := []string{"own", "take", "own", "inherit", "own", "drain", "take", "inherit", "take", "drain", "inherit", "drain"}
	for _, c := range []struct {
		name, drop string
		packets    func(*planeFixture) func()
	}{
		{"known", "foreign bucket",
			func(f *planeFixture) func() { return f.flood(nfttest.UDPTo(client, 80)) }},
		{"SYN-ACK", "SYN-ACK: another node's bucket", // a bucket that was just given away answers what came before
			func(f *planeFixture) func() {
				return f.floodOut(nfttest.Packet{From: nfttest.ToShared(client, 80), To: client, Protocol: nfttest.TCP, Flags: nfttest.SYN | nfttest.ACK})
			}},
		{"datagram of the server's", "sent from another node's bucket",
			func(f *planeFixture) func() {
				return f.floodOut(nfttest.Packet{From: nfttest.ToShared(client, 80), To: client, Protocol: nfttest.UDP})
			}},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newPlaneFixture(t)
			p := f.plane()
			f.Serve()
			require.NoError(t, p.Apply(nfttest.WithQueue(1, ownAll())))
			leaseLong(t, p)
			require.Equal(t, 1, f.Observer().Passed(nfttest.UDPTo(client, 80)), "the flow that is to be known was not opened")
			f.during(c.packets(f), func(i int) {
				require.NoError(t, p.Apply(nfttest.WithQueue(uint64(i)+2, nfttest.InState(false, states[i%len(states)], 5))))
			})
			if n := f.dropped(c.drop); n != 0 {
				t.Errorf("%d packets were dropped: %s", n, c.drop)
			}
		})
	}
}

// during sends packets while it changes something, until there were enough of both.
func (f *planeFixture) during(send func(), change func(i int)) {
	f.T.Helper()
	var sent atomic.Int64
	stop := make(chan struct{})
	var sending sync.WaitGroup
	sending.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
			}
			send()
			sent.Add(1)
		}
	})
	for i := 0; i < betweenChanges || sent.Load() < betweenPackets; i++ {
		change(i)
	}
	close(stop)
	sending.Wait()
}

// flood returns a function that sends a packet from the client.
func (f *planeFixture) flood(p nfttest.Packet) func() {
	conn, _ := f.Raw()
	mac := f.ClusterMAC(p.To.Addr())
	frame := p.Frames(f.ClientMAC, mac)[0]
	return func() {
		_, err := conn.WriteTo(frame, &packet.Addr{HardwareAddr: mac})
		assert.NoError(f.T, err)
	}
}

// floodOut returns a function that sends an IPv4 packet from the node. The counters of the rules
// tell whether it left.
func (f *planeFixture) floodOut(p nfttest.Packet) func() {
	const eth = 14
	raw := p.Frames(f.NodeMAC, f.ClientMAC)[0][eth:]
	var fd int
	f.Node.Do(func() {
		var err error
		fd, err = unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
		require.NoError(f.T, err)
	})
	f.T.Cleanup(func() { unix.Close(fd) })
	dst := &unix.SockaddrInet4{Addr: p.To.Addr().As4()}
	return func() { _ = unix.Sendto(fd, raw, 0, dst) }
}
