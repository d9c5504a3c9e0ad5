package lab

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// ask sends a question to an echo server from the client's i-th source address.
func ask(c *Client, i int, address string) (string, error) {
	var text []byte
	err := c.Do(func() error {
		d := net.Dialer{
			LocalAddr: &net.TCPAddr{IP: c.Source(i).AsSlice()}, Timeout: 200 * time.Millisecond, FallbackDelay: -1,
		}
		conn, err := d.Dial("tcp", address)
		if err != nil {
			return err
		}
		defer conn.Close()
		text, err = io.ReadAll(conn)
		return err
	})
	return string(text), err
}

// serveEcho starts an echo server on every node.
func serveEcho(t *testing.T, l *Lab) {
	t.Helper()
	for _, n := range l.Nodes {
		_, err := n.Namespace.Start(Command{Role: "echo", Args: []string{n.Name}, Log: n.Path("echo.log")})
		require.NoError(t, err)
	}
}

// Every node answers at its own address, for every source address of the client.
func TestEveryNodeIsReachedFromManySources(t *testing.T) {
	l := Start(t, Options{Nodes: 3, Clients: 2})
	serveEcho(t, l)
	for _, c := range l.Clients {
		for _, n := range l.Nodes {
			for _, i := range []int{0, 999, 65533} {
				address := net.JoinHostPort(n.Port.Addr.String(), "7")
				Eventually(t, time.Minute, "ask "+n.Name+" from "+c.Source(i).String(), func() error {
					got, err := ask(c, i, address)
					if err == nil && got != n.Name {
						t.Fatalf("%s answered as %q", n.Name, got)
					}
					return err
				})
			}
		}
	}
}

func TestIPv6IsReachedAtOnce(t *testing.T) {
	l := Start(t, Options{Nodes: 1, Clients: 1})
	serveEcho(t, l)
	Eventually(t, time.Minute, "dial over IPv6", func() error {
		conn, err := l.Clients[0].Dial(t.Context(), "tcp", net.JoinHostPort(l.Nodes[0].Port.IPv6.String(), "7"))
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// reach sends a datagram from one node to port 9 of another, in the segment of the agents.
func reach(t *testing.T, from, to *Node) bool {
	t.Helper()
	in, err := to.ListenPacket("udp", net.JoinHostPort(to.Cluster.Addr.String(), "9"))
	require.NoError(t, err)
	defer func() { _ = in.Close() }()
	out, err := from.Dial(t.Context(), "udp", in.LocalAddr().String())
	require.NoError(t, err)
	defer out.Close()
	_, err = out.Write([]byte("x"))
	require.NoError(t, err)
	require.NoError(t, in.SetReadDeadline(time.Now().Add(100*time.Millisecond)))
	_, _, err = in.ReadFrom(make([]byte, 1))
	return err == nil
}

// A cut loses the frames of one direction and no others, until it is healed.
func TestCutIsOneWay(t *testing.T) {
	for _, apart := range []bool{false, true} {
		l := Start(t, Options{Nodes: 3, Apart: apart})
		a, b, c := l.Nodes[0], l.Nodes[1], l.Nodes[2]
		// ARP needs both directions: fill the ARP caches first.
		for _, pair := range [][2]*Node{{a, b}, {b, a}, {a, c}, {c, a}, {b, c}, {c, b}} {
			if !reach(t, pair[0], pair[1]) {
				t.Fatalf("%s does not reach %s", pair[0].Name, pair[1].Name)
			}
		}
		require.NoError(t, l.Cut(a.Cluster, b.Cluster))
		if reach(t, a, b) || !reach(t, b, a) || !reach(t, a, c) {
			t.Errorf("apart=%v: the cut is not just from %s to %s", apart, a.Name, b.Name)
		}
		require.NoError(t, l.Isolate(c))
		if reach(t, c, a) || reach(t, b, c) {
			t.Errorf("apart=%v: %s is not isolated", apart, c.Name)
		}
		require.NoError(t, l.Heal())
		if !reach(t, a, b) || !reach(t, c, a) {
			t.Errorf("apart=%v: still cut after healing", apart)
		}
	}
}

func TestUnplugTakesTheCarrier(t *testing.T) {
	l := Start(t, Options{Nodes: 2})
	n := l.Nodes[0]
	carrier := func() error {
		return n.Do(func() error {
			ifi, err := net.InterfaceByName("eth1")
			if err == nil && ifi.Flags&net.FlagRunning == 0 {
				err = errors.New("no carrier")
			}
			return err
		})
	}
	Eventually(t, time.Minute, "carrier", carrier)
	require.NoError(t, n.Port.Unplug())
	Eventually(t, time.Minute, "carrier lost", func() error {
		if carrier() == nil {
			return errors.New("carrier is up")
		}
		return nil
	})
	require.NoError(t, n.Port.Replug())
	Eventually(t, time.Minute, "carrier back", carrier)
}

// Only the switch of this lab has snooping and a querier.
func TestSnoopingIsSelectable(t *testing.T) {
	for _, snooping := range []bool{false, true} {
		l := Start(t, Options{Snooping: snooping})
		for attribute, want := range map[string]bool{"multicast_snooping": snooping, "multicast_querier": snooping} {
			err := l.switches.onThread(func() error {
				text, err := os.ReadFile("/sys/class/net/service/bridge/" + attribute)
				if got := strings.TrimSpace(string(text)) == "1"; err == nil && got != want {
					t.Errorf("snooping=%v: %s is %v", snooping, attribute, got)
				}
				return err
			})
			require.NoError(t, err)
		}
	}
}

func TestProcessEndsAsAsked(t *testing.T) {
	l := Start(t, Options{Nodes: 1})
	n := l.Nodes[0]
	start := func() *Process {
		log := n.Path("wait.log")
		require.NoError(t, os.RemoveAll(log))
		p, err := n.Namespace.Start(Command{Role: "wait", Log: log})
		require.NoError(t, err)
		Eventually(t, time.Minute, "process waits", func() error {
			text, err := os.ReadFile(log)
			if err == nil && len(text) == 0 {
				err = errors.New("not yet")
			}
			return err
		})
		return p
	}
	if status, err := start().Stop(5 * time.Second); err != nil || status != 3 {
		t.Errorf("stop: status %d, %v", status, err)
	}
	p := start()
	assert.NoError(t, p.Kill())
	if status, err := p.Wait(context.Background()); err != nil || status != 128+9 {
		t.Errorf("kill: status %d, %v", status, err)
	}
	p = start()
	n.Close()
	if status, err := p.Wait(t.Context()); err != nil || status != 128+9 {
		t.Errorf("namespace closed: status %d, %v", status, err)
	}
	assert.ErrorIs(t, n.Do(func() error { return nil }), ErrClosed, "Do in a closed namespace")
}

// Go never ends the main thread. A namespace on it would never go away, and neither would its
// processes.
func TestNamespacesKeepOffTheMainThread(t *testing.T) {
	var group errgroup.Group
	for range 64 {
		group.Go(func() error {
			n, err := NewNamespace("any")
			if err != nil {
				return err
			}
			defer n.Close()
			return n.onThread(func() error {
				if unix.Gettid() == unix.Getpid() {
					return errors.New("served by the main thread")
				}
				return nil
			})
		})
	}
	assert.NoError(t, group.Wait())
}
