//go:build machines

package machines

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// These are the recipes for two equal nodes. The third machine is their backend, and their client.

// useFromAll runs a command from 16 client addresses, which it has as $from. Each run must succeed.
func useFromAll(prefix, command string) string {
	return fmt.Sprintf("for i in $(seq 130 145); do from=%s$i; %s || exit 1; done", prefix, command)
}

func pairLab(t *testing.T) (l *Lab, r *pageRunner, n1, n2, other *Machine) {
	t.Helper()
	l, r, n1, n2, other = recipeLab(t)
	other.Run(useFromAll("192.168.56.", "ip address add $from/24 dev "+Device))
	return l, r, n1, n2, other
}

// cutOff drops what a node sends to some addresses. It returns how long clients have failed.
func cutOff(m *Machine, addresses string, served func()) time.Duration {
	m.Run("nft 'table ip cut { chain out { type filter hook output priority 0; ip daddr { " + addresses + " } drop; }; }'")
	began := time.Now()
	m.Await("earshot status | grep '" + m.Name + " cannot serve'")
	served()
	return time.Since(began)
}

func TestTheRecipeForHAProxyWithTLS(t *testing.T) {
	t.Parallel()
	l, r, n1, n2, other := pairLab(t)
	l.Each(func(m *Machine) { m.Run("ip address add fd00:56::1" + m.Name[1:] + "/64 nodad dev " + Device) })
	other.Run(useFromAll("fd00:56::", "ip address add $from/64 nodad dev "+Device))
	other.Write("/etc/nginx/conf.d/app.conf", "server { listen 8080; return 200 $server_addr; }\n")
	other.Run("for i in 31 32; do ip address add 192.168.56.$i/24 dev " + Device + "; done; systemctl reload nginx")
	for _, m := range r.each {
		m.Run("systemctl disable --now nginx")
	}
	const get = "curl -sfkm 2 -w '\\n' --interface $from "
	backends := useFromAll("192.168.56.", get+"https://"+VIP) + "; " + useFromAll("fd00:56::", get+"'https://[fd00:56::20]'")
	var before string
	r.manualSteps = map[string]func(){
		"both have the certificate and the ticket keys": func() {
			n1.Run("openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=site -keyout - >/etc/haproxy/site.pem")
			for _, file := range []string{"/etc/haproxy/site.pem", "/etc/haproxy/tickets"} {
				n2.write(file, n1.Read(file), 0o600)
			}
		},
		"clients use both addresses": func() {
			n1.Run("earshot in n1 --wait && earshot in n2 --wait")
			awaitHealthy(n1)
			before = other.Await(backends)
			other.Write("/run/load.sh", "while [ ! -e /run/stop ]; do ("+backends+") >/dev/null || echo failed; echo round; done\n")
			other.Run("systemd-run --unit load -p StandardOutput=file:/run/load.log sh /run/load.sh")
			other.Await("grep round /run/load.log")
		},
	}
	r.follow("web.md#HAProxy with TLS and IPv6")
	n1.Run("earshot out --wait && systemctl restart haproxy && earshot in --wait")
	other.Run("touch /run/stop")
	other.Await("! systemctl is-active load")
	assert.NotContains(t, other.Read("/run/load.log"), "failed", "requests through the reloads and a restart")

	session := "(echo 'GET / HTTP/1.0'; echo) | openssl s_client -ign_eof -connect %s:443 -sess_%s /run/session"
	other.Run(fmt.Sprintf(session, n1.Addr, "out"))
	other.Run(fmt.Sprintf(session, n2.Addr, "in") + " | grep '^Reused'")

	var after string
	l.Logf("clients have failed for %v", cutOff(n1, "192.168.56.31, 192.168.56.32", func() { after = other.Await(backends) }))
	assert.Equal(t, before, after, "the backend of each client")
	assert.True(t, strings.Contains(after, ".31") && strings.Contains(after, ".32"), "both backends serve")
	n1.Run("nft delete table ip cut && earshot in --wait")
}

func TestTheRecipeForADNSPair(t *testing.T) {
	t.Parallel()
	l, r, n1, n2, upstream := pairLab(t)
	upstream.Write("/etc/dnsmasq.conf", "no-resolv\nlocal-ttl=3600\naddress=/org/192.0.2.7\n")
	upstream.Run("ip address add 192.168.56.53/24 dev " + Device + " && systemctl start dnsmasq")
	for _, m := range r.each {
		m.Run("rm /etc/unbound/unbound.conf.d/root-auto-trust-anchor-file.conf") // the lab's zone has no signatures
	}
	r.follow("dns.md#A DNS pair with an upstream")
	asked := 0
	resolve := func(name func() string) {
		t.Helper()
		l.Eventually("all clients resolve", func() error {
			for i := range 16 {
				if err := l.resolve(sources(0)[i], VIP, name()); err != nil {
					return err
				}
			}
			return nil
		})
	}
	fresh := func() string { asked++; return fmt.Sprintf("host%d.org.", asked) }
	n1.Run("earshot in n1 --wait && earshot in n2 --wait")
	resolve(fresh)

	l.Logf("clients have failed for %v", cutOff(n1, "192.168.56.53", func() { resolve(fresh) }))
	n1.Run("nft delete table ip cut && earshot in --wait")
	resolve(fresh)

	l.Logf("the upstream server fails for both")
	upstream.Run("systemctl stop dnsmasq")
	n2.Await("! earshot in n1 --wait --timeout 1s && ! earshot in --wait --timeout 1s")
	resolve(func() string { return "nas.home.arpa." })
}
