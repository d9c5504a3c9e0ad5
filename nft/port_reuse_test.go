package nft

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/internal/sockets"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
	"earshot/nft/sysctl"
)

// A conntrackCase is a situation in which a node knows its connections only by conntrack.
type conntrackCase struct {
	state        string
	grace, lease bool
}

func conntrackCases() []conntrackCase {
	all := []conntrackCase{{state: "own", grace: true}, {state: "spared", grace: true, lease: true}, {state: "fenced", grace: true, lease: true}}
	for _, state := range []string{"inherit", "take", "drain"} {
		all = append(all, conntrackCase{state: state, lease: true}, conntrackCase{state: state, grace: true, lease: true})
	}
	return all
}

func (s conntrackCase) enter(t *testing.T, p *Plane, v6 bool) {
	service := graced(v6, s.state)
	service.Grace = s.grace
	require.NoError(t, p.Apply(nfttest.WithQueue(2, service)))
	if s.lease {
		leaseLong(t, p)
	} else {
		require.NoError(t, p.EndLease())
	}
}

// watchResets returns a function that reports whether a reset has left the node since this call.
func (f *planeFixture) watchResets() func() bool {
	_, err := f.Node.NFT("table inet resets {\nchain leaving {\ntype filter hook postrouting priority 2000\ntcp flags & rst != 0 counter\n}\n}\n", "-f", "-")
	require.NoError(f.T, err)
	return func() bool {
		out, err := f.Node.NFT("", "list", "table", "inet", "resets")
		require.NoError(f.T, err)
		return !strings.Contains(out, "packets 0 ")
	}
}

// closeByClient leaves no socket on the node: TIME_WAIT is the client's.
func (c connPair) closeByClient(t *testing.T) {
	t.Helper()
	for _, way := range [][2]net.Conn{{c.client, c.server}, {c.server, c.client}} {
		require.NoError(t, way[0].(*net.TCPConn).CloseWrite())
		require.NoError(t, way[1].SetReadDeadline(time.Now().Add(20*time.Second)))
		_, err := io.ReadAll(way[1])
		require.NoError(t, err)
	}
}

// closeAndExpire has only the server close a connection, and waits until its socket is gone.
func (f *planeFixture) closeAndExpire(c connPair) {
	f.Node.Do(func() { require.NoError(f.T, sysctl.Write("net/ipv4/tcp_max_tw_buckets", 0)) }) // it expires at once
	// If the client's ACK meets the socket while it is locked, the socket stays whole until this timeout.
	f.Node.Do(func() { require.NoError(f.T, sysctl.Write("net/ipv4/tcp_fin_timeout", 1)) })
	require.NoError(f.T, c.server.Close())
	f.awaitSocket(c, 0)
}

// awaitSocket waits for a state of the server's socket. State 0 is its end.
func (f *planeFixture) awaitSocket(c connPair, state sockets.States) {
	nfttest.Eventually(f.T, fmt.Sprintf("the socket has state %#x", state), func() (is bool) {
		f.Node.Do(func() { is = sockets.StateOf(c.flow().Server, c.flow().Client) == state })
		return is
	})
}

// sendAfterPause sends a segment when the rules have forgotten the last one.
func (f *planeFixture) sendAfterPause(o *nfttest.Observer, segment nfttest.Packet) {
	set := "reused"
	if segment.From.Addr().Is6() {
		set += "6"
	}
	nfttest.Eventually(f.T, "the client has paused", func() bool {
		out, err := f.Node.NFT("", "list", "set", "inet", "earshot", set)
		require.NoError(f.T, err)
		return !strings.Contains(out, "elements")
	})
	assert.Equal(f.T, 1, o.Passed(segment), "%+v is dropped", segment)
}

// repeatUntil retransmits as a client does. Conntrack may find the reset of a made-up segment invalid, and then rule G7
// holds it back for a lease.
func (f *planeFixture) repeatUntil(hasReset func() bool, o *nfttest.Observer, segment nfttest.Packet) {
	nfttest.Eventually(f.T, "a client that retransmits is reset", func() bool {
		f.sendAfterPause(o, segment)
		return hasReset()
	})
}

// The node has missed the SYN with which a client has used its port again, with another node.
func TestAnEndedConnectionResetsNoLaterOneG9(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		alone := conntrackCase{state: "own", grace: true, lease: true}
		for _, s := range append(conntrackCases(), alone) {
			f := newPlaneFixture(t)
			p := f.plane()
			leased(t, p, 1, graced(v6, "own"))
			// Otherwise it depends on the kernel and on the sequence numbers whether conntrack matches the later connection.
			f.Node.Do(func() { require.NoError(t, sysctl.Write("net/netfilter/nf_conntrack_tcp_be_liberal", 1)) })
			closed := f.connected(v6)
			f.change(func(c *nftables.Conn) { c.FlushRuleset() }) // its entry falls back to the kernel's timeouts
			p.Resync()
			leased(t, p, 1, graced(v6, "own"))
			closed.closeByClient(t)
			o := f.Observer()
			aborted := f.Handshake(o, nfttest.ClientOf(v6, ownAll().Hash, 3, 0))
			aborted.Flags, aborted.Payload = nfttest.RST, nil
			o.Passed(aborted)

			s.enter(t, p, v6)
			hasReset := f.watchResets()
			for _, client := range []netip.AddrPort{closed.flow().Client, aborted.From} {
				if o.Passed(nfttest.TCPTo80(client, nfttest.ACK)) != 1 {
					t.Errorf("%+v: the segment is dropped, and so would be the last ACK of every connection", s)
				}
			}
			data := nfttest.TCPTo80(aborted.From, nfttest.ACK|nfttest.PSH)
			data.Payload = []byte("x")
			for range 2 { // the other node's connection has lost a segment
				f.sendAfterPause(o, data)
			}
			if s == alone {
				f.repeatUntil(hasReset, o, data)
			} else if hasReset() {
				t.Errorf("%+v: a client that another node serves is reset", s)
			}
		}
	})
}

// The node has also missed the client's end of the earlier connection. Its own socket has expired since.
func TestAHalfClosedConnectionResetsNoLaterOneG9(t *testing.T) {
	t.Parallel()
	kinds := []struct {
		flags uint8
		size  int
		acked uint32
	}{{flags: nfttest.ACK, size: 0, acked: 500}, {flags: nfttest.ACK | nfttest.PSH, size: 1, acked: 0}, {flags: nfttest.ACK, size: 500, acked: 0}}
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		for i, s := range conntrackCases() {
			f, kind := newPlaneFixture(t), kinds[i%len(kinds)]
			p := f.plane()
			leased(t, p, 1, graced(v6, "own"))
			f.Node.Do(func() { require.NoError(t, sysctl.Write("net/netfilter/nf_conntrack_tcp_be_liberal", 1)) })
			c := f.connected(v6)
			f.closeAndExpire(c)
			segment := nfttest.TCPTo80(c.flow().Client, kind.flags)
			segment.Payload = make([]byte, kind.size)
			s.enter(t, p, v6)
			o, hasReset := f.Observer(), f.watchResets()
			for range 2 {
				segment.Seq += uint32(kind.size)
				segment.Ack += kind.acked
				f.sendAfterPause(o, segment)
			}
			if hasReset() {
				t.Errorf("%+v, %+v: a client that another node serves is reset", s, kind)
			}
			if kind.size > 0 { // an ACK is too late: the dropped reset has closed the entry
				f.repeatUntil(hasReset, o, segment)
			}
		}
	})
}

// A client that only writes learns of the end by a reset.
func TestAClientThatWritesToAClosedSocketIsResetG9(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		for _, s := range conntrackCases() {
			f := newPlaneFixture(t)
			p := f.plane()
			leased(t, p, 1, graced(v6, "own"))
			c := f.connected(v6)
			s.enter(t, p, v6)
			require.NoError(t, c.server.Close())
			err := c.client.SetWriteDeadline(time.Now().Add(20 * time.Second))
			for err == nil {
				_, err = c.client.Write([]byte("x"))
			}
			if !errors.Is(err, syscall.EPIPE) && !errors.Is(err, syscall.ECONNRESET) {
				t.Fatalf("%+v: no reset: %v", s, err)
			}
		}
	})
}

// The first keepalive must get the reset: the entry ends with that, also if it is dropped.
func TestAKeepaliveToAClosedSocketIsResetG9(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		var hasReset []func() bool
		for _, s := range conntrackCases() {
			f := newPlaneFixture(t)
			p := f.plane()
			leased(t, p, 1, graced(v6, "own"))
			c := f.connected(v6)
			s.enter(t, p, v6)
			hasReset = append(hasReset, f.watchResets())
			f.closeAndExpire(c)
			require.NoError(t, c.client.(*net.TCPConn).SetKeepAlivePeriod(time.Second))
		}
		for i, s := range conntrackCases() {
			nfttest.Eventually(t, fmt.Sprintf("%+v: a reset", s), hasReset[i])
		}
	})
}

// A closed socket gives up without a segment if its FIN gets no ACK. Until then, it needs its entry.
func TestTheEntryOfAClosedSocketIsRestoredAsEndedG8G9(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p, s := f.plane(), graced(v6, "drain")
		leased(t, p, 1, graced(v6, "own"))
		c := f.connected(v6)
		// The FIN is lost. Conntrack sees none, as after the last retransmission.
		_, err := f.Node.NFT("table inet unseen {\nchain leaving {\ntype filter hook output priority -300\ntcp flags & fin != 0 notrack\n}\n}\n", "-f", "-")
		require.NoError(t, err)
		_, err = f.Client.NFT("table inet deaf {\nchain arriving {\ntype filter hook input priority 0\ntcp sport 80 drop\n}\n}\n", "-f", "-")
		require.NoError(t, err)
		require.NoError(t, c.server.Close())
		f.awaitSocket(c, sockets.FinWait1)
		require.NoError(t, p.RemoveFlows([]spec.Flow{c.flow()}))
		_, err = p.flows.Restore([]spec.Service{s}, map[string]hashmode.Set{s.Name: all16()})
		require.NoError(t, err)
		leased(t, p, 2, s)
		f.Node.Do(func() { require.NoError(t, sysctl.Write("net/ipv4/tcp_orphan_retries", 1)) })
		f.awaitSocket(c, 0)
		o, hasReset := f.Observer(), f.watchResets()
		f.sendAfterPause(o, nfttest.TCPTo80(c.flow().Client, nfttest.ACK))
		assert.False(t, hasReset(), "a client that another node serves is reset")
	})
}

// A closed socket outlasts its conntrack entry by seconds. A restored entry would outlast the socket by an hour.
func TestAClosedSocketGetsNoEntryG8(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p, s := f.plane(), graced(v6, "own")
		leased(t, p, 1, s)
		c := f.connected(v6)
		restored := func() int {
			require.NoError(t, p.RemoveFlows([]spec.Flow{c.flow()}))
			n, err := p.flows.Restore([]spec.Service{s}, map[string]hashmode.Set{s.Name: all16()})
			require.NoError(t, err)
			return n
		}
		waitsForFIN := func() (is bool) {
			f.Node.Do(func() { is = sockets.StateOf(c.flow().Server, c.flow().Client) == sockets.FinWait2 })
			return is
		}
		require.NoError(t, c.server.(*net.TCPConn).CloseWrite())
		nfttest.Eventually(t, "the server's FIN is acknowledged", waitsForFIN)
		assert.Equal(t, 1, restored(), "a server that still reads gets no entry")
		require.NoError(t, c.server.Close())
		// A child of a parallel test holds the socket until its exec.
		nfttest.Eventually(t, "no entry is restored", func() bool { return restored() == 0 })
		assert.True(t, waitsForFIN(), "the closed socket has got an entry until it expired")
	})
}
