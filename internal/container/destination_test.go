package container

import (
	"math"
	"net"
	"net/netip"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/sockets"
)

func TestAProcessThatEndsHidesNoServer(t *testing.T) {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	var behindPasta destination
	behindPasta.at = netip.AddrPortFrom(netip.Addr{}, netip.MustParseAddrPort(listener.Addr().String()).Port())

	const ended = sockets.Process(math.MaxInt32)
	self := sockets.Process(os.Getpid())
	server := namespace{self, inodeOf(self.Net(markFile))}
	other := namespace{ended, server.id + 1}
	type result struct {
		inside        namespace
		empty, unsure bool
	}
	for name, tt := range map[string]struct {
		first, second []namespace
		want          result
	}{
		"another container ends":         {[]namespace{other, server}, []namespace{server}, result{inside: server}},
		"a process beside the server":    {[]namespace{{ended, server.id}}, []namespace{server}, result{inside: server}},
		"the container is made anew":     {[]namespace{other}, []namespace{server}, result{inside: server}},
		"the only container ends":        {[]namespace{other}, nil, result{empty: true}},
		"the new census is not in time":  {[]namespace{other, server}, []namespace{other, server}, result{unsure: true}},
		"nothing ends, so no new census": {[]namespace{server}, []namespace{other}, result{inside: server}},
	} {
		recount := func() census { return census{namespaces: tt.second} }
		d := behindPasta.byPort(census{namespaces: tt.first}, recount, "tcp")
		got := result{d.inside, d.empty, d.unsure}
		assert.Equal(t, tt.want, got, name)
	}
}
