//go:build machines

package machines

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/internal/devtools/testenv"
)

// withScript is a config whose script may fail without an effect, because it has a weight.
func withScript(command, timing string) func(*Machine) string {
	return func(m *Machine) string {
		return fmt.Sprintf("vrrp_script c {\n script %q\n weight -2\n%s}\n", command, timing) +
			instance("web", 51, priorityOf(m), VIP+"/24", " track_script {\n  c\n }\n")
	}
}

// putHAProxyInFront moves nginx to port 8080 of loopback and of the machine's own address.
func putHAProxyInFront(l *Lab) {
	l.t.Helper()
	l.Each(func(m *Machine) {
		m.Run(`sed -i -E 's/(listen +)(80|\[::\]:80)\b/\1127.0.0.1:8080; listen ` + m.Addr + `:8080/; /8080/{x;/./d;x;h}' /etc/nginx/sites-available/default && systemctl restart nginx`)
		m.Run("cp /etc/haproxy/haproxy.cfg /etc/haproxy/defaults.cfg && sysctl -w net.ipv4.ip_nonlocal_bind=1 && systemctl enable haproxy")
	})
}

func configureHAProxy(l *Lab, sections string) {
	l.t.Helper()
	l.Each(func(m *Machine) {
		m.Write("/etc/haproxy/haproxy.cfg", m.Read("/etc/haproxy/defaults.cfg")+sections)
		m.Run("systemctl reset-failed haproxy; systemctl restart haproxy")
	})
}

// proxy is a section for port 80 of an address.
func proxy(address, server string) string {
	return "listen web\n\tbind " + address + ":80\n\tno log\n\tretries 0\n\ttimeout connect 500ms\n\tserver app " + server + "\n"
}

func keepalivedPID(m *Machine) string { return m.Run("systemctl show --property=MainPID keepalived") }

func TestMigrationRefusesABackupThatCannotServe(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	putHAProxyInFront(l)
	configureHAProxy(l, proxy("*", "127.0.0.1:8080"))
	startKeepalived(l, withScript("/usr/bin/killall -0 haproxy", ""))
	// refused has the backup refuse before any change.
	refused := func(t *testing.T, what string) {
		before := keepalivedPID(n1) + keepalivedPID(n2)
		underLoad(l, what, true, func() {
			master := typeIn(n1, initFrom)
			testenv.Contains(t, typeIn(n2, master.line()).end(1), "n2 could not serve web", "503")
			testenv.Contains(t, n1.Run("earshot status || true"), "a migration from keepalived is under way")
			if status := n1.Run("earshot status || true"); strings.Count(strings.TrimSpace(status), "\n") > 0 {
				t.Errorf("the status has more than one line:\n%s", status)
			}
			master.endAt("Leave this", ctrlC)
			testenv.Contains(t, master.end(1), "files, uploads and sessions", "active=one")
			awaitAsBefore(l)
		})
		assert.Equal(t, before, keepalivedPID(n1)+keepalivedPID(n2), "a keepalived was stopped")
	}
	l.Step("its application is dead", func(t *testing.T) {
		n2.Run("systemctl stop nginx")
		refused(t, "a dead application")
	})
	l.Step("its application is dead, behind a proxy that listens only at the virtual IP", func(t *testing.T) {
		configureHAProxy(l, proxy(VIP, "127.0.0.1:8080"))
		underLoad(l, "a dead application behind the virtual IP", true, func() {
			master := typeIn(n1, initFrom)
			backup := typeIn(n2, master.line())
			testenv.Contains(t, master.end(1), "n2 cannot serve web", "503", "keepalived runs")
			backup.end(1)
			awaitAsBefore(l)
		})
	})
	l.Step("its proxy connects from the virtual IP", func(t *testing.T) {
		n2.Run("systemctl start nginx")
		configureHAProxy(l, proxy("*", n1.Addr+":8080 source "+VIP))
		refused(t, "the virtual IP as a source")
	})
}

func TestMigrationCountsOnlyTheSuccessOfACheck(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	const script = "/etc/keepalived/check"
	writeScript := func(m *Machine, body string) { m.write(script, "#!/bin/sh\n"+body+"\n", 0o755) }
	for _, c := range []struct{ name, body, timing string }{
		{name: "it has always failed", body: "exit 1", timing: " interval 3\n fall 10\n"},
		{name: "it fails after 6 s", body: "sleep 6; exit 1", timing: " interval 30\n fall 3\n"},
		{name: "it fails only in the sandbox", body: "touch /etc/keepalived/alive", timing: " interval 30\n fall 3\n"},
	} {
		l.Step(c.name, func(t *testing.T) {
			l.Each(func(m *Machine) { writeScript(m, c.body) })
			startKeepalived(l, withScript(script, c.timing))
			before := keepalivedPID(n1)
			underLoad(l, c.name, true, func() {
				testenv.Contains(t, typeIn(n1, initFrom).end(1), "n1 could not serve web", script)
				awaitAsBefore(l)
			})
			assert.Equal(t, before, keepalivedPID(n1), "keepalived was stopped")
		})
	}
	l.Step("it fails only on the backup", func(t *testing.T) {
		writeScript(n1, "true")
		before := keepalivedPID(n1) + keepalivedPID(n2)
		underLoad(l, "a check of the backup", true, func() {
			master := typeIn(n1, initFrom)
			testenv.Contains(t, typeIn(n2, master.line()).end(1), "n2 could not serve web", script)
			master.end(1)
			awaitAsBefore(l)
		})
		assert.Equal(t, before, keepalivedPID(n1)+keepalivedPID(n2), "a keepalived was stopped")
	})
	l.Step("it passes after 6 s", func(t *testing.T) {
		l.Each(func(m *Machine) { writeScript(m, "sleep 6") })
		underLoad(l, "a slow check", true, func() {
			migrate(l, "")
			l.AwaitShares()
			l.AwaitServed()
		})
	})
}

func TestMigrationDoesNotCheckAStatisticsPage(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	putHAProxyInFront(l)
	withStatistics := func(address string) {
		configureHAProxy(l, proxy("*", "127.0.0.1:8080")+"listen stats\n\tbind "+address+":8404\n\tstats enable\n")
	}
	withStatistics("*")
	startKeepalived(l, withScript("/usr/bin/killall -0 haproxy", ""))
	if printed := migrate(l, ""); strings.Contains(printed, "socket tcp/8404") {
		t.Errorf("the page is checked:\n%s", printed)
	}
	l.Step("the page moves to loopback, and a proxy stops", func(*testing.T) {
		withStatistics("127.0.0.1")
		l.AwaitShares()
		n1.Await("earshot status --nagios")
		n2.Run("systemctl stop haproxy")
		l.AwaitServed(n1)
		n2.Run("systemctl start haproxy")
	})
	l.Step("service set prints the edit", func(t *testing.T) {
		const check = `check: [{socket: tcp/81}]`
		testenv.Contains(t, n1.Run("earshot service set web --yes 'check={socket: tcp/81}'"), check, "earshot reload")
		l.RunAll(`sed -i '/^      - /d; s|^    check:.*|    ` + check + `|' ` + Config + " && earshot reload")
		n1.Await("earshot status | grep OUTAGE")
	})
	l.Step("the rollback goes on although no node is fit", func(*testing.T) {
		underLoad(l, "no node is fit", false, func() { goBack(l) })
	})
}

func TestMigrationAndRollbackJudgeEachAddress(t *testing.T) {
	testenv.Smoke(t)
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	const second, works, dead = "192.168.56.21", "127.0.0.1:8080", "127.0.0.1:9"
	putHAProxyInFront(l)
	configure := func(m *Machine, webServer, secondServer string) {
		other := strings.Replace(proxy(second, secondServer), "listen web", "listen second", 1)
		m.Write("/etc/haproxy/haproxy.cfg", m.Read("/etc/haproxy/defaults.cfg")+proxy(VIP, webServer)+other)
		m.Run("systemctl reset-failed haproxy; systemctl restart haproxy")
	}
	configure(n1, works, dead)
	configure(n2, works, works)
	startKeepalived(l, func(m *Machine) string {
		return withScript("/usr/bin/killall -0 haproxy", "")(m) + instance("second", 52, 300-priorityOf(m), second+"/24", "")
	})
	n2.Await("ip address | grep " + second)
	l.Step("the first master is a broken backup of the other address", func(t *testing.T) {
		master := typeIn(n1, initFrom)
		backup := typeIn(n2, master.line())
		testenv.Contains(t, master.end(1), "n1 cannot serve second", "503")
		backup.end(1)
		awaitAsBefore(l)
	})
	l.Step("the rollback is refused while each node fails another service", func(t *testing.T) {
		configure(n1, works, works)
		n2.Await("ip address | grep " + second)
		migrate(l, "")
		configure(n1, dead, works)
		configure(n2, works, dead)
		n1.Await("earshot status | grep 'n1: cannot serve web' && earshot status | grep 'n2: cannot serve second'")
		underLoad(l, "a refusal", true, func() { testenv.Contains(t, typeIn(n1, leaveTo).end(1), "n1 cannot serve web", "begin on n2") })
	})
}

func TestRollbackLeavesDeadServersToKeepalived(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	l.Each(func(m *Machine) {
		m.Write("/etc/nginx/conf.d/probe.conf", "server { listen 127.0.0.1:80; return 503; }\n")
		m.Run("systemctl restart nginx")
	})
	startKeepalived(l, func(m *Machine) string {
		return strings.Replace(withScript("/usr/bin/killall -0 nginx", "")(m), " weight -2\n", "", 1)
	})
	testenv.Contains(t, migrate(l, ""), "HTTP answers are not checked", "would not be noticed")
	l.RunAll("systemctl stop nginx")
	n1.Await("earshot status | grep OUTAGE")
	testenv.Contains(t, typeIn(n1, leaveTo).end(0), "keepalived has not taken", "Repair the server")
	typeIn(n2, leaveTo).end(0)
	l.RunAll("systemctl start nginx")
	awaitAsBefore(l)
}
