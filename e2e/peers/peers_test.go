package peers

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/lease"
	"earshot/e2e/lab"
	"earshot/hashmode"
)

const (
	address = "192.168.56.20"
	limit   = 40 * time.Second
	lasts   = 20 // seconds for which the programs run
	bin     = "../../bin/earshot"

	clusterLease = time.Second
)

// packages has each program, and the package that it comes from.
var packages = map[string]string{
	"wrk": "wrk", "nginx": "nginx-light", "curl": "curl", "iperf3": "iperf3", "dig": "bind9-dnsutils", "dnsmasq": "dnsmasq-base",
}

func TestMain(m *testing.M) {
	os.Exit(lab.Program{Before: prepare, Run: m.Run, Roles: map[string]lab.Role{
		"quic-server": playQUICServer, "quic-client": playQUICClient,
	}}.Main())
}

// prepare builds the program under test and installs the others.
func prepare() error {
	flag.Parse()
	if testing.Short() {
		return nil // nothing will run
	}
	if err := lab.Need(os.Stderr, packages); err != nil {
		fmt.Fprintln(os.Stderr, "stories of missing programs will be skipped:", err)
	}
	return lab.Build(bin)
}

// serverCluster is a cluster with a server for each program.
type serverCluster struct {
	t      *testing.T
	lab    *lab.Lab
	agent  *api.Client
	client *lab.Namespace
}

func newServerCluster(t *testing.T) *serverCluster {
	program, err := filepath.Abs(bin)
	require.NoError(t, err)
	of := func(hash hashmode.Mode, ports ...string) lab.Service {
		return lab.Service{
			Address: address + "/24", Interface: "eth1", Hash: string(hash), Ports: ports, Buckets: 256,
			Drain: lab.Duration(5 * time.Minute),
		}
	}
	l := lab.Start(t, lab.Options{Nodes: 3, Clients: 1, Bin: program, Lease: clusterLease, Services: map[string]lab.Service{
		"web": of(hashmode.SourceIPSourcePort, "tcp/80"), "names": of(hashmode.SourceIPSourcePort, "udp/53"),
		"quic": of(hashmode.SourceIPSourcePort, "udp/4433"), "speed": of(hashmode.SourceIP, "tcp/5201", "udp/5201", "tcp/5202", "udp/5202"),
	}})
	c := &serverCluster{t: t, lab: l, agent: l.Nodes[0].API, client: l.Clients[0].Namespace}
	require.NoError(t, l.StartAll())
	c.await()
	for _, n := range l.Nodes {
		c.serve(n)
	}
	return c
}

// await waits until the cluster is whole without the nodes that are out.
func (c *serverCluster) await(out ...*lab.Node) {
	c.t.Helper()
	lab.Eventually(c.t, limit, "the cluster is whole", func() error {
		st, err := c.agent.Status(c.t.Context())
		if err != nil {
			return err
		}
		if len(st.Services) != len(c.lab.Nodes[0].Config.Services) {
			return errors.New("not all services are there")
		}
		return lab.Whole(st, c.lab.Names(out...)...)
	})
}

const nginxConfig = `daemon off; master_process off; user root; pid %[1]s/nginx.pid; error_log stderr crit;
events { worker_connections 1024; }
http {
  access_log off; keepalive_requests 1000000000; keepalive_timeout 1h;
  client_body_temp_path %[1]s/b; proxy_temp_path %[1]s/p; fastcgi_temp_path %[1]s/f; uwsgi_temp_path %[1]s/u; scgi_temp_path %[1]s/s;
  server { listen 80; root %[1]s; location = / { return 200 "%[2]s\n"; } }
}
`

const largeFile = 40 << 20

// serve starts the servers that are installed.
func (c *serverCluster) serve(n *lab.Node) {
	c.t.Helper()
	start := func(name string, args ...string) {
		if path, err := lab.FindProgram(name); err == nil {
			_, err := n.Namespace.Start(lab.Command{Path: path, Args: args, Log: n.Path(name + ".log")})
			require.NoError(c.t, err)
		}
	}
	config := n.Path("nginx.conf")
	require.NoError(c.t, os.WriteFile(config, fmt.Appendf(nil, nginxConfig, n.Path("."), n.Name), 0o644))
	require.NoError(c.t, os.WriteFile(n.Path("large"), make([]byte, 0), 0o644))
	require.NoError(c.t, os.Truncate(n.Path("large"), largeFile))
	start("nginx", "-c", config, "-p", n.Path("."), "-e", "stderr")
	start("dnsmasq", "-k", "-p", "53", "--no-resolv", "--no-hosts", "--conf-file=/dev/null", "--address=/#/192.0.2.1", "--listen-address="+address, "--bind-interfaces", "-u", "root", "--pid-file=")
	for _, port := range []string{"5201", "5202"} {
		start("iperf3", "-s", "-B", address, "-p", port)
	}
	_, err := n.Namespace.Start(lab.Command{Role: "quic-server", Args: []string{address + ":4433"}, Log: n.Path("quic.log")})
	require.NoError(c.t, err)
	lab.Eventually(c.t, limit, "QUIC server of "+n.Name, func() error {
		if text, err := os.ReadFile(n.Path("quic.log")); err != nil || !bytes.Contains(text, []byte("ready")) {
			return fmt.Errorf("not ready: %s, %w", text, err)
		}
		return nil
	})
}

// clientProgram is a program that runs at the client.
type clientProgram struct {
	name   string
	done   chan struct{}
	result lab.Result
	err    error
}

func (c *serverCluster) run(name string, args ...string) *clientProgram {
	c.t.Helper()
	p := &clientProgram{name: name, done: make(chan struct{})}
	path, err := lab.FindProgram(name)
	if err != nil {
		c.t.Logf("SKIPPED: %s is not installed and could not be", name)
		return nil
	}
	go func() {
		defer close(p.done)
		ctx, cancel := context.WithTimeout(context.Background(), 2*limit)
		defer cancel()
		p.result, p.err = c.client.Run(ctx, lab.Command{Path: path, Args: args})
	}()
	return p
}

// ends waits for the end and returns what went wrong.
func (p *clientProgram) ends(wrong func(out string) string) string {
	if p == nil {
		return ""
	}
	<-p.done
	why := ""
	if p.err == nil && p.result.Code == 0 {
		if why = wrong(p.result.Stdout); why == "" {
			return ""
		}
	}
	const enough = 400
	out := p.result.Stdout + p.result.Stderr
	return fmt.Sprintf("%s: %v, exit status %d, %s\n%s", p.name, p.err, p.result.Code, why, out[max(0, len(out)-enough):])
}

// Each node is taken out and brought back while other programs use the services. None of them
// reports an error.
func TestClientProgramsNoticeNoDrain(t *testing.T) {
	if testing.Short() {
		t.Skip("a long test: run it with make stories")
	}
	lab.RepeatIfStalled(t, clusterLease, func() error {
		complaints, lost := tell(t)
		if lost > 0 {
			return fmt.Errorf("nodes lost their leases %d times; %s", lost, strings.Join(complaints, "\n"))
		}
		for _, why := range complaints {
			t.Error(why)
		}
		return nil
	})
}

// tell runs the test once. It returns the programs' errors and the number of lost leases.
func tell(t *testing.T) (complaints []string, disturbed int) {
	c := newServerCluster(t)
	collectComplaint := func(p *clientProgram, wrong func(out string) string) {
		if why := p.ends(wrong); why != "" {
			complaints = append(complaints, why)
		}
	}
	seconds := fmt.Sprint(lasts)
	questions := filepath.Join(t.TempDir(), "questions")
	var names strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&names, "host%d.example +tries=1 +time=5\n", i)
	}
	require.NoError(t, os.WriteFile(questions, []byte(names.String()), 0o644))
	// Without a limit, wrk would leave no processor time to the nodes.
	restraint := filepath.Join(t.TempDir(), "restraint.lua")
	require.NoError(t, os.WriteFile(restraint, []byte("function delay() return 20 end\n"), 0o644))
	wrk := c.run("wrk", "-t", "1", "-c", "20", "-s", restraint, "-d", seconds+"s", "--timeout", "10s", "http://"+address+"/")
	curl := c.run("curl", "-sS", "--fail", "-o", "/dev/null", "-w", "%{size_download}", "--limit-rate", "2M", "http://"+address+"/large")
	tcp := c.run("iperf3", "-c", address, "-p", "5201", "-t", seconds, "-b", "20M", "--json")
	udp := c.run("iperf3", "-c", address, "-p", "5202", "-t", seconds, "-u", "-b", "2M", "--json")
	dig := c.run("dig", "@"+address, "+short", "-f", questions)
	stop, report := c.quic()
	c.connected(tcp, "tcp", 5201, 2)
	c.connected(udp, "tcp", 5202, 1)
	c.connected(udp, "udp", 5202, 1)
	for _, n := range c.lab.Nodes {
		for _, verb := range []string{"out", "in"} {
			if r, err := n.Run(verb); err != nil || r.Code != 0 {
				t.Fatalf("%s %s: %v %s", verb, n.Name, err, r.Stderr)
			}
			if verb == "out" {
				c.await(n)
			} else {
				c.await()
			}
		}
	}
	collectComplaint(wrk, func(out string) string {
		t.Logf("wrk: %s", out)
		if strings.Contains(out, "Socket errors") || strings.Contains(out, "Non-2xx") {
			return "errors"
		}
		return ""
	})
	collectComplaint(curl, func(out string) string {
		if out != fmt.Sprint(largeFile) {
			return "received " + out
		}
		return ""
	})
	collectComplaint(tcp, iperfError(t))
	collectComplaint(udp, iperfError(t))
	collectComplaint(dig, func(out string) string {
		if answers := strings.Count(out, "192.0.2.1\n"); answers != 2000 {
			return fmt.Sprintf("%d answers of 2000", answers)
		}
		return ""
	})
	stop.Close()
	r := report()
	t.Logf("QUIC: %+v", r)
	if r.Error != "" || r.Exchanges == 0 {
		complaints = append(complaints, fmt.Sprintf("QUIC: %+v", r))
	}
	for _, n := range c.lab.Nodes {
		disturbed += strings.Count(n.Log(), lease.LogLost)
	}
	return complaints, disturbed
}

// connected waits until a client has a number of connections to a port. iperf3 opens two, one after
// the other, and its server hangs if they reach different nodes. So no bucket may move in between.
func (c *serverCluster) connected(p *clientProgram, proto string, port, count int) {
	c.t.Helper()
	if p == nil {
		return
	}
	lab.Eventually(c.t, limit, fmt.Sprintf("%d %s connections to port %d", count, proto, port), func() error {
		var table []byte
		err := c.client.Do(func() (err error) {
			table, err = os.ReadFile("/proc/thread-self/net/" + proto)
			return err
		})
		// State 01: established, or a connected UDP socket.
		if n := bytes.Count(table, fmt.Appendf(nil, ":%04X 01 ", port)); err == nil && n < count {
			err = fmt.Errorf("%d so far", n)
		}
		return err
	})
}

// iperfError returns the error that iperf3 reports.
func iperfError(t *testing.T) func(string) string {
	return func(out string) string {
		var r struct {
			Error string
			End   struct {
				Sum struct {
					Packets int
					Lost    int `json:"lost_packets"`
				}
			}
		}
		if err := json.Unmarshal([]byte(out), &r); err != nil {
			return err.Error()
		}
		t.Logf("iperf3: %+v", r)
		return r.Error
	}
}

// quic starts the QUIC client. Closing stop ends it.
func (c *serverCluster) quic() (stop *os.File, report func() quicReport) {
	c.t.Helper()
	in, stop, err := os.Pipe()
	require.NoError(c.t, err)
	defer in.Close()
	var out bytes.Buffer
	p, err := c.client.Start(lab.Command{Role: "quic-client", Args: []string{address + ":4433"}, Stdin: in, Stdout: &out, Stderr: os.Stderr})
	require.NoError(c.t, err)
	return stop, func() quicReport {
		<-p.Done()
		var r quicReport
		if err := json.Unmarshal(out.Bytes(), &r); err != nil {
			c.t.Fatalf("QUIC client: %v, %q", err, out.String())
		}
		return r
	}
}
