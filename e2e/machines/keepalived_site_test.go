//go:build machines

package machines

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/load"
	"earshot/internal/text/shell"
)

const (
	keepalivedConf = "/etc/keepalived/keepalived.conf"
	initFrom       = "sudo earshot init --from " + keepalivedConf
	leaveTo        = "sudo earshot leave --to " + keepalivedConf
)

// instance is a vrrp_instance with multicast adverts. body has further lines.
func instance(name string, id, priority int, address, body string) string {
	return fmt.Sprintf("vrrp_instance %s {\n interface %s\n virtual_router_id %d\n priority %d\n virtual_ipaddress {\n  %s\n }\n%s}\n",
		name, Device, id, priority, address, body)
}

// priorityOf makes n1 the master, and n2 its successor.
func priorityOf(m *Machine) int { return 200 - 50*slices.Index(m.lab.Nodes, m) }

func plainConfig(m *Machine) string { return instance("web", 51, priorityOf(m), VIP+"/24", "") }

// startKeepalived has keepalived serve on n1.
func startKeepalived(l *Lab, config func(*Machine) string) {
	l.t.Helper()
	l.Each(func(m *Machine) {
		aptInstall(m, "keepalived")
		m.Write(keepalivedConf, config(m))
	})
	l.RunAll("systemctl enable keepalived && systemctl restart keepalived")
	l.AwaitServed(l.Nodes[0])
}

// A terminalSession is a command on a terminal, as an operator runs it through SSH.
type terminalSession struct {
	m   *Machine
	log string
}

// typeIn starts a command, and answers its question with yes.
func typeIn(m *Machine, command string) terminalSession {
	m.t().Helper()
	s := terminalSession{m, fmt.Sprintf("/tmp/session%d", time.Now().UnixNano())}
	m.Write(s.log, "")
	m.Run(fmt.Sprintf(`mkfifo %[1]s.keys; exec 3<>%[1]s.keys; echo y >&3; setsid --fork sh -c %[2]s <&3 >%[1]s 2>&1`,
		s.log, shell.Quote("script --quiet --return --flush --command "+shell.Quote(command)+" /dev/null; echo exit status $?")))
	t := m.t()
	t.Cleanup(func() {
		if t.Failed() && m.On() && m.Has(s.log) {
			t.Logf("%s# %s\n%s", m.Name, command, s.printed())
		}
	})
	return s
}

func (s terminalSession) printed() string { return strings.ReplaceAll(s.m.Read(s.log), "\r", "") }

var ended = regexp.MustCompile(`exit status (\d+)\n`)

// await returns the first match of a pattern in what the command prints.
func (s terminalSession) await(pattern string) (match string) {
	s.m.t().Helper()
	s.m.lab.Eventually(s.m.Name+" prints "+pattern, func() error {
		printed := s.printed()
		match = regexp.MustCompile(pattern).FindString(printed)
		if match == "" && ended.MatchString(printed) {
			s.m.t().Fatalf("%s has not printed %q", s.m.Name, pattern)
		}
		if match == "" {
			return outputMismatch(printed)
		}
		return nil
	})
	return match
}

// line is what the master prints for its backups.
func (s terminalSession) line() string { return strings.TrimSpace(s.await(`sudo earshot join .*\n`)) }

// end waits for an exit status, and returns all that was printed.
func (s terminalSession) end(status int) string {
	s.m.t().Helper()
	got := s.await(ended.String())
	s.m.lab.Logf("%s has printed:\n%s", s.m.Name, s.printed())
	if want := fmt.Sprintf("exit status %d\n", status); got != want {
		s.m.t().Fatalf("%s: %s, want %s", s.m.Name, got, want)
	}
	return s.printed()
}

// migrate types the two commands, and returns what the master prints.
func migrate(l *Lab, flags string) string {
	l.t.Helper()
	master := typeIn(l.Nodes[0], initFrom+flags)
	var backups []terminalSession
	for _, m := range l.Nodes[1:] {
		backups = append(backups, typeIn(m, master.line()))
	}
	printed := master.end(0)
	for _, b := range backups {
		b.end(0)
	}
	for _, m := range l.Nodes {
		m.Await("! systemctl is-active keepalived && ! systemctl is-enabled keepalived && systemctl is-enabled earshot")
	}
	return printed
}

// goBack types the printed command on each node.
func goBack(l *Lab) {
	l.t.Helper()
	for _, m := range l.Nodes {
		typeIn(m, leaveTo).end(0)
	}
	awaitAsBefore(l)
}

// awaitAsBefore waits until only keepalived runs, now and after a boot, and nothing of Earshot is left.
func awaitAsBefore(l *Lab, machines ...*Machine) {
	l.t.Helper()
	if len(machines) == 0 {
		machines = l.Nodes
	}
	for _, m := range machines {
		m.Await(`! pgrep -a '^(earshot|exe)' && systemctl is-active keepalived && systemctl is-enabled keepalived && ! systemctl is-enabled earshot && ` +
			`! nft list tables | grep earshot && ! ip address show lo | grep global && test ! -e ` + Config + ` -a ! -e /var/lib/earshot/raft.db`)
	}
	l.AwaitServed(machines[0])
}

// An outageMeter times the gaps in which nobody serves an address, with a hundred connections a second.
type outageMeter struct {
	l   *Lab
	to  netip.Addr
	run *load.Run
}

func startOutageMeter(l *Lab, to netip.Addr, from []netip.Addr) outageMeter {
	l.t.Helper()
	run, err := load.Start(l.Wire.Clients[1].Namespace, load.Plan{Kind: load.HTTP, Target: netip.AddrPortFrom(to, 80), Sources: from, Rate: 100, Timeout: timeout})
	require.NoError(l.t, err)
	require.NoError(l.t, run.Await(len(from), Patience))
	return outageMeter{l, to, run}
}

// report logs the longest time between two handshakes. It is a measurement, so it fails no test.
func (m outageMeter) report(what string) {
	m.l.t.Helper()
	require.NoError(m.l.t, m.run.AwaitMore(addresses, Patience))
	records, err := m.run.Stop()
	require.NoError(m.l.t, err)
	var opened []time.Time
	for _, r := range records {
		if r.Failure == "" {
			opened = append(opened, r.Start.Add(r.Opened))
		}
	}
	slices.SortFunc(opened, time.Time.Compare)
	var longest time.Duration
	for i := 1; i < len(opened); i++ {
		longest = max(longest, opened[i].Sub(opened[i-1]))
	}
	m.l.Logf("GAP %s: nobody served %s for %v; %d of %d connections failed", what, m.to, longest.Round(time.Millisecond), len(records.Failed()), len(records))
}

// underLoad runs f while clients open connections and download. None may fail. held are connections that stay open.
func underLoad(l *Lab, what string, held bool, f func()) {
	l.t.Helper()
	clients := l.Load(Traffic{Open: held, Downloads: true})
	gaps := startOutageMeter(l, netip.MustParseAddr(VIP), sources(1))
	f()
	gaps.report(what)
	seen := clients.Stop()
	if len(seen.Failed)+len(seen.Cut)+len(seen.Broken) > 0 {
		l.t.Errorf("%s: clients saw %v", what, seen)
	}
}

// thereAndBack migrates and goes back. Connections that are opened under keepalived last through both.
func thereAndBack(l *Lab, there, back func()) {
	l.t.Helper()
	files := "cat $(find /etc/keepalived -type f | sort) | sha256sum"
	before := l.Nodes[0].Run(files)
	held := l.generate(0, load.Plan{Kind: load.KeepAlive, Rate: 4 * rate, Interval: 500 * time.Millisecond, Timeout: 30 * time.Second})
	require.NoError(l.t, held.Await(2*addresses, Patience))
	underLoad(l, "there", false, func() {
		there()
		l.AwaitShares()
		l.AwaitServed()
		l.Nodes[0].Await("earshot status --nagios")
	})
	underLoad(l, "back", false, back)
	records, err := held.Stop()
	require.NoError(l.t, err)
	if broken := records.Failed(); len(broken) > 0 {
		l.t.Errorf("of the connections that were open before: %s", describe("broken", broken))
	}
	assert.Equal(l.t, before, l.Nodes[0].Run(files), "keepalived's files have changed")
}
