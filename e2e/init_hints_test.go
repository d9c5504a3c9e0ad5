package e2e

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// This file runs the commands that `init` and `join` print, and shows that the service is no worse after them.

var printedSet = regexp.MustCompile("earshot service set [^`\n]*")

// printedCommands are the commands in an output that change a service. The words in capitals are filled in.
func printedCommands(said string) (all []string) {
	filled := strings.NewReplacer("/PATH/TO/SCRIPT", "/bin/true", "PATH", "health", "SITE", "shop.example", "URL", "http://127.0.0.1/health")
	for _, command := range printedSet.FindAllString(said, -1) {
		all = append(all, filled.Replace(command)+" --yes")
	}
	return all
}

// follow runs each of these commands. One with a script prints an entry instead, which it returns.
func (m *machine) follow(said string) (entry string) {
	m.t.Helper()
	for _, command := range printedCommands(said) {
		if strings.Contains(command, "exec:") {
			refusal, _ := m.try(command)
			_, entry, _ = strings.Cut(refusal, ":\nservices:\n")
			continue
		}
		testenv.NotContains(m.t, m.sh(command), "would not serve")
	}
	return entry
}

// beside is the same machine with a further server.
func (m *machine) beside() *machine {
	other := &machine{Node: m.Node, t: m.t, root: m.root}
	m.t.Cleanup(other.killAll)
	return other
}

// serveHAProxy passes the clients of an address on to a backend.
func (m *machine) serveHAProxy(bind string, port int, backend string) {
	m.t.Helper()
	m.sh("echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind")
	m.write("/run/haproxy.cfg", fmt.Sprintf("listen a\n timeout connect 2s\n timeout client 1m\n timeout server 1m\n bind %s:%d\n server b %s\n", bind, port, backend))
	m.serve("haproxy -db -f /run/haproxy.cfg", port)
	lab.Eventually(m.t, formLimit, "HAProxy listens", func() error { // a backend may have the same port
		if sockets := m.sh("ss -ltnp"); !strings.Contains(sockets, "haproxy") {
			return errors.New(sockets)
		}
		return nil
	})
}

func (m *machine) serveRedis(options string) {
	m.t.Helper()
	m.serve("redis-server --protected-mode no --save '' --dir /var/tmp "+options, 6379)
}

func writesKey(v visitor) error {
	return v.with("tcp", 6379, func(conn net.Conn) error {
		if _, err := io.WriteString(conn, "SET k v\r\n"); err != nil {
			return err
		}
		if answer, err := bufio.NewReader(conn).ReadString('\n'); answer != "+OK\r\n" {
			return errors.Join(errors.New(answer), err)
		}
		return nil
	})
}

func TestADeeperCheckKeepsTheChecksOfOtherPorts(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "nginx")
	testenv.Tool(t, "haproxy")
	l, n1, n2 := newMachines(t)
	var proxy *machine
	for _, m := range []*machine{n1, n2} {
		m.serveNginx("listen 80;")
		proxy = m.beside()
		proxy.serveHAProxy("", 8080, "127.0.0.1:80")
	}
	said := n1.sh("earshot init " + serviceAddr.String() + " 80 8080")
	n2.join(said)
	testenv.Contains(t, said, "check+=")
	n1.follow(said)
	testenv.Contains(t, n1.sh("earshot service list"), "shop.example")
	awaitShares(t, "both pass", n1, n2)
	proxy.signal(syscall.SIGSTOP)
	allServed(t, "HAProxy hangs on n2", visitorsOf(l), getsPage(8080, "nginx"))
}

func TestTheCheckOfALateServerKeepsTheOthers(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "nginx")
	testenv.Tool(t, "haproxy")
	l, n1, n2 := newMachines(t)
	n1.serveNginx("listen 80;")
	n2.serveNginx("listen 80;")
	said := n1.sh("earshot init " + serviceAddr.String() + " 80 8080")
	n2.join(said)
	n1.beside().serveHAProxy("", 8080, "127.0.0.1:80")
	proxy := n2.beside()
	proxy.serveHAProxy("", 8080, "127.0.0.1:80")
	n1.follow(said)
	testenv.Contains(t, n1.sh("earshot service list"), "socket: tcp/80}", "http://127.0.0.1/", "socket: tcp/8080}")
	awaitShares(t, "both pass", n1, n2)
	proxy.stopServer()
	allServed(t, "HAProxy has ended on n2", visitorsOf(l), getsPage(8080, "nginx"))
}

// tlsSite redirects port 80, and has no default site on port 443. Its application is a file.
const tlsSite = `server { listen 80; return 301 https://$host$request_uri; }
server { listen 443 ssl default_server; ssl_reject_handshake on; }
server {
	listen 443 ssl; server_name shop.example; ssl_certificate /run/site.pem; ssl_certificate_key /run/site.pem;
	if (-f /run/broken) { return 502; }
	return 200 shop;
}
`

func getsShop(v visitor) error {
	return v.with("tcp", 443, func(conn net.Conn) error {
		secure := tls.Client(conn, &tls.Config{ServerName: "shop.example", InsecureSkipVerify: true}) // it is self-signed
		if _, err := io.WriteString(secure, "GET / HTTP/1.0\r\nHost: shop.example\r\n\r\n"); err != nil {
			return err
		}
		if line, err := bufio.NewReader(secure).ReadString('\n'); !strings.Contains(line, " 200 ") {
			return errors.Join(errors.New(line), err)
		}
		return nil
	})
}

func TestADeeperCheckOfASiteWithTLS(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "nginx")
	testenv.Tool(t, "openssl")
	l, n1, n2 := newMachines(t)
	for _, m := range []*machine{n1, n2} {
		m.sh(nginxPrepare + "; rm -f /etc/nginx/sites-enabled/*")
		m.sh("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shop.example -keyout - >/run/site.pem")
		m.add("/etc/nginx/sites-enabled/test", tlsSite)
		m.serve(nginxUnit, 443)
	}
	said := n1.sh("earshot init " + serviceAddr.String() + " 80 443")
	n2.join(said)
	n1.follow(said)
	if t.Failed() {
		return
	}
	awaitShares(t, "both pass", n1, n2)
	n2.sh("touch /run/broken")
	allServed(t, "the application is dead on n2", visitorsOf(l), getsShop)
}

func TestNoHintSendsWritesToAReplica(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "redis-server")
	l, n1, n2 := newMachines(t)
	n1.serveRedis("")
	n2.serveRedis("--replicaof " + n1.Port.Addr.String() + " 6379")
	refusal, _ := n1.try("earshot init " + serviceAddr.String() + " 6379")
	testenv.Contains(t, refusal, `"Redis with Sentinel" in docs/databases.md`)
	refusal, _ = n1.try("earshot init " + serviceAddr.String() + " 6379 'check={exec: redis-cli role, expect: /^master/}'")
	testenv.Contains(t, refusal, "with role_by=database in place of the check")
	said := n1.sh("earshot init " + serviceAddr.String() + " 6379 role_by=database")
	n2.join(said)
	testenv.Contains(t, n1.follow(said), "exec: /bin/true")
	testenv.Contains(t, n1.sh("earshot service list"), "socket: tcp/6379", "banner: redis", "active: one") // they count beside that entry
	if text, code := n1.try("earshot move db n2"); code == 0 {
		t.Errorf("the replica is active before a check tells the primary:\n%s", text)
	}

	// The keys of that recipe.
	const keys = "services:\n  db:\n    address: %s/24\n    ports: [tcp/6379]\n    active: one\n    role_by: database\n" +
		"    check: {exec: redis-cli role, expect: /^master/, timeout: 3s}\n"
	for _, m := range []*machine{n1, n2} {
		m.add(configFile, fmt.Sprintf(keys, serviceAddr))
		m.sh("earshot reload")
	}
	n1.sh("earshot apply --yes")
	allServed(t, "by the primary", visitorsOf(l), writesKey)
	if text, code := n1.try("earshot out"); code == 0 {
		t.Errorf("the primary is taken out:\n%s", text)
	}
	allServed(t, "still by the primary", visitorsOf(l), writesKey)
}

// The server listens only at the virtual IP, so that init's request goes there. Port 1883 looks like a broker.
func TestTheHintForOneActiveNodeKeepsTheFailover(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "nginx")
	testenv.Tool(t, "redis-server")
	l, n1, n2 := newMachines(t)
	for _, m := range []*machine{n1, n2} {
		m.sh("echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind; cp $(command -v redis-server) /var/tmp/broker")
		m.serveNginx("listen " + serviceAddr.String() + ":80;")
		m.beside().serve("/var/tmp/broker --save '' --port 1883", 1883)
	}
	said := n1.sh("earshot init " + serviceAddr.String() + " 80 1883")
	n2.join(said)
	n1.follow(said)
	n1.awaitWords("healthy: 2 nodes")
	testenv.Contains(t, n1.sh("earshot service list"), "active: one", "role_by: earshot", "socket: tcp/80}", "socket: tcp/1883}")
	n1.sh("earshot move web n1")
	awaitStatus(t, n1.Node, "n1 is active", activeIs("n1"))
	require.NoError(t, errors.Join(lab.Armed(t.Context(), l.Nodes), n1.Port.Unplug()))
	n1.killAll()
	allServed(t, "the leader has lost its power", visitorsOf(l), getsPage(80, "nginx"))
}

func TestLocalClientsAreNotLedPastAProxy(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "redis-server")
	testenv.Tool(t, "haproxy")
	l, n1, n2 := newMachines(t)
	vip := serviceAddr.String()
	for _, m := range []*machine{n1, n2} {
		m.serveRedis("--bind " + m.Port.Addr.String())
	}
	testenv.NotContains(t, n1.sh("earshot init "+vip+" 6379 active=all --dry-run"), "local_clients") // the proxy may be started later
	var proxy *machine
	for _, m := range []*machine{n1, n2} {
		proxy = m.beside()
		proxy.serveHAProxy(vip, 6379, n2.Port.Addr.String()+":6379")
	}
	said := n1.sh("earshot init " + vip + " 6379")
	testenv.Contains(t, said+n2.join(said), "haproxy listens", "haproxy answers at "+vip)
	testenv.NotContains(t, said, "redis-server")
	testenv.Contains(t, n1.follow(said), "exec: /bin/true")
	testenv.Contains(t, n1.sh("earshot service list"), "socket: tcp/6379", "banner: redis") // they count beside that entry
	awaitShares(t, "both pass", n1, n2)
	proxy.stopServer()
	awaitShares(t, "HAProxy has ended on n2", n1)
	allServed(t, "by the HAProxy of n1", visitorsOf(l), writesKey)
	n2.try("redis-cli -h " + vip + " set local 1")
	if keys := n1.sh("redis-cli -h " + n1.Port.Addr.String() + " dbsize"); strings.TrimSpace(keys) != "0" {
		t.Errorf("the database that HAProxy does not use has keys: %s", keys)
	}
}

func TestLocalClientsAreRedirectedToOneServerWithTwoSockets(t *testing.T) {
	t.Parallel()
	testenv.Tool(t, "nginx")
	m := newMachine(t, newEmptyLab(t, lab.Options{Nodes: 1}).Nodes[0])
	m.sh("echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind")
	m.serveNginx(fmt.Sprintf("listen %s:80; listen %s:80;", m.Port.Addr, serviceAddr))
	testenv.Contains(t, m.sh("earshot init "+serviceAddr.String()+" 80 --dry-run"), "local_clients: redirect")
}

func TestChecksDoNotLockAProxyOutOfMariaDB(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "mariadbd")
	testenv.Tool(t, "haproxy")
	l := newEmptyLab(t, lab.Options{Nodes: 3})
	n1, n2, db := newMachine(t, l.Nodes[0]), newMachine(t, l.Nodes[1]), newMachine(t, l.Nodes[2])
	db.installMariaDB("")
	db.startMariaDB("")
	db.sql("create user anyone@'%'")
	for _, m := range []*machine{n1, n2} {
		m.serveHAProxy("", 3306, db.Port.Addr.String()+":3306")
	}
	testenv.Contains(t, db.sh("earshot init "+serviceAddr.String()+" 3306 active=all --dry-run"), "banner: mysql") // the database itself
	aborted := func() string { return db.sql("show global status like 'Aborted_connects'") }
	before := aborted()
	said := n1.sh("earshot init " + serviceAddr.String() + " 3306")
	if after := aborted(); after != before {
		t.Errorf("init has connected without a login: %s, then %s", before, after)
	}
	n2.join(said)
	testenv.NotContains(t, n1.sh("earshot service list"), "banner", "tcp:")
	awaitShares(t, "both pass", n1, n2)
	n2.signal(syscall.SIGSTOP)
	allServed(t, "HAProxy hangs on n2", visitorsOf(l), isGreetedByMariaDB)
	n2.signal(syscall.SIGCONT)
	awaitShares(t, "it goes on", n1, n2)
	n1.stopServer()
	allServed(t, "HAProxy has ended on n1", visitorsOf(l), isGreetedByMariaDB)
}

func TestTheHintOfJoinKeepsTheOtherNodes(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "nginx")
	_, n1, n2 := newMachines(t)
	n1.serveNginx("listen 80;")
	n2.serveNginx("listen 80;")
	n2.follow(n2.join(n1.sh("earshot init " + serviceAddr.String() + " 80 nodes=n1")))
	awaitShares(t, "both serve", n1, n2)
}

// The server ignores all but its clients' network, as chronyd does with `allow`.
func TestAServerThatIgnoresLoopbackCausesNoWarning(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "dnsmasq")
	testenv.Tool(t, "nft")
	m := newMachine(t, newEmptyLab(t, lab.Options{Nodes: 1}).Nodes[0])
	m.serveDNSMasq("")
	m.sh("nft 'table ip own { chain in { type filter hook input priority 0; ip saddr 127.0.0.0/8 udp dport 53 drop; }; }'")
	said := m.sh("earshot init " + serviceAddr.String() + " udp/53")
	testenv.Contains(t, said, "udp/53: dnsmasq answers at "+serviceAddr.String())

	m.sh("nft add rule ip own in udp dport 53 drop")
	said, _ = m.try("earshot check")
	testenv.Contains(t, said, "dnsmasq listens, but does not answer at "+serviceAddr.String())

	// chronyd may allow only routed clients. Its package conflicts with that of ntpd, so dnsmasq takes its name.
	m.stopServer()
	m.sh("ln -s $(command -v dnsmasq) /run/chronyd")
	m.serve(strings.Replace(dnsmasqUnit, "dnsmasq", "chronyd", 1), 53)
	said, _ = m.try("earshot check")
	testenv.Contains(t, said, "chronyd listens at "+serviceAddr.String())
}
