//go:build machines

package machines

import (
	"strings"
	"testing"
)

func TestDockerServerThatStartsSlowlyGetsNoClients(t *testing.T) {
	t.Parallel()
	l := composedPair(t, "docker run -d --name web --restart always -p 80:80 server sh -c 'sleep 4; exec serve' && "+
		"until docker exec web pidof dnsmasq; do sleep 0.2; done")
	l.Nodes[0].Run(inContainer + "service set web --yes check='{socket: tcp/80}'")
	l.AwaitShares()
	l.Step("the hosts reboot", func(t *testing.T) { l.drainsEach(t, (*Machine).Reboot) })
	l.Step("the engines restart", func(t *testing.T) {
		l.drainsEach(t, func(m *Machine) { m.Run("systemctl restart docker") })
	})
}

func TestDockerServersAreCheckedBehindAFirewall(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2, Docker: true})
	l.Each(checkedServer{name: "web", publish: "80:80"}.start)
	l.Form(Joined)
	l.RunAll("iptables -I OUTPUT -o docker0 -m conntrack --ctstate NEW -j DROP")
	for _, s := range []checkedServer{
		{name: "tcp", vip: VIP, port: 3000, publish: "3000:80"},
		{name: "udp", vip: VIP, port: 5353, udp: true, publish: "5353:53/udp"},
	} {
		l.Step(s.name, func(t *testing.T) { s.test(t, l) })
	}
}

func TestDockerPortOnAnotherAddressIsNamed(t *testing.T) {
	t.Parallel()
	m := Start(t, Options{Nodes: 1, Docker: true}).Nodes[0]
	checkedServer{name: "web", publish: m.Addr + ":4005:80"}.start(m)
	said := m.Run("earshot init --dry-run " + VIP + " 4005")
	if !strings.Contains(said, "not published at "+VIP) {
		t.Errorf("init does not name the trouble:\n%s", said)
	}
}
