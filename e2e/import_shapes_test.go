package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// An oldCluster is a cluster to import. In its files, VIP is the virtual IP, N1 and N2 are the machines with the server, and N3 is a backend.
type oldCluster struct {
	files  map[string]string
	server oldServer
	one    bool   // one node must have all clients
	first  string // the one that must have them at the start
	piped  bool   // as from iptables-save or pcs
	short  bool

	only        string // the one file that is imported
	vip         string // if not the usual one
	mended      string // how the server starts once it listens on the clients' port
	twoMachines bool   // there is no third one for a witness
	crash       bool   // the active server also ends by itself
}

// An oldServer is a daemon that writes /run/server.pid, and tells its clients the name of its machine.
type oldServer struct {
	tools   []string
	start   string
	port    uint16
	udp     bool
	request string
	answer  string // a regular expression whose group is the name
	promote string // what the old cluster manager does to a replica
}

func nginxAt(port uint16) oldServer {
	return oldServer{
		tools: []string{"nginx"}, port: port, request: "GET / HTTP/1.0\r\n\r\n", answer: `(?s)^HTTP/1.\d 200 .*\n(n\d)$`,
		start: fmt.Sprintf(`mkdir -p /var/log/nginx /var/lib/nginx
echo 'pid /run/server.pid; master_process off; events {} http { server { listen %d; return 200 $hostname; } }' >/run/nginx.conf
setsid -w nginx -c /run/nginx.conf`, port),
	}
}

// Each of its clients writes.
func redisWith(options string) oldServer {
	return oldServer{
		tools: []string{"redis-server"}, port: 6379, request: "INCR visits\r\nCONFIG GET dbfilename\r\nQUIT\r\n", answer: `(?s)^:\d+.*\n(n\d)\r`,
		start: `setsid -w redis-server --daemonize yes --pidfile /run/server.pid --protected-mode no --dir /run --dbfilename $(hostname) ` + options,
	}
}

const vrrp = "vrrp_instance web {\n interface eth1\n virtual_ipaddress {\n VIP/24\n }\n%s}\n"

func trackingScript(command string) string {
	return fmt.Sprintf("vrrp_script alive {\n script %q\n}\n"+vrrp, command, " track_script {\n alive\n }\n")
}

func tracking(process string) string { return trackingScript("killall -0 " + process) }

func oldClusters() map[string]oldCluster {
	const (
		ip  = "primitive ip IPaddr2 params ip=VIP cidr_netmask=24\n"
		lvs = "virtual_server VIP 80 {\n lb_algo rr\n lb_kind DR\n delay_loop 1\n real_server N1 80 {\n TCP_CHECK {\n }\n }\n real_server N2 80 {\n TCP_CHECK {\n }\n }\n}\n"
		cib = `<cib><configuration><resources><clone id="all"><group id="site"><primitive id="ip" class="ocf" provider="heartbeat" type="IPaddr2">
<instance_attributes id="a"><nvpair id="b" name="ip" value="VIP"/></instance_attributes></primitive>
<primitive id="web" class="systemd" type="nginx"/></group></clone></resources></configuration></cib>`
		api = "defaults\n mode tcp\nfrontend api\n bind *:6443\n default_backend api\nbackend api\n option tcp-check\n server a N1:6443 check\n server b N2:6443 check\n"
	)
	nginx, redis, proxy := nginxAt(80), redisWith(""), nginxAt(8080)
	proxy.tools, proxy.port = append(proxy.tools, "haproxy"), 80
	proxy.start += "; haproxy -D -p /run/server-proxy.pid -f /run/old/haproxy.cfg"
	replicated := redisWith(`$([ $(hostname) = n2 ] || echo --replicaof N2 6379)`)
	replicated.promote = "redis-cli replicaof no one"
	type files = map[string]string
	return map[string]oldCluster{
		"CLUSTERIP":           {server: nginx, piped: true, files: files{"rules": "-A INPUT -d VIP/32 -i eth1 -p tcp --dport 80 -j CLUSTERIP --new --hashmode sourceip --clustermac 01:00:5E:11:22:33\n"}},
		"Wackamole":           {server: nginx, files: files{"wackamole.conf": "VirtualInterfaces {\n eth1:VIP/24\n}\n"}},
		"VRRP":                {server: nginx, files: files{"keepalived.conf": tracking("nginx")}},
		"VRRP for a writer":   {server: redis, one: true, files: files{"keepalived.conf": tracking("redis-server")}},
		"LVS":                 {server: nginx, files: files{"keepalived.conf": fmt.Sprintf(vrrp, "") + lvs}},
		"HAProxy is replaced": {server: nginxAt(6443), files: files{"keepalived.conf": tracking("haproxy"), "haproxy.cfg": api}},
		"HAProxy alone":       {server: nginxAt(6443), files: files{"haproxy.cfg": api}},
		"HAProxy stays": {server: proxy, files: files{
			"keepalived.conf": tracking("haproxy"), "haproxy.cfg": "global\n maxconn 100\nlisten web\n mode http\n bind *:80\n server a 127.0.0.1:8080\n",
		}},
		"ldirectord": {server: nginx, files: files{
			"haresources": "lb1 VIP/24/eth1 ldirectord\n", "ldirectord.cf": "virtual=VIP:80\n\treal=N1:80 gate\n\treal=N2:80 gate\n\trequest=\"/\"\n\treceive=\"n\"\n",
		}},
		"ldirectord for a writer": {server: redis, one: true, first: "n2", files: files{
			"ldirectord.cf": "virtual=VIP:6379\n\treal=N1:6379 gate 1\n\treal=N2:6379 gate 65535\n\tchecktype=connect\n",
		}},
		"heartbeat":              {server: nginx, files: files{"haresources": "n1 VIP/24 nginx\n"}},
		"heartbeat for a writer": {server: redis, one: true, files: files{"haresources": "n1 VIP/24 redis-server\n"}},
		"Pacemaker's clone":      {server: nginx, piped: true, files: files{"cib.xml": cib}},
		"Pacemaker's group":      {server: nginx, one: true, short: true, files: files{"crm": ip + "primitive web systemd:nginx\ngroup site ip web\n"}},
		"Pacemaker's quorum node": {server: nginx, files: files{
			"crm": "node 1: n1\nnode 2: n2\nnode 3: n3\n" + ip + "clone all ip\nlocation never all -inf: n3\n",
		}},
		"Pacemaker's promoted server": {server: replicated, one: true, first: "n2", files: files{
			"crm": ip + "primitive db redis\nms primary db\ncolocation together inf: ip primary:Master\n",
		}},
	}
}

// An administrator completes the TODOs of an import, and reads no other note. Then all clients are served, also after
// the loss of either node.
func TestWhatImportWritesServesClients(t *testing.T) {
	t.Parallel()
	all := oldClusters()
	maps.Copy(all, misleadingShapes())
	for name, s := range all {
		t.Run(name, func(t *testing.T) {
			if !s.short {
				onlyInStories(t)
			}
			t.Parallel()
			for _, tool := range s.server.tools {
				testenv.Tool(t, tool)
			}
			s.vip = cmp.Or(s.vip, serviceAddr.String())
			s.failOver(t, newEmptyLab(t, lab.Options{Nodes: 3}))
		})
	}
}

func (s oldCluster) failOver(t *testing.T, l *lab.Lab) {
	machines := s.migrate(t, l)
	awaitAllHealthy(t, l, machines)
	first, second := machines[0], machines[1]
	if serving := s.awaitServed(t, l, s.first); serving[0] == second.Name {
		first, second = second, first
	}
	if s.crash {
		first.sh(stopOldServer)
		s.awaitServed(t, l, second.Name)
		first.sh(bootOldServer)
		awaitAllHealthy(t, l, machines)
		first, second = second, first
	}
	s.lose(t, l, first, second)
	if testing.Short() || s.server.promote != "" { // a former primary needs its manager to return
		return
	}
	require.NoError(t, first.Port.Replug())
	first.sh(bootOldServer + "; systemctl start earshot")
	awaitAllHealthy(t, l, machines)
	s.lose(t, l, second, first)
}

func (s oldCluster) lose(t *testing.T, l *lab.Lab, lost, left *machine) {
	t.Helper()
	require.NoError(t, lost.Port.Unplug())
	lost.killAll()
	lost.sh(stopOldServer + "; rm -f /run/assigned")
	left.sh(s.server.promote)
	s.one = true
	s.awaitServed(t, l, left.Name)
	if s.files["assign.sh"] != "" {
		lab.Eventually(t, time.Minute, "the provider is told", func() error {
			_, err := os.Stat(left.root + "/run/assigned")
			return err
		})
	}
}

func awaitAllHealthy(t *testing.T, l *lab.Lab, machines []*machine) {
	t.Helper()
	for _, m := range machines {
		lab.Eventually(t, time.Minute, "the cluster is healthy", func() error {
			if status, _ := m.try("earshot status"); !strings.HasPrefix(status, fmt.Sprintf("healthy: %d nodes", len(machines))) {
				return errors.New(status)
			}
			return nil
		})
	}
	if len(machines) == 2 {
		require.NoError(t, lab.Armed(t.Context(), l.Nodes[:2]))
	}
}

const bootOldServer = "grep -q /run/role /etc/earshot/earshot.yaml || EARSHOT_ROLE=active sh -e /run/role >/run/server.out 2>&1 || { cat /run/server.out; exit 1; }"

// A server with children leads their process group.
const stopOldServer = `for file in /run/server*.pid; do [ ! -e $file ] || { read pid <$file || true; kill -9 -$pid 2>/dev/null || kill -9 $pid; rm $file; }; done`

// migrate starts the servers and the agents. A third machine takes part if the old config or a TODO asks for it.
func (s oldCluster) migrate(t *testing.T, l *lab.Lab) (machines []*machine) {
	t.Helper()
	addresses := strings.NewReplacer("VIP", s.vip, "N1", l.Nodes[0].Port.Addr.String(), "N2", l.Nodes[1].Port.Addr.String(), "N3", l.Nodes[2].Port.Addr.String())
	for _, n := range l.Nodes {
		m := newMachine(t, n)
		m.sh("mkdir -p /run/old /etc/earshot")
		for name, text := range s.files {
			m.add("/run/old/"+name, addresses.Replace(text))
		}
		m.add("/run/role", "if [ $EARSHOT_ROLE = standby ]; then "+stopOldServer+"; elif [ ! -e /run/server.pid ]; then sh -e /run/start; fi")
		m.add("/run/start", addresses.Replace(s.server.start))
		m.sh("chmod +x /run/old/*")
		t.Cleanup(func() { m.killAll(); m.try(stopOldServer) })
		machines = append(machines, m)
	}
	if strings.Contains(s.files["haproxy.cfg"], "N3") {
		machines[2].sh("(" + addresses.Replace(backendStart()) + ") >/run/server.out 2>&1")
	}
	command := "earshot import /run/old/" + cmp.Or(s.only, "*")
	if s.piped {
		command = "cat /run/old/* | earshot import -"
	}
	imported := machines[0].sh(command)
	witness := strings.Contains(imported, "TODO: with two nodes, add a witness") && !s.twoMachines
	if !witness && !strings.Contains(imported, "node 3: n3") {
		machines = machines[:2]
	}
	machines[0].sh("earshot keygen /run/key")
	for i, m := range machines {
		config := s.completeTODOs(t, imported, m, machines)
		m.add("/etc/earshot/earshot.yaml", config)
		if i == 2 && witness {
			m.add("/etc/earshot/earshot.yaml", "role: witness\n")
		} else {
			m.sh(bootOldServer)
		}
		m.add("/etc/earshot/key", machines[0].file("/run/key"))
		m.sh("chmod 600 /etc/earshot/key; earshot check --config /etc/earshot/earshot.yaml")
	}
	for _, m := range machines {
		m.sh("systemctl start earshot")
	}
	return machines
}

// awaitServed waits until all clients are served, by two servers or by one. It returns their names.
func (s oldCluster) awaitServed(t *testing.T, l *lab.Lab, by string) (names []string) {
	t.Helper()
	answer, want := regexp.MustCompile(s.server.answer), 2
	if s.one {
		want = 1
	}
	network := "tcp"
	if s.server.udp {
		network = "udp"
	}
	ask := func(conn net.Conn) error {
		_, err := io.WriteString(conn, s.server.request)
		var text []byte
		for part := make([]byte, 4096); err == nil; {
			var n int
			n, err = conn.Read(part)
			text = append(text, part[:n]...)
			if name := answer.FindSubmatch(text); name != nil {
				names = append(names, string(name[1]))
				return nil
			}
		}
		return fmt.Errorf("the answer is %q: %w", text, err)
	}
	lab.Eventually(t, time.Minute, "all clients are served", func() error {
		names = nil
		for _, v := range visitorsOf(l) {
			v.to = netip.MustParseAddr(s.vip)
			if err := v.with(network, s.server.port, ask); err != nil {
				return err
			}
		}
		if names = slices.Compact(slices.Sorted(slices.Values(names))); len(names) != want || by != "" && names[0] != by {
			return fmt.Errorf("by %v", names)
		}
		return nil
	})
	return names
}
