package nft

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
	"earshot/nft/sysctl"
)

// A flowtable or IPVS sends the answers of containers past the firewall. Without a lease, these do
// not leave either. A packet socket sends in the same way.
func TestNothingLeavesPastTheLease(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		nfttest.NeedLinux(t, 5, 16, "the egress hook")
		f.forward(v6, true)
		leased(t, p, 1, nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{}))
		heard := f.offloaded(v6)
		assert.True(t, heard(), "not heard under a lease")
		endLease(t, p)
		assert.False(t, heard(), "heard without a lease")
		if n := f.droppedIn("no lease", nftables.TableFamilyNetdev); n != 1 {
			t.Errorf("%d frames dropped, not one", n)
		}
	})
}

// Only nodes that forward packets have the egress rules. A node that begins to forward gets them
// when everything is compared.
func TestEgressOnlyWhereTheNodeForwards(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		nfttest.NeedLinux(t, 5, 16, "the egress hook")
		rs := spec.Ruleset{Index: 1, Services: []spec.Service{nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})}}
		for _, on := range []bool{false, true, false} {
			f.forward(v6, on)
			p.Resync()
			require.NoError(t, p.Apply(rs))
			if has := strings.Contains(f.rules(), "egress_eth1"); has != on {
				t.Errorf("forwarding %v: rules where frames leave: %v", on, has)
			}
			f.assertKernelHas(rs)
		}
		if n := p.Repairs(); n != 0 {
			t.Errorf("%d repairs", n)
		}
	})
}

// forward turns forwarding on or off.
func (f *planeFixture) forward(v6, on bool) {
	f.T.Helper()
	f.Node.Do(func() {
		v := map[bool]int{true: 1}[on]
		require.NoError(f.T, sysctl.Write("net/"+ipVersion(nfttest.SharedIP(v6))+"/conf/eth1/forwarding", v))
	})
}

// offloaded returns a function that sends a datagram past all hooks but egress, and reports whether
// the client hears it.
func (f *planeFixture) offloaded(v6 bool) func() bool {
	f.T.Helper()
	wire, _ := f.RawOn(f.Node, "eth1")
	var client *net.UDPConn
	f.Client.Do(func() {
		var err error
		client, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(nfttest.ClientAddr(v6), 0)))
		require.NoError(f.T, err)
	})
	f.T.Cleanup(func() { client.Close() })
	to := client.LocalAddr().(*net.UDPAddr).AddrPort()
	answer := nfttest.Packet{From: netip.AddrPortFrom(nfttest.SharedIP(v6), 80), To: to, Protocol: nfttest.UDP, Payload: []byte("news")}
	return func() bool {
		f.T.Helper()
		_, err := wire.WriteTo(answer.Frames(f.NodeMAC, f.ClientMAC)[0], &packet.Addr{HardwareAddr: f.ClientMAC})
		if !errors.Is(err, unix.ENOBUFS) { // as the kernel says that it was dropped
			require.NoError(f.T, err)
		}
		require.NoError(f.T, client.SetReadDeadline(time.Now().Add(500*time.Millisecond)))
		_, err = client.Read(make([]byte, 9))
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			require.NoError(f.T, err)
		}
		return err == nil
	}
}
