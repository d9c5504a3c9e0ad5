//go:build machines

package machines

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/e2e/load"
)

// A checkedServer is one way to run nginx or dnsmasq at a port whose protocol Earshot cannot guess.
type checkedServer struct {
	name, vip string
	port      uint16
	udp       bool
	publish   string // the value of -p, or "" for a server on the machine
}

func TestDockerServersFailTheirChecks(t *testing.T) {
	t.Parallel()
	const vip6 = "fd56::20"
	servers := []checkedServer{
		{name: "plain", vip: VIP, port: 3001},
		{name: "tcp", vip: VIP, port: 3000, publish: "3000:80"},
		{name: "bound", vip: VIP, port: 3002, publish: VIP + ":3002:80"},
		{name: "udp", vip: VIP, port: 5353, udp: true, publish: "5353:53/udp"},
		{name: "tcp6", vip: vip6, port: 3006, publish: "3006:80"},
		{name: "udp6", vip: vip6, port: 5356, udp: true, publish: "5356:53/udp"},
	}
	for name, daemon := range map[string]string{
		"proxy":    `{}`,
		"no proxy": `{"userland-proxy": false, "ipv6": true, "fixed-cidr-v6": "fd17::/64", "ip6tables": true, "experimental": true}`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := Start(t, Options{Nodes: 2, Docker: true})
			for i, m := range l.Nodes {
				m.ConfigureDocker(daemon)
				m.Run(fmt.Sprintf("ip address add fd56::%d/64 dev %s nodad", 11+i, Device))
				m.Run("docker run -d --name web -p 80:80 server")
				m.Await("curl -fsS " + m.Addr)
				m.Write("/etc/nginx/plain.conf", "pid /run/plain.pid; events {} http { access_log off; include conf.d/*.conf; server { listen 3001; root /var/www/html; } }")
			}
			l.Form(Joined)
			l.Step("under load", func(t *testing.T) { hangUnderLoad(t, l) })
			l.Step("known protocol", func(t *testing.T) {
				said := l.Nodes[0].Run("earshot service add " + vip6 + " 80 --name web6 --yes")
				if !strings.Contains(said, "the container listens and answers HTTP") {
					t.Errorf("no check by HTTP:\n%s", said)
				}
				l.AwaitShares()
			})
			for _, s := range servers {
				l.Step(s.name, func(t *testing.T) { s.test(t, l) })
			}
		})
	}
}

func TestDockerServersAreCheckedFromAContainer(t *testing.T) {
	t.Parallel()
	const run = "docker run --rm --network host --cap-drop all --cap-add net_admin --cap-add net_raw --cap-add sys_nice " +
		"-v $(command -v earshot):/earshot -v /etc/earshot:/etc/earshot -v /var/lib/earshot:/var/lib/earshot "
	l := Start(t, Options{Nodes: 2, Docker: true})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	web := checkedServer{name: "web", publish: "80:80"}
	l.Each(web.start)
	said := n1.Run(run + "server /earshot init --dry-run " + VIP + " 80")
	if !strings.Contains(said, "interval: 2s") {
		t.Errorf("init cannot see the server, and does not ask it more often:\n%s", said)
	}
	l.Form(Joined)
	startAgent := func(options string) {
		n2.Run(run + options + " -d --name agent server /earshot agent")
		n2.Await("docker logs agent 2>&1 | grep 'health check passed'")
		l.AwaitShares()
	}
	n2.Run("systemctl stop earshot")
	startAgent("--pid host")
	hangUnderLoad(t, l)

	n1.Run("earshot service set web --yes check='{socket: tcp/80}'")
	n2.Run("docker stop agent")
	n2.Await("! docker container inspect agent")
	startAgent("")
	n2.Run(web.kill("KILL"))
	web.awaitShare(n1, n2, "which leads to")
}

// hangUnderLoad shows that open connections do not make a hung server look busy.
func hangUnderLoad(t *testing.T, l *Lab) {
	n1, n2 := l.Nodes[0], l.Nodes[1]
	web := checkedServer{name: "web", publish: "80:80"}
	clients := l.Load(Traffic{Open: true})
	n2.Run(web.kill("STOP"))
	began := time.Now()
	web.awaitShare(n1, n2, "hangs")
	t.Logf("hung under load: its clients move after %.1f s", time.Since(began).Seconds())
	l.AwaitServed(n1)
	n2.Run(web.kill("CONT"))
	clients.Stop()
}

func (s checkedServer) test(t *testing.T, l *Lab) {
	n1, n2 := l.Nodes[0], l.Nodes[1]
	l.Each(s.start)
	port := fmt.Sprint("tcp/", s.port)
	if s.udp {
		port = fmt.Sprint("udp/", s.port)
	}
	said := n1.Run(fmt.Sprintf("earshot service add %s %s --name %s --yes", s.vip, port, s.name))
	if !strings.Contains(said, "listens and takes its clients") {
		t.Fatalf("no check of the server:\n%s", said)
	}
	fault := func(what, command, reason string) {
		s.awaitShare(n1, n2, "")
		n2.Run(command)
		began := time.Now()
		s.visit(n2)
		s.awaitShare(n1, n2, reason)
		t.Logf("%s, %s: its clients move after %.1f s", s.name, what, time.Since(began).Seconds())
		s.awaitClients(l, n1)
	}
	fault("hung", s.kill("STOP"), "hangs")
	n2.Run(s.kill("CONT"))
	fault("dead", s.kill("KILL"), "no server listens")
	if s.publish != "" {
		n2.Run("docker rm -f " + s.name + " && docker run -d server") // that takes its address, and works
		s.start(n2)
		fault("made anew and hung", s.kill("STOP"), "hangs")
		n2.Run(s.kill("CONT"))
		fault("stopped", "docker stop "+s.name, "no server listens")
	}
}

func (s checkedServer) start(m *Machine) {
	if s.publish == "" {
		m.Run("systemd-run --unit plain -p Type=forking nginx -c /etc/nginx/plain.conf")
		return
	}
	m.Run(fmt.Sprintf("docker run -d --name %s -p %s server", s.name, s.publish))
	m.Await("docker exec " + s.name + " pidof sleep") // that follows the servers
}

func (s checkedServer) kill(signal string) string {
	if s.publish == "" {
		return "systemctl kill plain -s " + signal + " || true" // it may fail for a process that has just ended
	}
	return fmt.Sprintf("docker exec %s killall -%s nginx dnsmasq", s.name, signal)
}

// visit is the one client that a hung server needs to show.
func (s checkedServer) visit(m *Machine) {
	network := "tcp"
	if s.udp {
		network = "udp"
	}
	_, _ = m.Try(fmt.Sprintf("timeout 2 bash -c 'echo > /dev/%s/%s/%d'", network, s.vip, s.port)) // a dead one refuses
}

// awaitShare waits until a machine has lost its share for a reason. With "", it waits until it has one.
func (s checkedServer) awaitShare(asked, m *Machine, reason string) {
	asked.AwaitStatus(fmt.Sprintf("%s on %s: %q", s.name, m.Name, reason), func(status api.Status) error {
		for _, service := range status.Services {
			for _, share := range service.Nodes {
				asWanted := (share.Own != "") == (reason == "") && strings.Contains(fmt.Sprint(share), reason)
				if service.Name == s.name && share.Name == m.Name && asWanted {
					return nil
				}
			}
		}
		return fmt.Errorf("warnings %q", status.Warnings)
	})
}

// awaitClients waits until one machine answers all clients. Those of the lab speak HTTP over IPv4.
func (s checkedServer) awaitClients(l *Lab, m *Machine) {
	if s.udp || s.vip != VIP {
		return
	}
	target := netip.AddrPortFrom(netip.MustParseAddr(VIP), s.port)
	l.Eventually("all clients are served", func() error {
		plan := load.Plan{Kind: load.HTTP, Target: target, Sources: sources(0), Rate: 4 * rate, Count: addresses, Timeout: timeout}
		run, err := load.Start(l.Wire.Clients[0].Namespace, plan)
		require.NoError(l.t, err)
		records, err := run.Wait()
		require.NoError(l.t, err)
		seen := Seen{Nodes: map[string]int{}}
		seen.add(records, &seen.Failed)
		return seen.ServedBy(m)
	})
}
