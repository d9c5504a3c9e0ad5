//go:build machines

package machines

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"codeberg.org/miekg/dns"
	"codeberg.org/miekg/dns/dnsutil"
	"github.com/stretchr/testify/require"
)

// serveSlowUpstream has the gateway answer each query after 3 s, and the machines' image forward slow.test to it.
func (l *Lab) serveSlowUpstream() {
	conn, err := l.Wire.Clients[0].ListenPacket("udp", Gateway+":53")
	require.NoError(l.t, err)
	answer := func(_ context.Context, w dns.ResponseWriter, query *dns.Msg) {
		l.Lasts(3 * time.Second)
		_, _ = dnsutil.SetReply(new(dns.Msg), query).WriteTo(w) // the client reports a loss
	}
	started := make(chan struct{})
	server := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(answer), NotifyStartedFunc: func(context.Context) { close(started) }}
	go func() { _ = server.ListenAndServe() }() // it cannot fail with an open socket
	<-started
	l.t.Cleanup(func() { server.Shutdown(context.Background()) })
	l.Each(func(m *Machine) {
		m.Write("/srv/image/etc/dnsmasq.conf", "server=/slow.test/"+Gateway+"\naddress=/localhost/127.0.0.1\nlocal=/node.test/\n")
		m.importServer()
	})
}

// resolve sends one datagram from an address of the first client, and never repeats it.
func (l *Lab) resolve(from netip.Addr, server, name string) error {
	client := dns.Client{Transport: &dns.Transport{Dialer: &net.Dialer{LocalAddr: &net.UDPAddr{IP: from.AsSlice()}}, ReadTimeout: 8 * time.Second}}
	return l.Wire.Clients[0].Do(func() error {
		reply, _, err := client.Exchange(context.Background(), dns.NewMsg(name, dns.TypeA), "udp", net.JoinHostPort(server, "53"))
		if err == nil && reply.Rcode != dns.RcodeSuccess {
			return errors.New(dns.RcodeToString[reply.Rcode])
		}
		return err
	})
}

// resolveAll sends 20 queries a second, of which every fifth is slow. stop lets each address ask once more.
func (l *Lab) resolveAll(t *testing.T) (stop func()) {
	var queries sync.WaitGroup
	stopping := make(chan struct{})
	queries.Go(func() {
		sent := 0
		for left := addresses; left > 0; sent++ {
			from, name := sources(0)[sent%addresses], "node.test."
			if sent%5 == 0 {
				name = fmt.Sprintf("%d.slow.test.", time.Now().UnixNano())
			}
			queries.Go(func() {
				began := time.Now()
				err := l.resolve(from, VIP, name)
				if err != nil {
					t.Errorf("%s %s: %v", clock(began), name, err)
				}
			})
			l.Lasts(50 * time.Millisecond)
			select {
			case <-stopping:
				left--
			default:
			}
		}
		t.Logf("%d queries", sent)
	})
	return func() {
		close(stopping)
		queries.Wait()
	}
}

// neighbour is a container that resolves a name all the time, and logs each result.
const neighbour = "docker run -d --name client --network apps --dns " + VIP + " --dns 192.168.56.11 --dns 192.168.56.12 server " +
	"sh -c 'while sleep 0.2; do nslookup -type=a node.test >/dev/null && echo answered || echo FAILED; done'"

func TestTheDNSPairInDocker(t *testing.T) {
	t.Parallel()
	t.Run("host network", func(t *testing.T) {
		testDNSPair(t, func(r *pageRunner) { r.follow("containers.md#Two DNS servers in Docker") }, "bridge", "apps")
	})
	t.Run("published", func(t *testing.T) {
		testDNSPair(t, func(r *pageRunner) { r.follow("containers.md#Published UDP ports") }, "bridge", "apps", "root_default")
	})
}

// testDNSPair follows a section of the manual. Containers in some of Docker's networks are among the clients.
func testDNSPair(t *testing.T, setUp func(*pageRunner), networks ...string) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2, Docker: true})
	l.serveSlowUpstream()
	r := pairPageRunner(l)
	setUp(r)
	if strings.Contains(r.printed, "warning") || strings.Contains(r.printed, "unchecked") {
		t.Errorf("the commands print\n%s", r.printed)
	}
	l.AwaitShares()
	l.RunAll("docker network create apps")
	l.Step("slow answers arrive", func(t *testing.T) { l.resolveAll(t)() })
	l.Step("other containers are clients", func(*testing.T) {
		for _, network := range networks {
			l.RunAll("docker run --rm --network " + network + " --dns " + VIP + " server nslookup -type=a node.test")
		}
	})
	l.Step("an update fails no query", func(t *testing.T) {
		defer l.resolveAll(t)()
		l.RunAll(neighbour)
		for _, m := range l.Nodes {
			r := pageRunner{t: t, machines: map[string]*Machine{"n1": m}}
			r.follow("containers.md#Update a server's container")
			l.AwaitShares()
		}
		for _, m := range l.Nodes {
			log := m.Run("docker logs client | sort | uniq -c")
			t.Log(log)
			if strings.Contains(log, "FAILED") || !strings.Contains(log, "answered") {
				t.Errorf("a container on %s has missed answers", m.Name)
			}
		}
	})
}

func TestCommandsNameDockersProxy(t *testing.T) {
	t.Parallel()
	const vip6, client6 = "fd00:56::20", "fd00:56::1"
	l := Start(t, Options{Nodes: 1, Docker: true})
	m := l.Nodes[0]
	has := func(text string, want ...string) {
		t.Helper()
		out := strings.Join(strings.Fields(text), " ")
		for _, words := range want {
			if !strings.Contains(out, words) {
				t.Errorf("the output lacks %q: %s", words, out)
			}
		}
	}
	require.NoError(l.t, l.Wire.Clients[0].AddAddress(client6+"/64"))
	m.Run("ip address add fd00:56::11/64 nodad dev " + Device)
	m.Run("docker run -d --name dns -p 53:53/udp server")
	has(m.Run("earshot init "+VIP+" udp/53"), "other containers on this node get no answer", "--network host")
	has(m.Run("earshot service add "+vip6+" udp/53 --name dns6 check=none --yes"), "publish the port on "+vip6)

	serve := func(options string) {
		t.Helper()
		m.Run("docker rm -f dns && docker run -d --name dns " + options + " server")
		l.Eventually("an IPv6 client is served", func() error { return l.resolve(netip.MustParseAddr(client6), vip6, "node.test.") })
	}
	serve("--network host")
	serve("-p [" + vip6 + "]:53:53/udp")

	l.Logf("IPv6 reaches the container by DNAT")
	m.ConfigureDocker(`{"userland-proxy": false, "ipv6": true, "fixed-cidr-v6": "fd00:d0c::/64", "ip6tables": true, "experimental": true}`)
	serve("-p 53:53/udp")
	l.restore()
	// A query to the former container may still time out.
	var checked string
	l.Eventually("earshot check passes", func() (err error) {
		checked, err = m.Try("earshot check --verbose")
		return err
	})
	has(checked, "answers at "+VIP, "answers at "+vip6)
}
