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
		w := newWorld(t)
		p := w.plane()
		nfttest.NeedLinux(t, 5, 16, "the egress hook")
		w.forward(v6, true)
		leased(t, p, 1, nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{}))
		heard := w.offloaded(v6)
		if !heard() {
			t.Error("not heard under a lease")
		}
		endLease(t, p)
		if heard() {
			t.Error("heard without a lease")
		}
		if n := w.droppedIn("no lease", nftables.TableFamilyNetdev); n != 1 {
			t.Errorf("%d frames dropped, not one", n)
		}
	})
}

// Only nodes that forward packets have the egress rules. A node that begins to forward gets them
// when everything is compared.
func TestEgressOnlyWhereTheNodeForwards(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		w := newWorld(t)
		p := w.plane()
		nfttest.NeedLinux(t, 5, 16, "the egress hook")
		rs := spec.Ruleset{Index: 1, Services: []spec.Service{nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})}}
		for _, on := range []bool{false, true, false} {
			w.forward(v6, on)
			p.Resync()
			nfttest.Must(t, p.Apply(rs))
			if has := strings.Contains(w.rules(), "egress_eth1"); has != on {
				t.Errorf("forwarding %v: rules where frames leave: %v", on, has)
			}
			w.mustHold(rs)
		}
		if n := p.Repairs(); n != 0 {
			t.Errorf("%d repairs", n)
		}
	})
}

// forward turns forwarding on or off.
func (w *world) forward(v6, on bool) {
	w.T.Helper()
	w.Node.Do(func() {
		v := map[bool]int{true: 1}[on]
		nfttest.Must(w.T, sysctl.Write("net/"+ipVersion(nfttest.SharedIP(v6))+"/conf/eth1/forwarding", v))
	})
}

// offloaded returns a function that sends a datagram past all hooks but egress, and reports whether
// the client hears it.
func (w *world) offloaded(v6 bool) func() bool {
	w.T.Helper()
	wire, _ := w.RawOn(w.Node, "eth1")
	var client *net.UDPConn
	w.Client.Do(func() {
		var err error
		client, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(nfttest.ClientAddr(v6), 0)))
		nfttest.Must(w.T, err)
	})
	w.T.Cleanup(func() { client.Close() })
	to := client.LocalAddr().(*net.UDPAddr).AddrPort()
	answer := nfttest.Packet{From: netip.AddrPortFrom(nfttest.SharedIP(v6), 80), To: to, Protocol: nfttest.UDP, Payload: []byte("news")}
	return func() bool {
		w.T.Helper()
		_, err := wire.WriteTo(answer.Frames(w.NodeMAC, w.ClientMAC)[0], &packet.Addr{HardwareAddr: w.ClientMAC})
		if !errors.Is(err, unix.ENOBUFS) { // as the kernel says that it was dropped
			nfttest.Must(w.T, err)
		}
		nfttest.Must(w.T, client.SetReadDeadline(time.Now().Add(500*time.Millisecond)))
		_, err = client.Read(make([]byte, 9))
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			nfttest.Must(w.T, err)
		}
		return err == nil
	}
}
