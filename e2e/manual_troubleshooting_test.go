package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
)

// A troubleshootingCase is a fault that the troubleshooting page has a row for.
type troubleshootingCase struct {
	symptom, advice string // words of the row's first and last cell
	strike, cure    func(routedSite, *lab.Node)
}

func troubleshootingCases() map[string]troubleshootingCase {
	firewall := func(rule string) func(routedSite, *lab.Node) {
		return func(s routedSite, n *lab.Node) {
			block, _ := filter("inet", "filter", "type filter hook input priority 0", rule)
			shell(s.t, n, block)
		}
	}
	return map[string]troubleshootingCase{
		"a router refuses the cluster MAC": {
			symptom: "unresolved", advice: "`earshot check --for VENDOR`",
			strike: func(s routedSite, _ *lab.Node) {
				refuse, _ := refusesMulticastMACs()
				shellBy(s.t, s.router.Run, refuse+" && ip neigh flush dev eth1")
			},
			cure: func(s routedSite, n *lab.Node) {
				_, entry, _ := strings.Cut(command(s.t, n, "check", "--for", "linux", "--config", n.ConfigFile()), "(service web)\n")
				shellBy(s.t, s.router.Run, strings.ReplaceAll(entry, "DEVICE", "eth1"))
			},
		},
		"a router has the MAC of the former master": {
			symptom: "wrong_mac", advice: "Delete the entry",
			strike: func(s routedSite, n *lab.Node) {
				shellBy(s.t, s.router.Run, fmt.Sprintf("ip neigh replace %s lladdr %s nud permanent dev eth1", s.vip, n.Port.MAC))
			},
			cure: func(s routedSite, _ *lab.Node) {
				shellBy(s.t, s.router.Run, fmt.Sprintf("ip neigh del %s dev eth1", s.vip))
			},
		},
		"replies leave by the management network": {
			symptom: "handshakes_fail", advice: "`earshot check`",
			strike: func(s routedSite, _ *lab.Node) {
				for _, n := range s.Nodes {
					shell(s.t, n, fmt.Sprintf("ip route del %s && ip route replace default via 192.168.57.1", s.router.Sources))
				}
			},
			cure: followCheck("not by eth1"),
		},
		"a firewall closes the service's port": {
			symptom: "cannot serve", advice: "`earshot check` on that node", strike: firewall("tcp dport 80 drop"), cure: followCheck("blocks tcp/80"),
		},
		"a firewall closes the nodes' port": {
			symptom: "cannot reach this node", advice: "`earshot check` on that node", strike: firewall("tcp dport 7440 drop"),
			cure: followCheck("blocks tcp/7440"),
		},
	}
}

// followCheck runs the commands that `earshot check` prints for the findings with some words.
func followCheck(words string) func(routedSite, *lab.Node) {
	return func(s routedSite, asked *lab.Node) {
		c, _ := runCheck(s.t, asked)
		if !c.says("warn", words) && !c.says("fail", words) {
			s.t.Fatalf("no finding has %q: %+v", words, c.Findings)
		}
		typed := strings.NewReplacer("sudo ", "", "ROUTER", s.router.Port.Addr.String())
		for _, f := range c.Findings {
			if strings.Contains(f.What, words) {
				shell(s.t, s.Node(cmp.Or(f.Node, asked.Name)), typed.Replace(f.Mend))
			}
		}
	}
}

// hasRow reports whether the page gives the case's advice for its symptom.
func (c troubleshootingCase) hasRow(page string) bool {
	for line := range strings.Lines(page) {
		if cells := strings.Split(line, " | "); strings.Contains(cells[0], "`"+c.symptom+"`") && strings.Contains(cells[len(cells)-1], c.advice) {
			return true
		}
	}
	return false
}

// The status shows what the page says, and the page's advice brings the clients back.
func TestTroubleshootingLeadsToTheCure(t *testing.T) {
	longTest(t)
	page, err := os.ReadFile("../docs/troubleshooting.md")
	require.NoError(t, err)
	for name, c := range troubleshootingCases() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			assert.True(t, c.hasRow(string(page)), "no row leads from `%s` to %q", c.symptom, c.advice)
			s := newRoutedSite(t, lab.Options{Nodes: 3, Apart: true, Mature: "0s"}, web("sourceip", "tcp/80"))
			run, n := s.clients(), s.Nodes[1]
			if ask(t, n).Cluster.Leader == n.Name { // a leader needs no incoming connection
				n = s.Nodes[2]
			}
			c.strike(s, n)
			lab.Eventually(t, moveLimit, "the status says "+c.symptom, func() error {
				if text := command(t, n, "status"); !strings.Contains(text, c.symptom) {
					return errors.New(text)
				}
				return nil
			})
			c.cure(s, n)
			s.served(run)
			whole(t, s.Lab, formLimit)
			s.says(api.ServedAll, "", "")
		})
	}
}
