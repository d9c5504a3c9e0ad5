//go:build machines

package machines

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// pebble is an ACME server for tests. By default it also sleeps, refuses good requests and skips validations at random.
const (
	pebbleUnit = `[Service]
Environment=PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 PEBBLE_AUTHZREUSE=0
ExecStart=pebble -config /etc/pebble.json
`
	pebbleConfig = `{"pebble": {"listenAddress": ":14000", "managementListenAddress": "127.0.0.1:15000", "httpPort": 80, "tlsPort": 443,
"certificate": "/etc/ssl/certs/ssl-cert-snakeoil.pem", "privateKey": "/etc/ssl/private/ssl-cert-snakeoil.key"}}`
	domain = "www.example.org"
)

// The third machine is the certificate authority, and a client.
func TestTheLetsEncryptGuide(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 3})
	nodes, ca := l.Nodes[:2], l.Nodes[2]
	aptInstall(ca, "pebble")
	ca.Append("/etc/hosts", VIP+" "+domain+"\n")
	ca.Write("/etc/pebble.json", pebbleConfig)
	ca.Write("/etc/systemd/system/pebble.service", pebbleUnit)
	ca.Run("systemctl start pebble")
	ca.Await("curl --silent --fail --insecure --output root.pem https://127.0.0.1:15000/roots/0")
	for _, m := range nodes {
		aptInstall(m, "certbot")
		m.Append("/etc/letsencrypt/cli.ini", "\nserver = https://"+ca.Addr+":14000/dir\n"+
			"no-verify-ssl = true\nagree-tos = true\nregister-unsafely-without-email = true\nnon-interactive = true\n")
	}
	nodes[1].Run(JoinCommand(nodes[0].Run("earshot init " + VIP + " 80 443")))
	l.AwaitShares(nodes...)

	// One node gets the authority's requests, and the other does not.
	near, far := nodes[0], nodes[1]
	if strings.TrimSpace(ca.Await("curl --silent --fail http://"+domain)) == far.Name {
		near, far = far, near
	}
	const usual = "certbot certonly --webroot --webroot-path /var/www/html --cert-name usual -d " + domain
	near.Run(usual + " && certbot delete --cert-name usual")
	if out, err := far.Try(usual); err == nil || !strings.Contains(out, "404") {
		t.Fatalf("the usual way does not fail with a 404 on %s:\n%s", far.Name, out)
	}

	r := pageRunner{t: t, each: nodes}
	r.follow("web.md#Let's Encrypt")

	// serves waits until the machine presents the certificate that it has last got, and returns that.
	serves := func(m *Machine, address string) (serial string) {
		t.Helper()
		serial = strings.TrimSpace(m.Run("openssl x509 -noout -serial -in /etc/letsencrypt/live/" + domain + "/cert.pem"))
		ca.Await("openssl s_client -CAfile root.pem -verify_return_error -verify_hostname " + domain + " -servername " + domain +
			" -connect " + address + ":443 </dev/null | openssl x509 -noout -serial | grep -x " + serial)
		return serial
	}
	renews := func(m *Machine) {
		t.Helper()
		before := serves(m, m.Addr)
		m.Run("certbot renew --force-renewal --no-random-sleep-on-renew")
		assert.NotEqual(t, before, serves(m, m.Addr), "%s has its old certificate", m.Name)
	}
	serves(near, VIP)
	renews(near)
	renews(far)
	near.Run("earshot out --wait")
	renews(near)
	near.CutPower()
	serves(far, VIP)
	renews(far)
}
