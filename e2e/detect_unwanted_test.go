package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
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

	"earshot/coordinator/api"
	"earshot/coordinator/event"
	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// A webSite is two machines with nginx, set up by init and join.
type webSite struct {
	*lab.Lab
	t      *testing.T
	n1, n2 *machine
	// hosts are clients by their node. The first twelve of each are the wanted ones.
	hosts map[string][]visitor
}

const wantedHosts = 12

// newWebSite lets prepare change the machines before init.
func newWebSite(t *testing.T, listen string, mptcp bool, prepare ...func(n1, n2 *machine)) *webSite {
	t.Helper()
	testenv.Tool(t, "nginx")
	testenv.Tool(t, "nft")
	s := &webSite{t: t, hosts: map[string][]visitor{}}
	s.Lab, s.n1, s.n2 = newMachines(t)
	unit := nginxUnit
	if mptcp {
		s.enableMPTCP()
		unit = "mptcpize run " + unit
	}
	for _, m := range []*machine{s.n1, s.n2} {
		m.sh(nginxPrepare + "; rm -f /etc/nginx/sites-enabled/*")
		m.add("/etc/nginx/sites-enabled/test", "server { listen 80 "+listen+"; return 200 nginx; }\n")
		m.serve(unit, 80)
	}
	for _, change := range prepare {
		change(s.n1, s.n2)
	}
	s.n2.join(s.n1.sh(fmt.Sprintf("earshot init %s 80", serviceAddr)))
	awaitShares(t, "joined", s.n1, s.n2)
	s.n1.serveMetrics()
	s.n2.serveMetrics()
	for _, from := range s.Clients[0].SourceList(200) {
		which, err := s.n1.API.Which(t.Context(), "web", from.String(), "")
		require.NoError(t, err)
		s.hosts[which.Node] = append(s.hosts[which.Node], visitor{s.Clients[0], from, serviceAddr})
	}
	return s
}

// enableMPTCP must come before nginx listens, because some kernels start each namespace with MPTCP off.
func (s *webSite) enableMPTCP() {
	testenv.Tool(s.t, "mptcpize")
	const enabled = "net/mptcp/enabled"
	require.NoError(s.t, errors.Join(s.n1.Sysctl(enabled, "1"), s.n2.Sysctl(enabled, "1"), s.Clients[0].Sysctl(enabled, "1")))
}

// wanted has the clients of both nodes in turn.
func (s *webSite) wanted() (all []visitor) {
	for i := range wantedHosts {
		all = append(all, s.hosts["n2"][i], s.hosts["n1"][i])
	}
	return all
}

func (s *webSite) strangers(node string, count int) []visitor {
	return s.hosts[node][wantedHosts:][:count]
}

func addressesOf(hosts []visitor) (all []string) {
	for _, v := range hosts {
		all = append(all, v.from.String())
	}
	return all
}

// visitInTurn has one host after another visit, and returns when ctx and the visits have ended.
func visitInTurn(ctx context.Context, hosts []visitor, pause time.Duration, use func(visitor)) {
	var visits sync.WaitGroup
	defer visits.Wait()
	for i := 0; i == 0 || lab.Wait(ctx, pause) == nil; i++ {
		visits.Go(func() { use(hosts[i%len(hosts)]) })
	}
}

// keepTrying has unwanted hosts visit until the test ends, and returns when some have failed.
func (s *webSite) keepTrying(hosts []visitor, pause time.Duration, use visit) {
	s.t.Helper()
	var failures atomic.Int32
	var trying sync.WaitGroup
	s.t.Cleanup(trying.Wait)
	trying.Go(func() {
		visitInTurn(s.t.Context(), hosts, pause, func(v visitor) {
			if use(v) != nil {
				failures.Add(1)
			}
		})
	})
	lab.Eventually(s.t, time.Minute, "unwanted hosts fail", func() error {
		if n := failures.Load(); n < 8 {
			return fmt.Errorf("%d have", n)
		}
		return nil
	})
}

// firewall adds a rule for port 80, in which HOSTS stands for some addresses.
func (m *machine) firewall(hook, rule string, hosts []string) {
	do, _ := filter("inet", "site", "type filter hook "+hook, "iif != lo tcp dport 80 "+strings.ReplaceAll(rule, "HOSTS", "{ "+strings.Join(hosts, ", ")+" }"))
	m.sh(do)
}

// startFail2ban bans hosts that ask for /login three times.
func (m *machine) startFail2ban() {
	testenv.Tool(m.t, "fail2ban-server")
	m.sh("rm -f /etc/fail2ban/jail.d/*; mkdir -p /run/fail2ban /var/lib/fail2ban")
	m.add("/etc/fail2ban/jail.d/web.conf", "[web]\nenabled = true\nport = http\nfilter =\nfailregex = ^<HOST> .*GET /login\nmaxretry = 3\n"+
		"logpath = /var/log/nginx/access.log\nbackend = polling\nbanaction = nftables\nusedns = no\nignoreself = false\n")
	c := m.command("exec fail2ban-server -xf start")
	c.Log = m.Path("server.log")
	_, err := m.Namespace.Start(c)
	require.NoError(m.t, err)
	lab.Eventually(m.t, time.Minute, "fail2ban runs", func() error {
		if log := m.file("/var/log/fail2ban.log"); !strings.Contains(log, "Jail 'web' started") {
			return errors.New(log)
		}
		return nil
	})
}

// request asks nginx on an open connection.
func request(conn net.Conn, path string) error {
	_ = conn.SetDeadline(time.Now().Add(moveLimit)) // the request fails, too
	fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: web\r\n\r\n", path)
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	return answer.Body.Close()
}

func asksAfter(wait time.Duration, path string) visit {
	return func(v visitor) error {
		return v.with("tcp", 80, func(conn net.Conn) error {
			return errors.Join(lab.Wait(context.Background(), wait), request(conn, path))
		})
	}
}

// byMPTCP keeps its connection for a moment, in which the kernel would add subflows.
func byMPTCP(v visitor) error {
	d := net.Dialer{Timeout: visitLimit, LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(v.from, 0))}
	d.SetMultipathTCP(true)
	return v.host.Do(func() error {
		conn, err := d.Dial("tcp", netip.AddrPortFrom(v.to, 80).String())
		if err != nil {
			return err
		}
		defer conn.Close()
		return errors.Join(request(conn, "/"), lab.Wait(context.Background(), 100*time.Millisecond), request(conn, "/"))
	})
}

// calm demands that no node has given up its clients, and that nothing was critical.
func (s *webSite) calm(since time.Time) {
	s.t.Helper()
	for _, m := range []*machine{s.n1, s.n2} {
		err := m.API.History(s.t.Context(), api.HistoryRequest{Since: since}, nil, func(e event.Event) error {
			if e.Type == event.Lose || e.Type == event.Sick || e.Type == event.Warning && e.Severity == "critical" {
				s.t.Errorf("%s: %s", m.Name, e.Describe())
			} else if e.Type == event.Warning {
				s.t.Logf("%s: %s", m.Name, e.Describe())
			}
			return nil
		})
		require.NoError(s.t, err)
	}
}

// A healthySiteCase is a site that serves all clients that it wants.
type healthySiteCase struct {
	listen string
	mptcp  bool  // nginx accepts MPTCP
	wanted visit // nil: a plain request
	kept   bool  // the wanted clients keep their connections
	pauses bool  // they come for 4 s, and pause for 4 s
	begin  func(*webSite)
}

func everydaySites() map[string]healthySiteCase {
	const input, often = "input priority 0", 150 * time.Millisecond
	page := asksAfter(0, "/")
	allowList := func(withNodes bool, count int, pause time.Duration) func(*webSite) {
		return func(s *webSite) {
			allowed := addressesOf(s.wanted())
			if withNodes {
				allowed = append(allowed, s.n1.Port.Addr.String(), s.n2.Port.Addr.String())
			}
			s.n1.firewall(input, "ip saddr != HOSTS drop", allowed)
			s.n2.firewall(input, "ip saddr != HOSTS drop", allowed)
			s.keepTrying(slices.Concat(s.strangers("n1", count), s.strangers("n2", count)), pause, page)
		}
	}
	return map[string]healthySiteCase{
		"fail2ban bans four hosts": {begin: func(s *webSite) {
			s.n2.startFail2ban()
			s.keepTrying(s.strangers("n2", 4), often, asksAfter(0, "/login"))
		}},
		"fail2ban bans the peer": {pauses: true, begin: func(s *webSite) {
			s.n2.startFail2ban()
			s.n2.sh("fail2ban-client set web banip " + s.n1.Port.Addr.String())
		}},
		"an allow-list for proxies": {kept: true, begin: allowList(true, 6, 500*time.Millisecond)},
		"deferred":                  {listen: "deferred", wanted: asksAfter(1500*time.Millisecond, "/"), begin: func(*webSite) {}},
		"MPTCP": {mptcp: true, wanted: byMPTCP, begin: func(s *webSite) {
			shellBy(s.t, s.Clients[0].Run, "ip mptcp limits set subflows 8")
			for _, addr := range addressesOf(s.strangers("n2", 3)) {
				shellBy(s.t, s.Clients[0].Run, "ip mptcp endpoint add "+addr+" subflow")
			}
			var others sync.WaitGroup // n1 is the busier node
			s.t.Cleanup(others.Wait)
			others.Go(func() { visitInTurn(s.t.Context(), s.strangers("n1", 12), often, func(v visitor) { _ = byMPTCP(v) }) })
			lab.Eventually(s.t, time.Minute, "the connections fall back to TCP", func() error {
				if out, code := s.n1.try("nstat -as MPTcpExtMPCapableFallbackACK | grep Fallback"); code != 0 {
					return errors.New(out)
				}
				return nil
			})
		}},

		"an allow-list without the nodes": {pauses: true, begin: allowList(false, 60, 50*time.Millisecond)},
		"a botnet that only n2 bans": {begin: func(s *webSite) {
			bots := slices.Concat(s.strangers("n1", 12), s.strangers("n2", 12))
			allServed(s.t, "before the ban", bots, page)
			s.n2.firewall(input, "ip saddr HOSTS drop", addressesOf(bots))
			s.keepTrying(bots, 40*time.Millisecond, page)
		}},
		"a block list with the peer": {pauses: true, begin: func(s *webSite) {
			s.n2.firewall(input, "ip saddr HOSTS reject with tcp reset", append(addressesOf(s.strangers("n2", 60)), s.n1.Port.Addr.String()))
			s.keepTrying(s.strangers("n2", 60), often, page)
		}},
		"the peer is banned before conntrack": {pauses: true, begin: func(s *webSite) {
			s.n2.firewall("prerouting priority -300", "ip saddr HOSTS drop", []string{s.n1.Port.Addr.String()})
		}},
		"hosts ignore the SYN-ACK": {begin: func(s *webSite) {
			deaf, _ := filter("inet", "deaf", "type filter hook "+input, "ip daddr { "+strings.Join(addressesOf(s.strangers("n2", 30)), ", ")+" } drop")
			shellBy(s.t, s.Clients[0].Run, deaf)
			s.keepTrying(s.strangers("n2", 30), 50*time.Millisecond, page)
		}},
	}
}

func TestUnwantedClientsMoveNothingH2(t *testing.T) {
	t.Parallel()
	for name, site := range everydaySites() {
		for _, pause := range []time.Duration{5 * time.Second, 50 * time.Millisecond} {
			t.Run(fmt.Sprintf("%s, a client every %v", name, pause), func(t *testing.T) {
				if name != "deferred" || pause > time.Second { // the unit tests have the others' kind
					onlyInStories(t)
				}
				t.Parallel()
				site.run(newWebSite(t, site.listen, site.mptcp), pause)
			})
		}
	}
}

func (site healthySiteCase) run(s *webSite, pause time.Duration) {
	began, use, length := time.Now(), site.wanted, *watchFor
	if use == nil {
		use = asksAfter(0, "/")
	}
	if testing.Short() {
		length = 6 * time.Second
	}
	ctx, stop := context.WithCancel(s.t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	served := func(err error) {
		assert.NoError(s.t, err, "a wanted client fails")
	}
	if site.kept {
		for _, v := range s.wanted()[:wantedHosts] {
			clients.Go(func() {
				served(v.with("tcp", 80, func(conn net.Conn) (err error) {
					for err == nil && ctx.Err() == nil {
						err, _ = request(conn, "/"), lab.Wait(ctx, wantedHosts*pause)
					}
					return err
				}))
			})
		}
	} else {
		served(errors.Join(use(s.wanted()[0]), use(s.wanted()[1]))) // the site is not new
		clients.Go(func() {
			visitInTurn(ctx, s.wanted(), pause, func(v visitor) {
				if !site.pauses || pause > time.Second || time.Since(began)%(8*time.Second) < 4*time.Second {
					served(use(v))
				}
			})
		})
	}
	site.begin(s)
	served(lab.Wait(ctx, length))
	s.calm(began)
	nothingPages(s.t, s.Nodes...)
}

// Each time all clients are refused at once, and are served when they try again.
func TestRestartsOfAServerMoveNothingH2(t *testing.T) {
	t.Parallel()
	s, page := newWebSite(t, "", false), asksAfter(0, "/")
	began := time.Now()
	ctx, stop := context.WithCancel(t.Context())
	var others sync.WaitGroup
	defer others.Wait()
	defer stop()
	others.Go(func() { visitInTurn(ctx, s.strangers("n1", 12), 50*time.Millisecond, func(v visitor) { _ = page(v) }) })
	allServed(t, "at first", s.wanted(), page)
	for i := 0; lab.Wait(ctx, 2*time.Second) == nil && i < 3; i++ {
		s.n2.stopServer()
		for _, v := range s.hosts["n2"][:wantedHosts] {
			require.Error(t, page(v), "%s has moved", v.from)
		}
		s.n2.serve(nginxUnit, 80)
		allServed(t, "after a restart", s.wanted(), page)
	}
	s.calm(began)
}
