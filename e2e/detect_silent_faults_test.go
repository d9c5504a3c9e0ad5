package e2e

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// Wi-Fi repeats a lost unicast frame, and no multicast frame.
func TestLossOfMulticastFramesIsAWarning(t *testing.T) {
	longTest(t)
	s := newRoutedSite(t, lab.Options{Nodes: 2}, web("sourceip", "udp/53"))
	c := clientFault{atSwitch: true}
	c.do, c.undo = filter("bridge", "wifi", "type filter hook forward priority 0", `oifname "PORT" meta pkttype multicast numgen random mod 5 0 drop`)
	s.inflict(c, s.Nodes[1])
	took := lab.Eventually(t, 3*time.Minute, "the status advises unicast", func() error {
		if said := strings.Join(ask(t, s.Nodes[0]).Warnings, "\n"); !strings.Contains(said, "n2: some frames") || !strings.Contains(said, "mac_mode=unicast") {
			return errors.New(said)
		}
		return nil
	})
	t.Logf("warned after %v", took.Round(time.Second))
}

// kube-proxy in IPVS mode puts each Service's address on an interface that is down. Its strictARP sets arp_ignore.
func TestACopyOfTheAddressOnAnUnusedInterfaceIsNoConflict(t *testing.T) {
	t.Parallel()
	testenv.Tool(t, "ip")
	l := newLab(t, lab.Options{Nodes: 2, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	for _, n := range l.Nodes {
		shell(t, n, "echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore && ip link add kube-ipvs0 type veth && ip address add "+serviceAddr.String()+"/32 dev kube-ipvs0")
	}
	startAgents(t, l)
	allServed(t, "with the copy", visitorsOf(l), getsPage(webPort, "n"))
	neverGaveUp(t, l.Nodes...)
}

func TestSetupSaysWhatItCannotSee(t *testing.T) {
	t.Parallel()
	testenv.Tool(t, "dnsmasq")
	_, m, _ := newMachines(t)
	m.serve(dnsmasqUnit, 53)
	testenv.Contains(t, m.sh(fmt.Sprintf("earshot init %s 53", serviceAddr)), "misses a dead upstream")
	testenv.Contains(t, m.sh(fmt.Sprintf("earshot service add %s 1883 --dry-run", serviceAddr.Next())), "MQTT", "active=one")
	testenv.Contains(t, m.sh("earshot service set dns ports=53,8080 --dry-run"), "no health check is added for tcp/8080")
	recipe := regexp.MustCompile("earshot service set dns 'check\\+=[^`]*").FindString(m.read("../docs/dns.md"))
	said, _ := m.try(recipe + " --dry-run")
	testenv.Contains(t, said, "127.0.0.1:5335", "refused")
	_, advice, _ := strings.Cut(m.sh("earshot service set dns ports=53,8080 --yes"), "to add one, run `")
	advice, _, _ = strings.Cut(advice, "`")
	said, _ = m.try(advice + " --dry-run")
	testenv.Contains(t, said, "{socket: tcp/8080}]", "would not serve it")
}
