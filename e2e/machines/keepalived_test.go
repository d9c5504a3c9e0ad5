//go:build machines

package machines

import "testing"

func TestTheCutoverFromKeepalived(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	l.Each(func(m *Machine) {
		aptInstall(m, "keepalived")
		// Each HAProxy has the nginx of its machine as backend, so an answer names the node.
		m.Run(`sed -i -E 's/(listen .*)80\b/\18080/' /etc/nginx/sites-available/default /etc/nginx/conf.d/*.conf && systemctl restart nginx`)
		m.Write("/etc/haproxy/haproxy.cfg", m.Read("/etc/haproxy/haproxy.cfg")+"listen web\n\tbind :80\n\tno log\n\tserver app 127.0.0.1:8080 check\n")
		m.Run("systemctl restart haproxy")
	})
	traffic := Traffic{Open: true, Downloads: true}
	var clients *Clients
	// While nobody has the address, new connections are late. Only those on n2 may break, on the way back.
	felt := func(what, mayBreak string) {
		t.Helper()
		seen := clients.Stop()
		failed := len(seen.Failed) + len(seen.Cut)
		for _, r := range seen.Broken {
			if r.Node != mayBreak {
				failed++
			}
		}
		if failed > 0 {
			t.Errorf("%s: clients saw %v", what, seen)
		}
	}
	r := reader{t: t, machines: map[string]*Machine{"n1": n1, "n2": n2}, each: l.Nodes}
	r.hands = map[string]func(){
		"keepalived serves clients on n1": func() {
			n2.Run("sed -i 's/priority 150/priority 100/; s/56.11/56.12/; t; s/56.12/56.11/' /etc/keepalived/keepalived.conf")
			l.RunAll("systemctl enable keepalived && systemctl restart keepalived")
			l.AwaitServed(n1)
			clients = l.Load(traffic)
		},
		"n2 gets the key": func() { n2.write("/etc/earshot/key", n1.Read("/etc/earshot/key"), 0o600) },
		"the cutover begins": func() {
			if seen := clients.Stop(); !seen.Unnoticed() {
				t.Errorf("while preparing, clients saw %v", seen)
			}
			clients = l.Load(traffic)
		},
		"n1 serves all clients": func() { l.AwaitServed(n1) },
		"the original check is of a process": func() {
			l.RunAll("sed -i 's/^    check: .*/    check: {process: haproxy}/' " + home + "/imported.yaml")
		},
		"both nodes serve": func() {
			l.AwaitShares()
			l.AwaitServed()
			felt("the cutover", "none")
			clients = l.Load(traffic)
		},
		"keepalived is back": func() {
			l.AwaitServed(n1)
			felt("the way back", n2.Name)
			n1.CutPower()
			l.AwaitServed(n2)
		},
	}
	r.follow("from-keepalived.md")
}
