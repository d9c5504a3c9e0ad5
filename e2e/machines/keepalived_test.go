//go:build machines

package machines

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/load"
	"earshot/internal/devtools/guide"
	"earshot/internal/devtools/testenv"
)

// The commands are those of the manual's page.
func TestFromKeepalivedWithHAProxy(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	l.Each(func(m *Machine) {
		// Each HAProxy has the nginx of its machine as backend, so an answer names the node.
		m.Run(`sed -i -E 's/(listen +)(80|\[::\]:80)\b/\1127.0.0.1:8080/; /8080/{x;/./d;x;h}' /etc/nginx/sites-available/default && systemctl restart nginx`)
		m.Write("/etc/sysctl.d/haproxy.conf", "net.ipv4.ip_nonlocal_bind=1\n")
		m.Append("/etc/haproxy/haproxy.cfg", "listen web\n\tbind "+VIP+":80\n\tno log\n\tserver app 127.0.0.1:8080 check\n")
		m.Run("sysctl -w net.ipv4.ip_nonlocal_bind=1 && systemctl enable --now haproxy")
	})
	startKeepalived(l, func(m *Machine) string {
		peer := map[*Machine]*Machine{n1: n2, n2: n1}[m]
		return "vrrp_script alive {\n script \"/usr/bin/killall -0 haproxy\"\n}\n" + instance("web", 51, priorityOf(m), VIP+"/24",
			fmt.Sprintf(" unicast_src_ip %s\n unicast_peer {\n  %s\n }\n track_script {\n  alive\n }\n", m.Addr, peer.Addr))
	})
	page := func(section string) (commands, outputs []string) {
		block := guide.BlockWith(t, "../../docs/from-keepalived.md#"+section, "earshot").Text
		for _, line := range prompt.FindAllStringSubmatch(block, -1) {
			commands = append(commands, line[2])
		}
		return commands, prompt.Split(block, -1)[1:]
	}
	asOnThePage := func(s terminalSession, want string) {
		printed := ended.ReplaceAllString(strings.TrimLeft(s.end(0), "y\n"), "")
		if want != "" && !matches(printed, want) {
			t.Errorf("%s has printed\n%s\nThe page has\n%s", s.m.Name, printed, want)
		}
	}
	thereAndBack(l, func() {
		commands, outputs := page("Migrate")
		master := typeIn(n1, commands[0])
		if !matches(master.line(), commands[1]) {
			t.Errorf("the master prints %q, and the page has %q", master.line(), commands[1])
		}
		backup := typeIn(n2, master.line())
		asOnThePage(master, outputs[0])
		asOnThePage(backup, outputs[1])
		n1.Run("earshot check")
	}, func() {
		commands, outputs := page("Rollback")
		asOnThePage(typeIn(n1, commands[0]), outputs[0])
		asOnThePage(typeIn(n2, commands[1]), outputs[1])
		awaitAsBefore(l)
	})
	l.Step("the same commands work again, and the cluster outlasts a boot", func(*testing.T) {
		migrate(l, "")
		n2.Reboot()
		n2.Run("sysctl -w net.ipv4.ip_nonlocal_bind=1 && systemctl restart haproxy") // these machines set no sysctl at boot
		l.AwaitShares()
		n2.Run("! systemctl is-active keepalived")
	})
	l.Step("both nodes go back at once, and keepalived fails over", func(*testing.T) {
		underLoad(l, "back at once", false, func() {
			first := typeIn(n1, leaveTo)
			first.await("Go on")
			second := typeIn(n2, leaveTo)
			first.end(0)
			second.end(0)
			awaitAsBefore(l)
		})
		n1.CutPower()
		l.AwaitServed(n2)
	})
}

func TestFromKeepalivedWithDnsmasq(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	// Each machine has its own script, in an included file. Only the master listens at the virtual IP.
	script := func(m *Machine) string { return "/etc/keepalived/check-" + m.Name + ".sh" }
	l.Each(func(m *Machine) {
		m.Write("/etc/dnsmasq.conf", "interface="+Device+"\nbind-dynamic\nno-resolv\nhost-record=node.test,"+m.Addr+"\n")
		m.Write(script(m), "#!/bin/sh\ntest ! -e /run/sick && pidof dnsmasq >/dev/null\n")
		m.Write("/etc/keepalived/conf.d/check.conf", "vrrp_script dns {\n script "+script(m)+"\n interval 1\n}\n")
		m.Run("systemctl enable --now dnsmasq")
	})
	startKeepalived(l, func(m *Machine) string {
		return "include conf.d/*.conf\n" + instance("DNS", 53, priorityOf(m), VIP+"/24", " track_script {\n  dns\n }\n")
	})
	queries := askAllAlong(l)
	thereAndBack(l, func() {
		testenv.Contains(t, migrate(l, ""), "tcp/53", "udp/53", "one backup")
		for m, other := range map[*Machine]*Machine{n1: n2, n2: n1} {
			if config := m.Read(Config); !strings.Contains(config, script(m)) || strings.Contains(config, script(other)) {
				t.Errorf("%s must run its own script alone:\n%s", m.Name, config)
			}
		}
		l.AwaitShares()
		n2.Run("touch /run/sick")
		l.AwaitServed(n1)
		n2.Run("rm /run/sick")
	}, func() { goBack(l) })
	for network, q := range queries() {
		l.Logf("DNS by %s: answers %v, failures %v", network, q.answers, q.failures)
		if len(q.failures) > 0 || q.answers[n1.Addr] == 0 || q.answers[n2.Addr] == 0 {
			t.Errorf("DNS by %s: answers %v, failures %v", network, q.answers, q.failures)
		}
	}
}

// queryResults are the outcomes of DNS queries.
type queryResults struct {
	answers  map[string]int // by the address of the node
	failures []error
}

// askAllAlong sends queries from all addresses of a client, until stop is called. Like any resolver, it asks twice.
func askAllAlong(l *Lab) (stop func() map[string]*queryResults) {
	ctx, cancel := context.WithCancel(context.Background())
	l.t.Cleanup(cancel)
	all := map[string]*queryResults{"udp": {answers: map[string]int{}}, "tcp": {answers: map[string]int{}}}
	var asking sync.WaitGroup
	for network, q := range all {
		asking.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				node, err := askOnce(l, network, sources(1)[i%addresses])
				if err != nil && network == "udp" {
					node, err = askOnce(l, network, sources(1)[i%addresses])
				}
				if err != nil {
					q.failures = append(q.failures, fmt.Errorf("%s: %w", clock(time.Now()), err))
				}
				q.answers[node]++
				l.Lasts(time.Second / rate)
			}
		})
	}
	return func() map[string]*queryResults {
		cancel()
		asking.Wait()
		return all
	}
}

func askOnce(l *Lab, network string, from netip.Addr) (node string, _ error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: from.AsSlice()}}
	if network == "udp" {
		dialer.LocalAddr = &net.UDPAddr{IP: from.AsSlice()}
	}
	var once sync.Once // the resolver would hide a failure by its own attempts
	resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (c net.Conn, err error) {
		err = net.ErrClosed
		once.Do(func() {
			err = l.Wire.Clients[1].Do(func() (err error) {
				c, err = dialer.DialContext(ctx, network, VIP+":53")
				return err
			})
		})
		return c, err
	}}
	found, err := resolver.LookupNetIP(ctx, "ip4", "node.test.")
	if err != nil {
		return "", err
	}
	return found[0].String(), nil
}

func TestFromKeepalivedWithThreeNodesAndIPv6(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 3})
	n1, n2, n3 := l.Nodes[0], l.Nodes[1], l.Nodes[2]
	vip6 := netip.MustParseAddr("fd00:56::20")
	var from []netip.Addr
	for i := range 24 {
		from = append(from, netip.MustParseAddr(fmt.Sprintf("fd00:56::1:%x", i)))
		require.NoError(l.t, l.Wire.Clients[1].AddAddress(from[i].String()+"/64"))
	}
	l.Each(func(m *Machine) { m.Run("ip address add fd00:56::1" + m.Name[1:] + "/64 nodad dev " + Device) })
	config := func(master6 *Machine) func(*Machine) string {
		return func(m *Machine) string {
			priority6 := priorityOf(m)
			if m == master6 {
				priority6 = 253 + slices.Index(l.Nodes, m) // such a backup takes an address 12 ms after its master has stopped
			}
			return plainConfig(m) + instance("web6", 61, priority6, vip6.String()+"/64", "")
		}
	}
	// underLoad6 has IPv6 clients with short connections, and with open ones.
	underLoad6 := func(what string, master *Machine, f func()) {
		master.Await("ip address | grep " + vip6.String())
		plan := load.Plan{Kind: load.HTTP, Target: netip.AddrPortFrom(vip6, 80), Sources: from, Rate: rate, Timeout: timeout}
		short, err := load.Start(l.Wire.Clients[1].Namespace, plan)
		require.NoError(l.t, err)
		plan.Kind, plan.Interval, plan.Timeout = load.KeepAlive, 500*time.Millisecond, 30*time.Second
		held, err := load.Start(l.Wire.Clients[1].Namespace, plan)
		require.NoError(l.t, err)
		require.NoError(l.t, held.Await(2*len(from), Patience))
		gaps := startOutageMeter(l, vip6, from)
		f()
		gaps.report(what)
		nodes := map[string]int{}
		for _, run := range []*load.Run{short, held} {
			records, err := run.Stop()
			require.NoError(l.t, err)
			for _, r := range records {
				nodes[r.Node]++
			}
			if failed := records.Failed(); len(failed) > 0 {
				l.t.Errorf("%s: IPv6 clients saw %s", what, describe("failed", failed))
			}
		}
		assert.GreaterOrEqual(l.t, len(nodes), len(l.Nodes), "%s: IPv6 clients were served by %v", what, nodes)
	}
	startKeepalived(l, config(n1))
	l.Step("a backup that was not counted ends the migration", func(t *testing.T) {
		master := typeIn(n1, initFrom)
		backup := typeIn(n2, master.line())
		testenv.Contains(t, master.end(1), "--nodes")
		backup.end(1)
		awaitAsBefore(l)
	})
	l.Step("one master", func(*testing.T) {
		underLoad6("there and back", n1, func() {
			thereAndBack(l, func() { migrate(l, " --nodes 3") }, func() { goBack(l) })
		})
	})
	n2.Write(keepalivedConf, config(n2)(n2))
	n2.Run("systemctl restart keepalived")
	for late, address := range map[*Machine]string{n1: VIP, n2: vip6.String()} {
		l.Step("two masters undo, and the keepalived of "+late.Name+" starts late", func(t *testing.T) {
			n2.Await("ip address | grep " + vip6.String())
			const dropIn = "/etc/systemd/system/keepalived.service.d/late.conf"
			late.Write(dropIn, "[Service]\nExecStartPre=/bin/sleep 2\n")
			late.Run("systemctl daemon-reload")
			plan := load.Plan{Kind: load.KeepAlive, Rate: 4 * rate, Interval: 500 * time.Millisecond, Timeout: 30 * time.Second}
			plan.Target = netip.AddrPortFrom(netip.MustParseAddr(address), 80)
			plan.Sources = map[*Machine][]netip.Addr{n1: sources(1), n2: from}[late]
			held, err := load.Start(l.Wire.Clients[1].Namespace, plan)
			require.NoError(l.t, err)
			require.NoError(l.t, held.Await(2*len(plan.Sources), Patience))
			master := typeIn(n1, initFrom+" --nodes 3")
			master.endAt("testing", ctrlC)
			for _, s := range []terminalSession{typeIn(n2, master.line()), typeIn(n3, master.line()), master} {
				testenv.Contains(t, s.end(1), "keepalived runs")
			}
			awaitAsBefore(l)
			stalled := held.AwaitMore(len(plan.Sources), plan.Timeout)
			records, err := held.Stop()
			require.NoError(l.t, err)
			if broken := records.Failed(); len(broken) > 0 || stalled != nil {
				t.Errorf("the clients of %s saw %s: %v", address, describe("broken", broken), stalled)
			}
			late.Run("rm " + dropIn + " && systemctl daemon-reload")
		})
	}
	l.Step("each address has its own master", func(*testing.T) {
		underLoad6("two masters", n2, func() {
			underLoad(l, "two masters", true, func() {
				migrate(l, " --nodes 3")
				l.RunAll("! nft list tables | grep vrrp")
				l.AwaitShares()
				l.AwaitServed()
			})
		})
	})
	backNow := func(t *testing.T, others ...*Machine) string {
		t.Helper()
		clients := l.Load(Traffic{Open: true})
		printed := typeIn(n1, leaveTo+" --now").end(0)
		seen := clients.Stop()
		onFirst := slices.ContainsFunc(seen.Broken, func(r load.Record) bool { return r.Node == n1.Name })
		if len(seen.Broken) == 0 || onFirst {
			t.Errorf("only the connections of the other nodes must break: %v", seen)
		}
		for _, m := range others {
			typeIn(m, leaveTo).end(0)
		}
		awaitAsBefore(l, append([]*Machine{n1}, others...)...)
		return printed
	}
	l.Step("back without a drain", func(t *testing.T) { backNow(t, n2, n3) })
	l.Step("back while a node is down", func(t *testing.T) {
		n2.Await("ip address | grep " + vip6.String())
		migrate(l, " --nodes 3")
		l.AwaitShares()
		n3.Run("dpkg --purge keepalived && sync")
		n3.CutPower()
		l.AwaitServed(n1, n2)
		testenv.Contains(t, backNow(t, n2), "n3 is down")
	})
	l.Step("a node without keepalived was down meanwhile", func(t *testing.T) {
		n3.Boot()
		testenv.Contains(t, typeIn(n3, leaveTo).end(0), "will serve nothing")
		n3.Run("! systemctl is-active earshot && ! systemctl is-enabled earshot")
		l.AwaitServed(n1)
	})
}
