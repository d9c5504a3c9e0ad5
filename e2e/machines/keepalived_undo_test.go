//go:build machines

package machines

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
	"earshot/internal/text/shell"
)

// The ways in which a command ends early. A lost SSH connection takes the terminal away.
const (
	ctrlC  = `printf '\003' >"$log.keys"`
	hangUp = `pkill -KILL -x script`
	kill   = `pkill -KILL -f '^earshot (init|join)'`
)

// endAt runs a shell command that ends the session's command, as soon as that prints a line.
func (s terminalSession) endAt(line, how string) {
	s.m.Run(fmt.Sprintf(`log=%s; (until grep -q %s "$log"; do sleep 0.005; done; %s) >/dev/null 2>&1 &`, s.log, shell.Quote(line+" "), how))
}

func TestAnInterruptedMigrationLeavesKeepalivedServing(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	startKeepalived(l, plainConfig)
	for _, c := range []struct {
		on        *Machine
		at, how   string
		needsJoin bool
	}{
		{on: n1, at: "wrote", how: ctrlC},
		{on: n1, at: "Leave this", how: hangUp},
		{on: n2, at: "wrote", how: ctrlC, needsJoin: true},
		{on: n2, at: "started", how: kill, needsJoin: true},
		{on: n2, at: "waiting", how: hangUp, needsJoin: true},
		{on: n1, at: "joined", how: ctrlC, needsJoin: true},
		{on: n1, at: "joined", how: kill, needsJoin: true},
		{on: n1, at: "serving", how: hangUp, needsJoin: true},
		{on: n1, at: "testing", how: ctrlC, needsJoin: true},
		{on: n1, at: "testing", how: kill, needsJoin: true},
	} {
		name := fmt.Sprintf("%s at %s by %.11s", c.on.Name, c.at, c.how)
		l.Step(name, func(t *testing.T) {
			underLoad(l, name, true, func() {
				sessions := map[*Machine]terminalSession{n1: typeIn(n1, initFrom)}
				if c.on == n1 {
					sessions[n1].endAt(c.at, c.how)
				}
				if c.needsJoin {
					sessions[n2] = typeIn(n2, sessions[n1].line())
				}
				if c.on == n2 {
					sessions[n2].endAt(c.at, c.how)
				}
				sessions[c.on].await(ended.String())
				if c.how == ctrlC {
					testenv.Contains(t, sessions[c.on].end(1), "interrupted", "this machine is as it was")
				}
				if c.on == n2 && c.at == "wrote" { // the master may not have seen it, and waits on
					sessions[n1].endAt("Leave this", ctrlC)
				}
				for m, s := range sessions {
					if m != c.on {
						testenv.Contains(t, s.end(1), "keepalived runs")
					}
				}
				awaitAsBefore(l)
			})
		})
	}
	l.Step("use_vmac, with which the kernel ignores ARP for the stand-in", func(t *testing.T) {
		startKeepalived(l, func(m *Machine) string { return instance("web", 51, priorityOf(m), VIP+"/24", " use_vmac\n") })
		underLoad(l, "use_vmac", true, func() {
			master := typeIn(n1, initFrom)
			master.endAt("testing", "while pgrep -x keepalived; do sleep 0.005; done; "+ctrlC) // it starts again at once
			backup := typeIn(n2, master.line())
			master.end(1)
			assert.NotContains(t, backup.end(1), "is keepalived's again", "the backup has taken the address")
			awaitAsBefore(l)
		})
	})
	l.Step("the nodes lose each other during the test, and the adverts are fast", func(t *testing.T) {
		fast := func(m *Machine) string {
			return instance("web", 51, priorityOf(m), VIP+"/24", " advert_int 0.2\n version 3\n")
		}
		startKeepalived(l, fast)
		gaps := startOutageMeter(l, netip.MustParseAddr(VIP), sources(1))
		master := typeIn(n1, initFrom)
		master.endAt("testing", `nft 'add table inet cut; add chain inet cut in { type filter hook input priority 0; }; `+
			`add rule inet cut in tcp dport 7440 drop; add rule inet cut in tcp sport 7440 drop'`)
		backup := typeIn(n2, master.line())
		testenv.Contains(t, master.end(1), "keepalived runs")
		testenv.Contains(t, backup.end(1), "keepalived runs")
		awaitAsBefore(l)
		gaps.report("a partition")
		n1.Run("nft delete table inet cut")
		startKeepalived(l, plainConfig)
	})
	l.Step("the master loses power while the backup has stopped keepalived", func(t *testing.T) {
		master := typeIn(n1, initFrom+" --nodes 3")
		backup := typeIn(n2, master.line())
		backup.await("waiting")
		gaps := startOutageMeter(l, netip.MustParseAddr(VIP), sources(1))
		n1.CutPower()
		backup.end(1)
		awaitAsBefore(l, n2)
		gaps.report("the master loses power")
		n1.Boot()
		l.AwaitServed(n1)
		testenv.Contains(t, typeIn(n1, initFrom).end(1), leaveTo)
		typeIn(n1, leaveTo).end(0)
		awaitAsBefore(l)
	})
}

func TestAMigrationStopsAtWhatItCannotSettle(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	startKeepalived(l, plainConfig)
	const imported = "/etc/earshot/imported.yaml"

	stops := func(m *Machine, command string, parts ...string) {
		l.t.Helper()
		before := keepalivedPID(m)
		testenv.Contains(l.t, typeIn(m, command).end(1), parts...)
		m.Run("test ! -e " + Config + " -a ! -e /var/lib/earshot/raft.db")
		assert.Equal(l.t, before, keepalivedPID(m), "the keepalived of %s was restarted", m.Name)
	}
	l.Step("on a backup", func(*testing.T) { stops(n2, initFrom, "on the master") })
	l.Step("a gateway", func(*testing.T) {
		n1.Run("ip link add wan0 type veth peer name wan1 && ip address add 10.9.0.2/24 dev wan0 && sysctl -w net.ipv4.ip_forward=1")
		stops(n1, initFrom, "may be a gateway")
		n1.Run("ip link delete wan0")
		n1.Run("nft 'add table nat; add chain nat out { type nat hook postrouting priority 100; }; add rule nat out ip saddr 10.9.0.0/24 snat to " + VIP + "'")
		stops(n1, initFrom, "SNAT")
		n1.Run("nft delete table nat")
	})
	l.Step("a database", func(*testing.T) {
		n1.Run("systemd-run --unit=db systemd-socket-activate --listen=0.0.0.0:5432 /bin/sleep infinity")
		n1.Await("ss -ltn | grep :5432")
		stops(n1, initFrom, "PostgreSQL listens")
		n1.Run("systemctl stop db")
	})
	l.Step("a server that stops with keepalived", func(*testing.T) {
		n1.Write("/etc/systemd/system/nginx.service.d/tie.conf", "[Unit]\nPartOf=keepalived.service\n")
		n1.Run("systemctl daemon-reload")
		stops(n1, initFrom, "nginx.service stops with keepalived")
		n1.Run("rm /etc/systemd/system/nginx.service.d/tie.conf && systemctl daemon-reload")
	})
	l.Step("a unit that delays the stop", func(*testing.T) {
		const dropIn = "/etc/systemd/system/keepalived.service.d/stop.conf"
		n1.Write(dropIn, "[Service]\nExecStop=/bin/kill -0 $MAINPID\n")
		n1.Run("systemctl daemon-reload && " + initFrom + " --dry-run")
		n1.Append(dropIn, "ExecStop=/bin/sleep 12\n")
		n1.Run("systemctl daemon-reload")
		stops(n1, initFrom, "runs /bin/sleep before it stops")
		n1.Run("rm " + dropIn + " && systemctl daemon-reload")
	})
	l.Step("a check that reads /tmp", func(*testing.T) {
		n1.Write("/etc/keepalived/check.sh", "#!/bin/sh\n[ ! -e /tmp/down ]\n")
		n1.Write(keepalivedConf, "vrrp_script up {\n script /etc/keepalived/check.sh\n}\n"+instance("web", 51, 200, VIP+"/24", " track_script {\n  up\n }\n"))
		stops(n1, initFrom, "/tmp/down")
		n1.Write(keepalivedConf, plainConfig(n1))
	})
	l.Step("a server that only the master has, and a client on the backup", func(t *testing.T) {
		n1.Run("systemd-run --unit=app systemd-socket-activate --listen=0.0.0.0:7001 /bin/sleep infinity")
		n1.Await("ss -ltn | grep :7001")
		master := typeIn(n1, initFrom)
		stops(n2, master.line(), "n1 has a server on tcp/7001")
		n2.Run("systemd-run --unit=client bash -c 'exec sleep infinity </dev/tcp/" + VIP + "/7001'")
		n2.Await("ss -tn | grep :7001")
		out, err := n2.Try(strings.TrimSuffix(master.line(), " --servers tcp/7001"))
		assert.Error(t, err, "the backup has not asked")
		testenv.Contains(t, out, "The takeover resets them", "--yes")
		master.endAt("Leave this", ctrlC)
		master.end(1)
		n1.Run("systemctl stop app")
		n2.Run("systemctl stop client")
	})
	l.Step("the backup's server is stopped, or its firewall is closed", func(t *testing.T) {
		underLoad(l, "a failed test", true, func() {
			master := typeIn(n1, initFrom)
			n2.Run("systemctl stop nginx")
			stops(n2, master.line(), "could not serve web")
			stops(n2, JoinCommand(master.line()), "with --from")
			n2.Run("systemctl start nginx && nft 'add table inet wall; add chain inet wall in { type filter hook input priority 0; }; add rule inet wall in iifname != lo tcp dport 80 drop'")
			backup := typeIn(n2, master.line())
			testenv.Contains(t, master.end(1), "n2", "tcp/80")
			backup.end(1)
			awaitAsBefore(l)
		})
		n2.Run("nft delete table inet wall")
	})
	l.Step("a notify script, which the edited file replaces by a hook", func(t *testing.T) {
		l.Each(func(m *Machine) {
			m.Write(keepalivedConf, instance("web", 51, priorityOf(m), VIP+"/24", " notify_fault /bin/true\n"))
		})
		edit := func(m *Machine) {
			m.Run("sed -i '/^# TODO/d' " + imported)
			m.Append(imported, "hooks:\n  on_sick: /bin/true\n")
		}
		stops(n1, initFrom, "notify_fault", "--edited "+imported)
		stops(n1, initFrom+" --edited "+imported, "a TODO is left")
		edit(n1)
		l.RunAll("systemctl disable nginx")
		master := typeIn(n1, initFrom+" --edited "+imported)
		stops(n2, master.line(), "notify_fault")
		edit(n2)
		backup := typeIn(n2, master.line()+" --edited "+imported)
		master.end(0)
		backup.end(0)
		l.AwaitShares()
		l.RunAll("grep on_sick " + Config)
		for _, s := range []terminalSession{master, backup} {
			testenv.Contains(t, s.printed(), "nginx.service does not start at boot")
		}
	})
	l.Step("a rollback to a keepalived that cannot start leaves Earshot serving", func(t *testing.T) {
		n1.Write("/etc/systemd/system/keepalived.service.d/broken.conf", "[Service]\nExecStartPre=/bin/false\n")
		n1.Run("systemctl daemon-reload")
		testenv.Contains(t, typeIn(n1, leaveTo).end(1), "journalctl -u keepalived")
		l.AwaitShares()
		l.AwaitServed()
	})
	l.Step("a node without keepalived leaves, too", func(t *testing.T) {
		n1.Run("rm /etc/systemd/system/keepalived.service.d/broken.conf && systemctl daemon-reload")
		n2.Run("dpkg --purge keepalived")
		testenv.Contains(t, typeIn(n2, leaveTo).end(1), "has no keepalived")
		typeIn(n1, leaveTo).end(0)
		testenv.Contains(t, typeIn(n2, leaveTo).end(0), "will serve nothing")
		n2.Run("! systemctl is-active earshot && ! systemctl is-enabled earshot")
		testenv.Contains(t, typeIn(n2, leaveTo).end(0), "nothing to do")
		awaitAsBefore(l, n1)
	})
}

func TestAMigrationTakesUnicastIfTheSwitchDoesNotFlood(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	for _, m := range l.Nodes {
		require.NoError(l.t, m.Port.SetPort("multicast_flood", "0"))
	}
	startKeepalived(l, func(m *Machine) string {
		peer := map[*Machine]*Machine{n1: n2, n2: n1}[m]
		return instance("web", 51, priorityOf(m), VIP+"/24", " unicast_peer {\n  "+peer.Addr+"\n }\n")
	})
	clients := l.Load(Traffic{Open: true})
	gaps := startOutageMeter(l, netip.MustParseAddr(VIP), sources(1))
	testenv.Contains(t, migrate(l, ""), "mac_mode: unicast")
	l.AwaitShares()
	l.AwaitServed()
	gaps.report("no flooding")
	if seen := clients.Stop(); len(seen.Broken) > 0 {
		t.Errorf("clients saw %v", seen)
	}
	l.RunAll("earshot service export | grep 'mac_mode: unicast'")
	n1.Await("earshot status --nagios")
	underLoad(l, "back from unicast", false, func() { goBack(l) })
}
