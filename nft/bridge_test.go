package nft

import (
	"bytes"
	"errors"
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/internal/testenv"
	"earshot/nft/nfttest"
)

// The interface of the service is a bridge of this machine, with a guest on one port and the other
// nodes on the other. Frames of the guest must reach the other nodes. Where they do not, Probe says
// so and names the fix.
func TestGuestsOnABridge(t *testing.T) {
	// Nothing loads this module on demand. It may be built in or missing, so the setting below decides.
	if modprobe, err := testenv.Find("modprobe"); err == nil {
		_ = exec.Command(modprobe, "br_netfilter").Run()
	}
	for name, tc := range map[string]struct {
		stealth bool
		filters string // bridge-nf-call-iptables
		passes  bool
	}{
		"multicast":          {false, "0", true},
		"multicast filtered": {false, "1", false},
		"stealth":            {true, "0", false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			guest, others := nfttest.New(t), nfttest.New(t)
			nfttest.Veth(w.Node, "guest", guest, "e0")
			nfttest.Veth(w.Node, "uplink", others, "e0")
			w.Node.Do(func() {
				attrs := netlink.NewLinkAttrs()
				attrs.Name = "br0"
				bridge := &netlink.Bridge{LinkAttrs: attrs}
				nfttest.Must(t, netlink.LinkAdd(bridge))
				nfttest.Must(t, netlink.LinkSetUp(bridge))
				for _, port := range []string{"guest", "uplink"} {
					link, err := netlink.LinkByName(port)
					nfttest.Must(t, err)
					nfttest.Must(t, netlink.LinkSetMaster(link, bridge))
				}
				err := os.WriteFile("/proc/sys/net/bridge/bridge-nf-call-iptables", []byte(tc.filters), 0)
				if errors.Is(err, os.ErrNotExist) {
					t.Skip("this kernel does not filter what bridges pass on")
				}
				nfttest.Must(t, err)
			})
			s := nfttest.InState(false, "", 0)
			if s.Interface = "br0"; tc.stealth {
				s = stealthy(s)
			}
			leased(t, w.plane(), 1, s)
			if got := hears(t, guest, others, s.MAC); got != tc.passes {
				t.Errorf("the other nodes hear the guest: %v", got)
			}
			if found := w.bad("guests", s); len(found) == 0 != tc.passes {
				t.Errorf("found %+v", found)
			}
		})
	}
}

// hears reports whether a datagram to the shared address and a MAC gets from one host to another.
func hears(t *testing.T, from, to *nfttest.Namespace, mac net.HardwareAddr) bool {
	t.Helper()
	open := func(n *nfttest.Namespace) (conn *packet.Conn, own net.HardwareAddr) {
		n.Do(func() {
			ifi, err := net.InterfaceByName("e0")
			nfttest.Must(t, err)
			conn, err = packet.Listen(ifi, packet.Raw, unix.ETH_P_ALL, nil)
			nfttest.Must(t, err)
			own = ifi.HardwareAddr
		})
		t.Cleanup(func() { conn.Close() })
		return conn, own
	}
	out, own := open(from)
	in, _ := open(to)
	frame := nfttest.UDPTo(nfttest.ClientOf(false, ownAll().Hash, 3, 0), 80).Frames(own, mac)[0]
	_, err := out.WriteTo(frame, &packet.Addr{HardwareAddr: mac})
	nfttest.Must(t, err)
	nfttest.Must(t, in.SetReadDeadline(time.Now().Add(300*time.Millisecond)))
	for b := make([]byte, 2000); ; {
		n, _, err := in.ReadFrom(b)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return false
		}
		nfttest.Must(t, err)
		if bytes.Equal(b[:n], frame) {
			return true
		}
	}
}
