//go:build machines

package machines

import (
	"fmt"
	"testing"
)

func TestDockerProxyThatAFirewallBarsFailsItsCheck(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2, Docker: true})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	for i, m := range l.Nodes {
		m.Run(fmt.Sprintf("ip address add fd56::%d/64 dev %s nodad", 11+i, Device))
	}
	four, six := checkedServer{name: "web", publish: "80:80"}, checkedServer{name: "six", publish: "3006:80"}
	l.Each(four.start)
	l.Each(six.start)
	l.Form(Joined)
	n1.Run("earshot service set web --yes check='{socket: tcp/80}'")
	n1.Run("earshot service add fd56::20 3006 --name six --yes")
	six.awaitShare(n1, n2, "")
	const rule = " OUTPUT -d 172.17.0.0/16 -m conntrack --ctstate NEW -j REJECT"
	n2.Run("iptables -I" + rule)
	n2.Run("! curl -m 5 'http://[fd56::12]:3006'")
	six.awaitShare(n1, n2, "allow outgoing packets")
	four.awaitShare(n1, n2, "") // its clients pass by DNAT
	n2.Run("iptables -D" + rule)
	six.awaitShare(n1, n2, "")
}
