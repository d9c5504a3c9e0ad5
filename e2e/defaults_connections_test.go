package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
	"earshot/nft/spec"
)

// A keptConnection is one of a pool or a CDN.
type keptConnection struct {
	net.Conn
	answers *bufio.Reader
}

// keepConnections opens one for each client, and makes a first request.
func keepConnections(t *testing.T, clients []visitor) (all []keptConnection) {
	t.Helper()
	for _, v := range clients {
		d := net.Dialer{Timeout: formLimit, LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(v.from, 0)), KeepAlive: -1}
		var c net.Conn
		require.NoError(t, v.host.Do(func() (err error) {
			c, err = d.Dial("tcp", netip.AddrPortFrom(v.to, 80).String())
			return err
		}))
		t.Cleanup(func() { c.Close() })
		all = append(all, keptConnection{c, bufio.NewReader(c)})
		_, err := all[len(all)-1].get()
		require.NoError(t, err)
	}
	return all
}

func (c keptConnection) ask() error {
	_ = c.SetDeadline(time.Now().Add(formLimit)) // the write reports a closed connection
	_, err := io.WriteString(c, "GET / HTTP/1.1\r\nHost: site\r\n\r\n")
	return err
}

// answer has the status and the page, as in "200 n1".
func (c keptConnection) answer() (string, error) {
	r, err := http.ReadResponse(c.answers, nil)
	if err != nil {
		return "", err
	}
	defer r.Body.Close()
	page, err := io.ReadAll(r.Body)
	return fmt.Sprintf("%d %s", r.StatusCode, page), err
}

func (c keptConnection) get() (string, error) {
	if err := c.ask(); err != nil {
		return "", err
	}
	return c.answer()
}

// nginxSite has nginx on all nodes, which answers with their names, or with 503 while /run/broken is there.
func nginxSite(t *testing.T, nodes int, keys string) (l *lab.Lab, all []*machine, said string) {
	t.Helper()
	testenv.Tool(t, "nginx")
	l = newEmptyLab(t, lab.Options{Nodes: nodes})
	for i, n := range l.Nodes {
		m := newMachine(t, n)
		m.serveNginx(fmt.Sprintf("listen 80; keepalive_timeout 10m; if (-f /run/broken) { return 503 %s; } return 200 %[1]s;", n.Name))
		if i == 0 {
			said = m.sh("earshot init " + serviceAddr.String() + " 80 " + keys)
		} else {
			said = m.join(said)
		}
		all = append(all, m)
	}
	awaitStatus(t, all[0].Node, "all nodes pass, and one of two or all of three vote", func(s api.Status) error {
		for i, n := range s.Nodes {
			if !n.Voter && nodes == 3 || s.Services[0].Nodes[i].Unfit != "" {
				return fmt.Errorf("%+v", s)
			}
		}
		return nil
	})
	return l, all, said
}

func (m *machine) signalAgent(s syscall.Signal) {
	m.t.Helper()
	pid, err := strconv.Atoi(strings.TrimSpace(m.file("/run/agent.pid")))
	require.NoError(m.t, err)
	require.NoError(m.t, syscall.Kill(pid, s))
}

func (m *machine) makeActive() {
	m.t.Helper()
	m.sh("earshot move web " + m.Name + "; earshot move --unpin web")
	awaitStatus(m.t, m.Node, m.Name+" is active", activeIs(m.Name))
}

func TestAnActiveNodeSurvivesAPauseO9(t *testing.T) {
	longTest(t)
	for _, tt := range []struct {
		nodes int
		keys  string
	}{{2, ""}, {2, "quorum_loss=fence"}, {3, ""}} {
		for _, paused := range []string{"agent", "machine"} {
			for active := range 2 { // the leader, and a follower
				t.Run(fmt.Sprintf("%d nodes %s, the %s of n%d", tt.nodes, tt.keys, paused, active+1), func(t *testing.T) {
					t.Parallel()
					l, all, _ := nginxPair(t, tt.nodes, tt.keys)
					m := all[active]
					m.makeActive()
					kept := keepConnections(t, visitorsOf(l))
					m.signalAgent(syscall.SIGSTOP)
					if paused == "machine" {
						require.NoError(t, l.CutOffClients(m.Node))
					}
					for _, c := range kept { // some ask at once, and some when the lease is over
						require.NoError(t, c.ask())
						require.NoError(t, lab.Wait(t.Context(), 2*time.Second/time.Duration(len(kept))))
					}
					require.NoError(t, l.Heal())
					m.signalAgent(syscall.SIGCONT)
					for _, c := range kept {
						page, err := c.answer()
						require.NoError(t, err)
						require.Equal(t, "200 "+m.Name, page)
					}
					m.awaitWords(m.Name + " serves")
					for _, c := range kept {
						_, err := c.get()
						require.NoError(t, err, "after the pause")
					}
				})
			}
		}
	}
}

// nginxPair is an nginxSite with one active node, whose nodes are ready to take over.
func nginxPair(t *testing.T, nodes int, keys string) (l *lab.Lab, all []*machine, said string) {
	t.Helper()
	l, all, said = nginxSite(t, nodes, "active=one "+keys)
	if nodes == 2 && !strings.Contains(keys, "fence") {
		require.NoError(t, lab.Armed(t.Context(), l.Nodes))
	}
	return l, all, said
}

// The grace is longer than any wait of this test.
func TestOnlyADeathWaitsForTheGraceO9(t *testing.T) {
	longTest(t)
	for name, do := range map[string]func(*machine){
		"out":          func(m *machine) { m.sh("earshot out") },
		"failed check": func(m *machine) { m.stopServer() },
		"SIGTERM":      func(m *machine) { m.signalAgent(syscall.SIGTERM) },
		"shutdown":     func(m *machine) { m.signalAgent(syscall.SIGPWR) },
	} {
		for _, nodes := range []int{2, 3} {
			t.Run(fmt.Sprint(name, " of ", nodes), func(t *testing.T) {
				t.Parallel()
				l, all, _ := nginxPair(t, nodes, "grace=10m")
				all[0].makeActive()
				do(all[0])
				allServed(t, name, visitorsOf(l), func(v visitor) error {
					if getsPage(80, "n2")(v) == nil {
						return nil
					}
					return getsPage(80, "n3")(v)
				})
			})
		}
	}
}

func TestEitherOfTwoNodesWithNginxMayDie(t *testing.T) {
	longTest(t)
	for active := range 2 {
		for dead := range 2 {
			t.Run(fmt.Sprintf("n%d is active, n%d dies", active+1, dead+1), func(t *testing.T) {
				t.Parallel()
				l, all, said := nginxPair(t, 2, "")
				testenv.NotContains(t, said, "will stop")
				all[active].makeActive()
				require.NoError(t, all[dead].Port.Unplug())
				all[dead].killAll()
				all[1-dead].awaitWords(all[dead].Name + " is ") // down, or unreachable
				allServed(t, "by the other node", visitorsOf(l), getsPage(80, all[1-dead].Name))
			})
		}
	}
}

func TestEachWayToOneActiveNodeHasAGraceAndARole(t *testing.T) {
	t.Parallel()
	_, all, _ := nginxSite(t, 1, "active=one")
	m := all[0]
	m.sh("earshot service add 192.168.56.21 80 --name by-add active=one --yes")
	m.sh("earshot service add 192.168.56.22 80 --name by-set --yes; earshot service set by-set active=one --yes")
	m.sh("earshot service add 192.168.56.26 80 --name fenced quorum_loss=fence --yes; earshot service set fenced active=one --yes")
	m.sh("earshot service add 192.168.56.23 81 --name no-server active=one --yes")
	m.sh("earshot service add 192.168.56.24 80 --name no-grace active=one grace=0s --yes")
	m.sh("echo 'services: {by-file: {address: 192.168.56.25, ports: [80], active: one}}' | earshot apply --yes -")
	survives := []string{"role_by: earshot", "grace: 3s", "quorum_loss: survive"}
	for name, want := range map[string][]string{
		"web": survives, "by-add": survives, "by-set": survives, "no-grace": {"grace: 0s"}, "fenced": {"quorum_loss: fence"},
		"no-server": {"role_by: hook", "grace: 3s", "quorum_loss: fence"}, "by-file": {"role_by: earshot", "grace: 3s", "quorum_loss: fence"},
	} {
		assert.Subset(t, m.exported(name), want, name)
	}
}

func TestKeptConnectionsLeaveAFailedServerP42(t *testing.T) {
	longTest(t)
	l, all, _ := nginxSite(t, 2, "")
	awaitShares(t, "both serve", all...)
	var busy, idle, others []keptConnection
	for _, c := range keepConnections(t, visitorsOf(l)) {
		switch page, _ := c.get(); {
		case page != "200 n2":
			others = append(others, c)
		case len(busy) < len(idle):
			busy = append(busy, c)
		default:
			idle = append(idle, c)
		}
	}
	require.NotEmpty(t, busy)
	isReset := func(c keptConnection) bool {
		require.NoError(t, c.SetDeadline(time.Now().Add(time.Millisecond)))
		_, err := c.answers.Peek(1)
		return !errors.Is(err, os.ErrDeadlineExceeded)
	}
	stillAnswered := func() (count int) {
		for _, c := range busy {
			if _, err := c.get(); err == nil {
				count++
			}
		}
		return count
	}
	all[1].sh("touch /run/broken")
	var failed time.Time
	lab.Eventually(t, 2*time.Minute, "the idle connections are reset", func() error {
		require.Equal(t, len(busy), stillAnswered(), "connections with requests")
		if failed.IsZero() && strings.Contains(all[1].Log(), "health check failed") {
			failed = time.Now()
		}
		if !isReset(idle[0]) {
			return errors.New("they are open")
		}
		return nil
	})
	t.Logf("idle connections are reset %v after the check has failed", time.Since(failed))
	lab.Eventually(t, time.Minute, "all are reset", func() error {
		if count := stillAnswered(); count > 0 {
			return fmt.Errorf("%d get 503", count)
		}
		return nil
	})
	t.Logf("all are reset %v after it", time.Since(failed))
	for _, c := range others {
		page, err := c.get()
		require.NoError(t, err)
		assert.Equal(t, "200 n1", page)
	}
	allServed(t, "by n1", visitorsOf(l), getsPage(80, "n1"))
}

// The entries of some requests, and the time for which each stays, give the rate at which the smallest table is full.
func TestTheConntrackTableOfAProxyCarriesTenThousandRequestsASecond(t *testing.T) {
	t.Parallel()
	testenv.Tool(t, "nginx")
	l := newEmptyLab(t, lab.Options{Nodes: 2})
	serveOn(t, l.Nodes[1])
	m := newMachine(t, l.Nodes[0])
	m.serveNginx(fmt.Sprintf("listen 80; location / { proxy_pass http://%s; } } server { listen 81;", l.Nodes[1].Port.Addr))
	m.sh("earshot init " + serviceAddr.String() + " 80 check=none")
	awaitShares(t, "the proxy serves", m)
	for _, v := range visitorsOf(l) {
		require.NoError(t, getsPage(80, "n2")(v))
	}
	lab.Eventually(t, formLimit, "the table carries the rate", func() error {
		return m.Do(func() error {
			flows, err := netlink.ConntrackTableList(netlink.ConntrackTable, syscall.AF_INET)
			entries, longest := 0, uint32(0)
			for _, f := range flows {
				if f.Forward.DstPort == 80 {
					entries, longest = entries+1, max(longest, f.TimeOut+1) // the kernel rounds down
				}
			}
			rate := spec.ConntrackSize(1) * visitors / max(entries*int(longest), 1)
			if entries < 2*visitors || rate < 10_000 {
				return errors.Join(err, fmt.Errorf("%d entries stay for up to %d s: %d requests a second", entries, longest, rate))
			}
			t.Logf("%d entries for %d requests stay for up to %d s: %d requests a second", entries, visitors, longest, rate)
			return err
		})
	})
}
