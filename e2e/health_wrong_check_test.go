package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

func (m *machine) reloadNginx(sites string) {
	m.t.Helper()
	m.write("/run/sites", sites)
	m.sh("cp /run/sites /etc/nginx/sites-enabled/test && nginx -s reload")
}

// The requests of init go to 127.0.0.1. Later the admin changes both servers.
func TestACheckThatFailsOnAllNodesCostsNoFailoverC1(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "nginx")
	const site = "server { listen 80; server_name ''; return 200 nginx; }\n"
	const suspect = "WARNING: the check of web may be wrong"
	for name, tt := range map[string]struct{ sites, keys, says string }{
		"a default site closes the connection": {sites: site + "server { listen 80 default_server; server_name other; return 444; }", says: "OUTAGE"},
		"it forbids the request":               {sites: site + "server { listen 80 default_server; server_name other; return 403; }", says: suspect},
		"with one active node":                 {sites: site + "server { listen 80 default_server; server_name other; return 403; }", keys: " active=one", says: suspect},
	} {
		t.Run(name, func(t *testing.T) {
			l, n1, n2 := newMachines(t)
			n1.serveNginx("listen 80;")
			n2.serveNginx("listen 80;")
			n2.join(n1.sh("earshot init " + serviceAddr.String() + " 80" + tt.keys))
			n1.sh(`earshot service set web check='[{socket: tcp/80}, {http: "http://127.0.0.1/", interval: 1s}]' --yes`)
			keepVisiting(t, visitorsOf(l), 50*time.Millisecond, getsPage(80, "nginx"))
			n2.reloadNginx(tt.sites)
			n1.awaitWords("n2 cannot serve")
			n1.reloadNginx(tt.sites)
			n1.awaitWords(tt.says, "failing: http http://127.0.0.1/")
			n1.stopServer()
			allServed(t, "the server of n1 is dead", visitorsOf(l), getsPage(80, "nginx"))
		})
	}
}

// An agent that has just started has no verdict on its slower check, and so seems to fail fewer.
func TestARestartMovesNoRoleWhileChecksAreWrong(t *testing.T) {
	longTest(t)
	s := lab.Service{Address: serviceAddr.String() + "/24", Interface: "eth1", Ports: []string{"tcp/8099"}, Active: "one", RoleBy: "earshot"}
	s.Check = []map[string]string{{"socket": "tcp/8099"}, {"http": "http://127.0.0.1:8099/a", "interval": "1s"}, {"http": "http://127.0.0.1:8099/b", "interval": "4s"}}
	l := newLab(t, lab.Options{Nodes: 3, Lease: time.Second, Services: map[string]lab.Service{"web": s}})
	slowAttempts := map[*lab.Node]*atomic.Int64{}
	for _, n := range l.Nodes {
		slowAttempts[n] = serveForbidden(t, n)
		require.NoError(t, n.Start())
	}
	awaitVerdicts := func(n *lab.Node) {
		since := slowAttempts[n].Load()
		lab.Eventually(t, time.Minute, "the slower check has a verdict", func() error {
			if made := slowAttempts[n].Load() - since; made < 3 {
				return fmt.Errorf("%d attempts", made)
			}
			return nil
		})
	}
	awaitVerdicts(l.Nodes[2])
	owners := ownersOf(t, l.Nodes[0], "web")
	for _, n := range l.Nodes {
		require.NoError(t, n.Stop())
		require.NoError(t, n.Start())
		awaitVerdicts(n)
		if now := ownersOf(t, l.Nodes[0], "web"); !reflect.DeepEqual(now, owners) {
			t.Fatalf("after the restart of %s, the owner is %v and not %v", n.Name, now, owners)
		}
	}
}

// serveForbidden answers each request on port 8099 with 403, and counts those for /b.
func serveForbidden(t *testing.T, n *lab.Node) *atomic.Int64 {
	t.Helper()
	listener, err := n.Listen("tcp", ":8099")
	require.NoError(t, err)
	var count atomic.Int64
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/b" {
			count.Add(1)
		}
		w.WriteHeader(http.StatusForbidden)
	})}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { server.Close() })
	return &count
}

// A proxy without a backend closes the check's connection, too, and answers nobody.
func TestAProxyThatServesNobodyIsAnOutage(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "haproxy")
	l, n1, n2 := newMachines(t)
	var stops []func()
	for _, m := range []*machine{n1, n2} {
		stops = append(stops, m.serveApplication())
		m.serveHAProxy("", 80, "127.0.0.1:8080")
	}
	n2.join(n1.sh("earshot init " + serviceAddr.String() + " 80"))
	n1.sh(`earshot service set web check='[{socket: tcp/80}, {http: "http://127.0.0.1/", interval: 1s, timeout: 5s}]' --yes`)
	var failed atomic.Int64
	keepVisiting(t, visitorsOf(l), 50*time.Millisecond, func(v visitor) error {
		err := getsPage(80, "application")(v)
		if err != nil {
			failed.Add(1)
		}
		return err
	})
	for _, stop := range stops {
		stop()
	}
	n1.awaitWords("OUTAGE")
	since := failed.Load()
	lab.Eventually(t, time.Minute, "clients fail for some seconds", func() error {
		if more := failed.Load() - since; more < 100 {
			return fmt.Errorf("%d have failed", more)
		}
		return nil
	})
	status, _ := n1.try("earshot status")
	testenv.Contains(t, status, "OUTAGE")
}

// serveHangingApplication serves port 8080, and keeps each request for a path waiting while hangs is set.
func (m *machine) serveHangingApplication(hangs *atomic.Bool, path string) {
	m.t.Helper()
	listener, err := m.Listen("tcp", "127.0.0.1:8080")
	require.NoError(m.t, err)
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if hangs.Load() && r.URL.Path == path {
			<-r.Context().Done()
		}
		_, _ = io.WriteString(w, "application")
	})}
	go func() { _ = server.Serve(listener) }()
	context.AfterFunc(m.t.Context(), func() { server.Close() })
}

func getsLogo(v visitor) error {
	return v.with("tcp", 80, func(conn net.Conn) error {
		_, _ = io.WriteString(conn, "GET /logo HTTP/1.0\r\n\r\n")
		_, err := io.ReadAll(conn)
		return err
	})
}

// The web server still sends its own files, so it looks busy.
func TestAnApplicationThatHangsTwiceLosesItsClients(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "nginx")
	l, n1, n2 := newMachines(t)
	var never, hangs atomic.Bool
	n1.serveHangingApplication(&never, "/")
	n2.serveHangingApplication(&hangs, "/")
	for _, m := range []*machine{n1, n2} {
		m.serveNginx("listen 80;")
		m.reloadNginx("server { listen 80; location /logo { return 200 logo; } location / { proxy_pass http://127.0.0.1:8080; } }")
	}
	n2.join(n1.sh("earshot init " + serviceAddr.String() + " 80"))
	n1.sh(`earshot service set web check='[{socket: tcp/80}, {http: "http://127.0.0.1/", interval: 1s}]' --yes`)
	keepVisiting(t, visitorsOf(l), 50*time.Millisecond, getsPage(80, "application"))
	keepVisiting(t, visitorsOf(l), 50*time.Millisecond, getsLogo)
	hangs.Store(true)
	awaitShares(t, "it hangs", n1)
	hangs.Store(false)
	awaitShares(t, "it recovers", n1, n2)
	hangs.Store(true)
	n1.awaitWords("overloaded on n2")
	allServed(t, "it hangs again", visitorsOf(l), getsPage(80, "application"))
}
