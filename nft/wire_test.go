package nft

import (
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/mdlayher/ethernet"
	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/require"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// A tap reads what comes to the client.
type tap struct {
	f    *planeFixture
	v6   bool
	conn *packet.Conn
}

func (f *planeFixture) listen(v6 bool) *tap {
	f.T.Helper()
	conn, _ := f.Raw()
	return &tap{f, v6, conn}
}

// answers are the kinds of frames from the virtual IP since the last
// call, sorted: "mac" for what says that the address is at the cluster MAC,
// "echo", "own" for what the node itself sends from it. A frame from the node
// tells that all have come.
func (tp *tap) answers() []string {
	t := tp.f.T
	t.Helper()
	tp.f.Node.Do(func() {
		c, err := net.Dial("udp4", nfttest.ClientIP+":7777")
		require.NoError(t, err)
		defer c.Close()
		_, err = c.Write([]byte("mark"))
		require.NoError(t, err)
	})
	var kinds []string
	buf := make([]byte, 2000)
	require.NoError(t, tp.conn.SetReadDeadline(time.Now().Add(5*time.Second)))
	for {
		n, from, err := tp.conn.ReadFrom(buf)
		require.NoError(t, err)
		if from.(*packet.Addr).HardwareAddr.String() != tp.f.NodeMAC.String() {
			continue
		}
		switch kind := kindOf(t, buf[:n], tp.v6); kind {
		case "mark":
			slices.Sort(kinds)
			return slices.Compact(kinds)
		case "":
		default:
			kinds = append(kinds, kind)
		}
	}
}

func kindOf(t testing.TB, f []byte, v6 bool) string {
	var frame ethernet.Frame
	require.NoError(t, frame.UnmarshalBinary(f))
	shared := nfttest.SharedIP(v6)
	if v6 == (frame.EtherType == ethernet.EtherTypeIPv6) { // ARP is IPv4's
		if mac := nfttest.ClaimedMAC(f, shared); mac != nil {
			if mac.String() != spec.DefaultMAC(shared).String() {
				return "mac " + mac.String()
			}
			return "mac"
		}
	}
	const eth, udpPort = 14, 2
	header, protocol, source := 20, 9, f[eth+12:eth+16]
	if frame.EtherType == ethernet.EtherTypeIPv6 {
		header, protocol, source = 40, 6, f[eth+8:eth+24]
	} else if frame.EtherType != ethernet.EtherTypeIPv4 {
		return ""
	}
	from, _ := netip.AddrFromSlice(source)
	switch body := f[eth+header:]; {
	case f[eth+protocol] == nfttest.ICMPOf(shared) && (body[0] == 0 || body[0] == 129) && from == shared:
		return "echo"
	case f[eth+protocol] != nfttest.UDP:
		return ""
	case int(body[udpPort])<<8|int(body[udpPort+1]) == 7777:
		return "mark"
	case int(body[udpPort])<<8|int(body[udpPort+1]) == 7778 && from == shared:
		return "own"
	}
	return ""
}

// speak has the node send from the virtual IP of its own accord.
func (f *planeFixture) speak(v6 bool) {
	f.T.Helper()
	f.Node.Do(func() {
		c, err := net.ListenPacket("udp", netip.AddrPortFrom(nfttest.SharedIP(v6), 0).String())
		require.NoError(f.T, err)
		defer c.Close()
		// Without a lease the kernel says "operation not permitted".
		_, _ = c.WriteTo([]byte("hello"), net.UDPAddrFromAddrPort(netip.AddrPortFrom(nfttest.ClientAddr(v6), 7778)))
	})
}
