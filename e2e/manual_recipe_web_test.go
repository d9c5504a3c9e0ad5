package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/internal/devtools/guide"
	"earshot/internal/devtools/testenv"
)

// serveApplication starts what a web server proxies to. Its page is the machine's name.
func (m *machine) serveApplication() (stop func()) {
	m.t.Helper()
	listener, err := m.Listen("tcp", "127.0.0.1:8080")
	require.NoError(m.t, err)
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "application on "+m.Name)
	})}
	go func() { _ = server.Serve(listener) }()
	stop = func() { server.Close() }
	m.t.Cleanup(stop)
	return stop
}

// askSite requests the start page of a named site, and expects the application's.
func askSite(conn net.Conn, name string) error {
	_, err := io.WriteString(conn, "GET / HTTP/1.0\r\nHost: "+name+"\r\n\r\n")
	if err != nil {
		return err
	}
	answer, err := io.ReadAll(conn)
	if !strings.Contains(string(answer), "application on ") {
		return errors.Join(fmt.Errorf("the answer is %.100q", answer), err)
	}
	return nil
}

func TestTheRecipeForNginxFindsADeadApplication(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "nginx")
	l, n1, n2 := newMachines(t)
	var initCommand string
	for _, m := range []*machine{n1, n2} {
		m.write("/etc/nginx/conf.d/shop.conf", "server { listen 80; server_name shop.example; location / { proxy_pass http://127.0.0.1:8080; } }\n")
		initCommand = recipes()["nginx"].follow(t, m)
	}
	n1.serveApplication()
	stop := n2.serveApplication()
	n2.join(n1.sh(initCommand))
	n1.sh(regexp.MustCompile("earshot service set [^`]*").FindString(guide.Read(t, recipeSection("web.md#nginx").path())) + " --yes")
	awaitShares(t, "both applications run", n1, n2)
	stop()
	allServed(t, "the application on n2 has ended", visitorsOf(l), func(v visitor) error {
		return v.with("tcp", 80, func(conn net.Conn) error { return askSite(conn, "shop.example") })
	})
	awaitShares(t, "the application on n2 has ended", n1)
}

const (
	caddySite = "www.example.org"
	// caddyUnit keeps Caddy's files out of the real home directory.
	caddyUnit     = "env XDG_DATA_HOME=/var/lib XDG_CONFIG_HOME=/var/lib caddy run --config /etc/caddy/Caddyfile"
	acmeDirectory = "https://192.168.56.13:14000/dir"
	// caddyIssuer replaces the public authorities, also for the retries, which Caddy sends to a staging server.
	caddyIssuer = "cert_issuer acme {\ndir " + acmeDirectory + "\ntest_dir " + acmeDirectory + "\n}\nrenew_interval 1s\n"
	// pebbleConfig gives certificates that are due for renewal within a test.
	pebbleConfig = `{"pebble": {"listenAddress": "192.168.56.13:14000", "managementListenAddress": "127.0.0.1:15000", "httpPort": 80, "tlsPort": 443,
"certificate": "/run/pebble.pem", "privateKey": "/run/pebble.key", "certificateValidityPeriod": 45}}`
)

// servePebble makes the machine an ACME authority, and returns the certificates that its clients must trust.
func (m *machine) servePebble() (roots string) {
	m.t.Helper()
	m.add("/etc/hosts", serviceAddr.String()+" "+caddySite+"\n")
	m.write("/run/pebble.json", pebbleConfig)
	m.sh("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=pebble -keyout /run/pebble.key -out /run/pebble.pem " +
		"-addext subjectAltName=IP:127.0.0.1,IP:" + m.Port.Addr.String())
	// By default, pebble sleeps, refuses good requests and skips validations at random.
	m.serve("env PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 PEBBLE_AUTHZREUSE=0 pebble -config /run/pebble.json", 14000)
	m.awaitSuccess("curl --noproxy '*' --silent --fail --cacert /run/pebble.pem --output /run/root.pem https://127.0.0.1:15000/roots/0")
	return m.file("/run/pebble.pem") + m.file("/run/root.pem")
}

// requireLocalIssuer ends the test unless the Caddyfile has the lab's authority as its only issuer.
func (m *machine) requireLocalIssuer() {
	m.t.Helper()
	type issuer struct {
		Module string `json:"module"`
		CA     string `json:"ca"`
		TestCA string `json:"test_ca"`
	}
	var config struct {
		Apps struct {
			TLS struct {
				Automation struct{ Policies []struct{ Issuers []issuer } }
			}
		}
	}
	adapted := m.sh("caddy adapt --config /etc/caddy/Caddyfile 2>/dev/null")
	err := json.Unmarshal([]byte(adapted), &config)
	policies := config.Apps.TLS.Automation.Policies
	if err != nil || len(policies) == 0 {
		m.t.Fatalf("Caddy would take its default issuers: %v\n%s", err, adapted)
	}
	for _, p := range policies {
		isLocal := len(p.Issuers) == 1 && p.Issuers[0] == issuer{"acme", acmeDirectory, acmeDirectory}
		require.True(m.t, isLocal, "Caddy has another issuer:\n%s", adapted)
	}
}

// getsSecureSite expects the application behind a valid certificate that was issued after a certain time.
func getsSecureSite(roots string, issuedAfter time.Time) visit {
	config := &tls.Config{ServerName: caddySite, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM([]byte(roots))
	return func(v visitor) error {
		return v.with("tcp", 443, func(conn net.Conn) error {
			secure := tls.Client(conn, config)
			err := askSite(secure, caddySite)
			if err != nil {
				return err
			}
			issued := secure.ConnectionState().PeerCertificates[0].NotBefore
			if !issued.After(issuedAfter) {
				return fmt.Errorf("the certificate is from %v", issued)
			}
			return nil
		})
	}
}

// The third machine is the certificate authority. A directory of it stands in for the shared file system.
func TestTheRecipeForCaddy(t *testing.T) {
	longTest(t)
	const page = recipeSection("web.md#Caddy")
	l, n1, n2, authority := threeMachines(t, "caddy", "pebble", "openssl", "curl", "nft")
	roots, clients := authority.servePebble(), visitorsOf(l)
	authority.sh("mkdir /var/lib/shared")
	for _, m := range []*machine{n1, n2} {
		m.write("/etc/ssl/certs/ca-certificates.crt", roots)
		m.sh("mount -t tmpfs tmpfs /srv; ln -s " + authority.root + "/var/lib/shared /srv/caddy")
		m.serveApplication()
		m.serve(caddyUnit, 2019) // Debian's default site has no name, and so no certificate
	}
	n2.join(n1.sh("earshot init " + serviceAddr.String() + " 80 443"))
	awaitShares(t, "joined", n1, n2)
	// The authority's requests reach the near node.
	near, far := n1, n2
	which, err := n1.API.Which(t.Context(), "web", authority.Port.Addr.String(), "")
	require.NoError(t, err)
	if which.Node == far.Name {
		near, far = far, near
	}

	t.Log("the far node orders the certificate, and the authority goes on when both have the site")
	authority.signal(syscall.SIGSTOP)
	name, caddyfile := page.file(t, caddySite)
	for _, m := range []*machine{far, near} {
		m.write(name, strings.Replace(caddyfile, "{\n", "{\n"+caddyIssuer, 1))
		m.requireLocalIssuer()
		m.sh(strings.Replace(page.command(t, "reload"), "systemctl reload caddy", "caddy reload --config "+name, 1))
		far.awaitLog("lock acquired")
	}
	authority.signal(syscall.SIGCONT)
	far.awaitLog("certificate obtained successfully")
	allServed(t, "the first certificate", clients, getsSecureSite(roots, time.Time{}))
	n1.sh(page.command(t, "service set"))
	awaitShares(t, "with the recipe's check", n1, n2)
	allServed(t, "a renewal", clients, getsSecureSite(roots, time.Now()))

	t.Log("a node without the certificate loses its clients")
	far.stopServer()
	far.sh("rm /srv/caddy; mkdir /srv/caddy; nft 'table ip cut { chain out { type filter hook output priority 0; tcp dport 14000 drop; }; }'")
	far.serve(caddyUnit, 2019)
	awaitStatus(t, near.Node, far.Name+" fails the TLS handshake", func(s api.Status) error {
		for _, share := range s.Services[0].Nodes {
			if share.Name == far.Name && share.Own == "" && strings.Contains(share.Unfit, "internal error") {
				return nil
			}
		}
		return fmt.Errorf("the shares are %+v", s.Services[0].Nodes)
	})
	allServed(t, "one node lacks the certificate", clients, getsSecureSite(roots, time.Time{}))
}

// awaitLog waits until the machine's server has logged some words.
func (m *machine) awaitLog(words string) {
	m.t.Helper()
	lab.Eventually(m.t, recipeLimit, "the server on "+m.Name+" logs "+words, func() error {
		if !strings.Contains(m.read(m.Path("server.log")), words) {
			return errors.New("it has not")
		}
		return nil
	})
}
