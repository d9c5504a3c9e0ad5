package e2e

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// serveByWorkers starts a web server with four workers. Further clients wait in its queue. The path of a
// request says how long it takes, as in /5s.
func serveByWorkers(t *testing.T, n *lab.Node) {
	t.Helper()
	ln, err := n.Listen("tcp", ":80")
	require.NoError(t, err)
	t.Cleanup(func() { ln.Close() })
	for range 4 {
		go func() {
			for {
				conn, err := ln.Accept()
				if err != nil {
					return
				}
				if r, err := http.ReadRequest(bufio.NewReader(conn)); err == nil {
					takes, _ := time.ParseDuration(r.URL.Path[1:])
					_ = conn.SetReadDeadline(time.Now().Add(takes))
					_, _ = conn.Read(make([]byte, 1)) // the work ends when its client leaves
					_, _ = io.WriteString(conn, "HTTP/1.0 200 OK\r\n\r\n")
				}
				conn.Close()
			}
		}()
	}
}

// askWorkers sends a request that takes some time, and reports whether it is answered before ctx ends.
func askWorkers(ctx context.Context, c *lab.Client, source netip.Addr, takes time.Duration) bool {
	var conn net.Conn
	if err := c.Do(func() (err error) {
		d := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(source, 0))}
		conn, err = d.DialContext(ctx, "tcp", netip.AddrPortFrom(serviceAddr, webPort).String())
		return err
	}); err != nil {
		return false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	fmt.Fprintf(conn, "GET /%v HTTP/1.0\r\n\r\n", takes)
	answer, _ := io.ReadAll(conn)
	return len(answer) > 0
}

// The same load runs without a check, and with those that `init` writes, at a faster pace. The checks move
// no bucket, so they fail no further request.
func TestChecksDoNoHarmUnderLoad(t *testing.T) {
	longTest(t)
	takePlaces(t, heavyLab)
	const requests = 12 // of each small client, one a second
	for name, tt := range map[string]struct {
		busy, small int           // parallel requests of one busy client; other clients
		takes       time.Duration // a request of those
	}{
		"one busy client":        {busy: 8, small: 30},
		"all servers overloaded": {small: 48, takes: 400 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			service := web("sourceip", "tcp/80")
			service.Initial = true
			l := newEmptyLab(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": service}})
			for _, n := range l.Nodes {
				serveByWorkers(t, n)
			}
			startAgents(t, l)
			awaitFirstMoves(t, l)
			operator, client := l.Nodes[0], l.Clients[0]
			run := func() int64 {
				ctx, stop := context.WithCancel(t.Context())
				var busy, small sync.WaitGroup
				var failed atomic.Int64
				for range tt.busy {
					busy.Go(func() {
						for ctx.Err() == nil {
							askWorkers(ctx, client, client.Source(tt.small), 5*time.Second)
						}
					})
				}
				for i := range tt.small {
					small.Go(func() {
						time.Sleep(time.Second + time.Duration(i)*time.Second/time.Duration(tt.small)) // an even rate
						for range requests {
							second, cancel := context.WithTimeout(ctx, time.Second)
							if !askWorkers(second, client, client.Source(i), tt.takes) {
								failed.Add(1)
							}
							<-second.Done()
							cancel()
						}
					})
				}
				small.Wait()
				stop()
				busy.Wait()
				return failed.Load()
			}
			owners := ownersOf(t, operator, "web")
			without := run()
			command(t, operator, "service", "set", "web", "--yes",
				`check=[{socket: tcp/80}, {http: "http://127.0.0.1/", interval: 1s, timeout: 300ms, rise: 1}]`)
			whole(t, l, formLimit)
			with := run()
			t.Logf("of %d requests, %d failed without a check and %d with it: %.2f", requests*tt.small, without, with, float64(with)/float64(without))
			assert.NotZero(t, without, "no server was overloaded")
			busy := strings.Contains(command(t, operator, "status"), "its server for web is overloaded")
			for _, n := range l.Nodes {
				if strings.Contains(n.Log(), "health check failed") {
					t.Errorf("%s failed its check", n.Name)
				}
			}
			if moved := !slices.Equal(owners, ownersOf(t, operator, "web")); moved || !busy {
				t.Errorf("buckets moved: %v; a server was reported as busy: %v", moved, busy)
			}
		})
	}
}

// A server that is stopped under load has connections, and perhaps requests in hand. It is not taken for a busy
// one, which would keep its clients for longer than this test waits.
func TestAStoppedServerIsNotBusy(t *testing.T) {
	t.Parallel()
	service := web("sourceip", "tcp/80")
	service.Check = map[string]any{"socket": "tcp/80"}
	c := &checkedCluster{t: t, servers: map[string]*load.Server{}, Lab: newEmptyLab(t, lab.Options{Nodes: 2, Services: map[string]lab.Service{"web": service}})}
	for _, n := range c.Nodes {
		c.serve(n)
	}
	startAgents(t, c.Lab)
	news, open := newConnections(c.Lab), openConnections(c.Lab)
	news.Rate, open.Timeout = 50, time.Minute
	generate(t, c.Lab, news)
	wait(t, generate(t, c.Lab, open))
	require.NoError(t, c.servers[c.Nodes[0].Name].Signal(unix.SIGSTOP))
	shareBecomes(t, c.Nodes[1], c.Nodes[0].Name, func(own int) bool { return own == 0 })
	c.awaitStatus(c.Nodes[0], "hangs")
}

// The check is wrong, so it fails on all nodes, one after another.
func TestWhileAllFailOnlyADeadServerLosesItsShareP36(t *testing.T) {
	t.Parallel()
	c := newCheckedCluster(t, 3, web("sourceip", "tcp/80"))
	dead, last := c.Nodes[0], c.Nodes[2]
	for _, n := range c.Nodes {
		c.setAlive(n, false)
		c.awaitStatus(n, "status is 503")
	}
	shareBecomes(t, last, dead.Name, func(own int) bool { return own >= 1024/3 })
	require.NoError(t, c.servers[dead.Name].Close())
	shareBecomes(t, last, dead.Name, func(own int) bool { return own == 0 })
	c.awaitStatus(dead, "connection refused")
	allAnswered(t, c.Lab, oneRequestEach(c.Lab, load.HTTP, webPort))
}

// One node's server started before the virtual IP was there, and bound the addresses that it found.
func TestASocketCheckWantsTheVirtualIP(t *testing.T) {
	t.Parallel()
	for name, initial := range map[string]bool{"file": false, "stored": true} {
		t.Run(name, func(t *testing.T) {
			service := web("sourceip", "tcp/80")
			service.Initial, service.Check = initial, map[string]any{"socket": "tcp/80", "interval": checkEvery.String()}
			c := &checkedCluster{t: t, Lab: newEmptyLab(t, lab.Options{Nodes: 2, Services: map[string]lab.Service{"web": service}})}
			early := c.Nodes[0]
			serveOn(t, c.Nodes[1])
			bind := func(address netip.Addr) {
				ln, err := early.Listen("tcp", netip.AddrPortFrom(address, webPort).String())
				require.NoError(t, err)
				t.Cleanup(func() { ln.Close() })
			}
			bind(early.Port.Addr)
			require.NoError(t, c.StartAll())
			c.awaitStatus(early, "no server listens on tcp/80 at "+serviceAddr.String())
			shareBecomes(t, early, c.Nodes[1].Name, func(own int) bool { return own == 1024 })
			bind(serviceAddr)
			whole(t, c.Lab, formLimit)
		})
	}
}

// A node's own programs reach the other node while its server fails. Its check of the virtual IP does not.
func TestChecksAreNeverRedirected(t *testing.T) {
	t.Parallel()
	service := web("sourceip", "tcp/80")
	service.LocalClients = "redirect"
	service.Check = map[string]any{"http": "http://" + serviceAddr.String() + "/alive.html", "interval": "50ms", "timeout": "10s", "rise": 1}
	c := &checkedCluster{t: t, servers: map[string]*load.Server{}, Lab: newEmptyLab(t, lab.Options{Nodes: 2, Services: map[string]lab.Service{"web": service}})}
	for _, n := range c.Nodes {
		c.setAlive(n, true)
		c.serve(n)
	}
	startAgents(t, c.Lab)
	ill := c.Nodes[0]
	passes := strings.Count(ill.Log(), "health check passed")
	c.setAlive(ill, false)
	for range 10 { // each takes longer than an interval
		awaitAnswers(t, ill.Namespace, serviceAddr, load.HTTP, netip.AddrPortFrom(serviceAddr, webPort), c.Nodes[1].Name)
	}
	assert.LessOrEqual(t, strings.Count(ill.Log(), "health check passed"), passes, "the other node's server has passed the check")
	c.setAlive(ill, true)
	whole(t, c.Lab, formLimit)
}
