package health

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func portOf(a net.Addr) uint16 { return netip.MustParseAddrPort(a.String()).Port() }

func TestASocketCheckFindsAStoppedAndAHungTCPServer(t *testing.T) {
	ln, err := net.Listen("tcp", ":0")
	require.NoError(t, err)
	defer ln.Close()
	spec := Spec{Kind: kindSocket, Target: fmt.Sprint("tcp/", portOf(ln.Addr()))}
	judges(t, spec, "")
	client, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", portOf(ln.Addr())))
	require.NoError(t, err)
	defer client.Close()
	judges(t, short(spec), "hangs")
	conn, err := ln.Accept()
	require.NoError(t, err)
	defer conn.Close()
	judges(t, spec, "")
	ln.Close()
	judges(t, spec, "no server listens on "+spec.Target) // an open connection is no listener
}

func TestASocketCheckFindsAStoppedAndAHungUDPServer(t *testing.T) {
	server, err := net.ListenPacket("udp4", ":0")
	require.NoError(t, err)
	defer server.Close()
	port := portOf(server.LocalAddr())
	spec := Spec{Kind: kindSocket, Target: fmt.Sprint(port, "/UDP")}
	judges(t, spec, "")
	_, err = server.WriteTo([]byte("x"), &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(port)})
	require.NoError(t, err)
	judges(t, short(spec), "hangs")
	_, _, err = server.ReadFrom(make([]byte, 1))
	require.NoError(t, err)
	judges(t, spec, "")
	server.Close()
	judges(t, spec, "no server listens")
}

func TestASocketOnLoopbackIsNoServer(t *testing.T) {
	port := netip.MustParseAddrPort(listen(t, hangs)).Port()
	judges(t, Spec{Kind: kindSocket, Target: fmt.Sprint("tcp/", port)}, "no server listens")
}

// The queues of a busy server are never empty. It passes when each of them has shrunk once.
func TestABusyServerPassesASocketCheck(t *testing.T) {
	for name, tt := range map[string]struct {
		looks  [][]uint32 // the queues of two sockets
		passes bool
	}{
		"busy":             {looks: [][]uint32{{5, 9}, {7, 8}, {6, 12}}, passes: true},
		"one worker hangs": {looks: [][]uint32{{5, 9}, {3, 9}, {0, 12}}, passes: false},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		look := 0
		err := socketProbe(port{"udp", 53}, func() (all []Listener, _ error) {
			for i, queued := range tt.looks[min(look, len(tt.looks)-1)] {
				all = append(all, Listener{Address: netip.MustParseAddrPort("0.0.0.0:53"), Inode: uint32(i), Queued: queued})
			}
			if look++; look > len(tt.looks) {
				cancel()
			}
			return all, nil
		})(ctx)
		cancel()
		assert.Equal(t, tt.passes, err == nil, "%s: %v", name, err)
	}
}

func TestListenersKnowTheirFamilies(t *testing.T) {
	for network, want := range map[string][2]bool{"tcp": {true, true}, "tcp4": {true, false}, "tcp6": {false, true}} {
		ln, err := net.Listen(network, ":0")
		require.NoError(t, err)
		all, err := Listeners("tcp", portOf(ln.Addr()))
		ln.Close()
		require.NoError(t, err, network)
		require.NotEmpty(t, all, network)
		var got [2]bool
		for _, l := range all {
			if l.Address.Addr().IsUnspecified() {
				got = [2]bool{l.Takes(netip.MustParseAddr("192.0.2.1")), l.Takes(netip.MustParseAddr("2001:db8::1"))}
			}
		}
		assert.Equal(t, want, got, "%s takes IPv4 and IPv6", network)
	}
}

func TestASocketCheckNeedsAPort(t *testing.T) {
	for _, target := range []string{"", "80", "tcp/0", "sctp/9", "udp/70000", "tcp/80-90", "127.0.0.1:80"} {
		assert.NotEmpty(t, (Spec{Kind: kindSocket, Target: target}).Problems(), "%q is accepted", target)
	}
}
