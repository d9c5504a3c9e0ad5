package e2e

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/guide"
	"earshot/internal/devtools/testenv"
)

// A recipe is a section of a guide, with what systemd and the package would do in the lab. The
// configs and the commands come from the page.
type recipe struct {
	heading string // PAGE#HEADING
	long    bool
	tools   []string
	prepare string // a shell script that stands in for the package's own set-up
	unit    string // the server in the foreground; "" for the container "web"
	port    int    // a TCP port of the server
	// clients returns what the clients do. It may start what the server needs.
	clients func(t *testing.T, l *lab.Lab, machines ...*machine) visit
	// log is the server's log, and noise what health checks must not put there.
	log, noise string
	// joinNoise is how often the test handshake of `earshot join` puts it there: a connection without a request.
	joinNoise int
}

func always(v visit) func(*testing.T, *lab.Lab, ...*machine) visit {
	return func(*testing.T, *lab.Lab, ...*machine) visit { return v }
}

const (
	nginxPrepare   = "mkdir /var/log/nginx /var/lib/nginx"
	nginxUnit      = "nginx -g 'daemon off;'"
	dnsmasqUnit    = "dnsmasq --keep-in-foreground --log-facility=- --user=root"
	unboundPrepare = "rm -f /etc/unbound/unbound.conf.d/root-auto-trust-anchor-file.conf" // its unit fetches that file
	unboundUnit    = "unbound -d -d -p"
)

// containerPrepare makes an image of this machine's nginx, and keeps Podman from the machine's cgroups.
const containerPrepare = `
mkdir -p /etc/containers /run/image/etc/nginx /run/image/var/lib/nginx /run/image/run
printf '[containers]\ncgroups="disabled"\ndefault_ulimits=[]\nlog_driver="none"\n[engine]\ncgroup_manager="cgroupfs"\nevents_logger="none"\nruntime="crun"\n' >/etc/containers/containers.conf
printf '[storage]\ndriver="vfs"\nrunroot="/run/containers"\ngraphroot="/var/cache/containers"\n' >/etc/containers/storage.conf
mount -t cgroup2 -o ro cgroup2 /sys/fs/cgroup
cd /run/image
cp -L --parents /etc/passwd /etc/group "$(command -v nginx)" $(ldd "$(command -v nginx)" | grep -o '/[^ ]*') .
echo 'daemon off; master_process off; user root; events {} http { access_log off; server { listen 80; return 200 container; } }' >etc/nginx/nginx.conf
tar -c . | podman import --change "CMD [\"$(command -v nginx)\"]" - docker.io/library/nginx`

func recipes() map[string]recipe {
	return map[string]recipe{
		"nginx": {
			heading: "web.md#nginx", tools: []string{"nginx"}, prepare: nginxPrepare, unit: nginxUnit, port: 80,
			clients: always(getsPage(80, "nginx")), log: "/var/log/nginx/error.log", noise: "[error]",
		},
		"haproxy": {
			heading: "web.md#HAProxy", long: true, tools: []string{"haproxy"}, prepare: "mkdir -p /run/haproxy /var/lib/haproxy",
			unit: "haproxy -db -f /etc/haproxy/haproxy.cfg", port: 80, clients: withBackends,
		},
		"dnsmasq": {heading: "dns.md#Two DNS servers with dnsmasq", tools: []string{"dnsmasq"}, unit: dnsmasqUnit, port: 53, clients: always(resolves)},
		"unbound": {
			heading: "dns.md#Two DNS servers with Unbound", long: true, tools: []string{"unbound"}, prepare: unboundPrepare,
			unit: unboundUnit, port: 53, clients: always(resolves),
		},
		"postfix": {
			heading: "recipes.md#Postfix", long: true, tools: []string{"postfix"},
			prepare: "mkdir /var/spool/postfix; install -d -o postfix /var/lib/postfix; postconf myhostname=relay.example.org maillog_file=/var/log/mail.log; postfix check",
			unit:    `"$(postconf -h daemon_directory)/master" -d`, port: 25,
			clients: always(relaysMail), log: "/var/log/mail.log", noise: "lost connection", joinNoise: 1,
		},
		"syslog": {
			heading: "recipes.md#Syslog", long: true, tools: []string{"rsyslogd"},
			// The kernel's log and /dev/log are those of the real machine.
			prepare: "mkdir /var/spool/rsyslog; sed -i '/imuxsock\\|imklog/d' /etc/rsyslog.conf", unit: "rsyslogd -n -iNONE", port: 514,
			clients: func(_ *testing.T, _ *lab.Lab, machines ...*machine) visit { return logsTo(machines...) },
			log:     "/var/log/remote.log", noise: " ",
		},
		"container": {
			heading: "containers.md#A published container port", long: true, tools: []string{"podman", "crun", "nginx", "iptables-nft"},
			prepare: containerPrepare, clients: always(getsPage(8080, "container")),
		},
	}
}

// withBackends starts the web servers behind HAProxy.
func withBackends(t *testing.T, l *lab.Lab, _ ...*machine) visit {
	t.Helper()
	host := l.Clients[0]
	for _, address := range []string{"192.168.56.31", "192.168.56.32"} {
		require.NoError(t, host.AddAddress(address+"/24"))
		ln, err := host.Listen("tcp", address+":8080")
		require.NoError(t, err)
		backend := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, "backend")
		})}
		go func() { _ = backend.Serve(ln) }()
		t.Cleanup(func() { backend.Close() })
	}
	return getsPage(80, "backend")
}

// follow does on a machine what the page says, up to `earshot init`. It returns that command.
func (r recipe) follow(t *testing.T, m *machine) (initCommand string) {
	t.Helper()
	m.sh(r.prepare)
	for _, block := range guide.Blocks(guide.Read(t, "../docs/"+r.heading)) {
		if first, text, _ := strings.Cut(block.Text, "\n"); strings.HasPrefix(first, "# /") {
			m.add(first[len("# "):], text)
			continue
		}
		for _, command := range block.Commands() {
			switch {
			case strings.HasPrefix(command, "apt-get install "): // the make target has done it
			case strings.HasPrefix(command, "systemctl restart "):
				m.serve(r.unit, r.port)
			case strings.HasPrefix(command, "earshot init "):
				initCommand = command
			default:
				m.sh(command)
			}
		}
	}
	require.NotEmpty(t, initCommand, "%s has no `earshot init`", r.heading)
	return initCommand
}

// A serverFault begins and ends on one machine.
type serverFault struct {
	name       string
	begin, end func()
}

func (r recipe) faults(m *machine) []serverFault {
	sh := func(line string) func() { return func() { m.sh(line) } }
	signal := func(s syscall.Signal) func() { return func() { m.signal(s) } }
	out := serverFault{"out", sh("earshot out"), sh("earshot in")}
	if r.unit == "" {
		return []serverFault{
			out, {"stopped", sh("podman stop web"), sh("podman start web")},
			{"hung", sh("podman kill --signal STOP web"), sh("podman kill --signal CONT web")},
		}
	}
	return []serverFault{
		out, {"stopped", m.stopServer, func() { m.serve(r.unit, r.port) }}, {"hung", signal(syscall.SIGSTOP), signal(syscall.SIGCONT)},
	}
}

// Two machines follow a recipe with Debian's server. All clients are served while one node is out, while
// its server is stopped or hangs, and after the first node has lost power.
func TestRecipes(t *testing.T) {
	t.Parallel()
	for name, r := range recipes() {
		t.Run(name, func(t *testing.T) {
			if r.long {
				onlyInStories(t)
			}
			t.Parallel()
			for _, tool := range r.tools {
				testenv.Tool(t, tool)
			}
			r.run(t)
		})
	}
}

func (r recipe) run(t *testing.T) {
	t.Helper()
	l, n1, n2 := newMachines(t)
	use, clients := r.clients(t, l, n1, n2), visitorsOf(l)
	if r.unit == "" {
		t.Cleanup(func() { n1.try("podman rm --force --time 0 web"); n2.try("podman rm --force --time 0 web") })
	}
	r.follow(t, n2)
	said := n1.sh(r.follow(t, n1))
	said += n2.join(said)
	assert.Empty(t, regexp.MustCompile(`(?m)^(unchecked|warning +(tcp/|udp/|it cannot)).*`).FindString(said), "a warning of the set-up")
	awaitShares(t, "joined", n1, n2)
	for _, m := range []*machine{n1, n2} {
		if log := m.file(r.log); r.log != "" && strings.Count(log, r.noise) > r.joinNoise {
			t.Errorf("the health checks are in the log of %s:\n%s", m.Name, log)
		}
	}
	allServed(t, "both nodes", clients, use)
	for _, f := range r.faults(n2) {
		f.begin()
		allServed(t, f.name, clients, use)
		awaitShares(t, f.name+": n1 has all clients", n1)
		f.end()
		awaitShares(t, f.name+": n2 is back", n1, n2)
		allServed(t, "after "+f.name, clients, use)
	}
	require.NoError(t, lab.Armed(t.Context(), l.Nodes))
	require.NoError(t, n1.Port.Unplug())
	n1.killAll()
	allServed(t, "power loss", clients, use)
}
