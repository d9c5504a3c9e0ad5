package netcheck

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/nft/spec"
)

const (
	clusterMAC = "01:00:5e:28:38:14"
	stealthMAC = "02:04:c0:a8:38:14"
	routerMAC  = "52:54:00:00:00:01"
)

// fine returns the reports of three nodes in a healthy network.
func fine() []Report {
	names := []string{"n1", "n2", "n3"}
	var reports []Report
	for _, name := range names {
		h := spec.TestResult{
			Service: "web", Interface: "eth1", Address: netip.MustParseAddr("192.168.56.20"), MAC: clusterMAC,
			From: map[string]spec.TestCounts{}, Listening: time.Hour,
		}
		for _, other := range names {
			if other != name {
				h.From[other] = spec.TestCounts{Cluster: 12, Broadcast: 12, Group: 12, Foreign: 12}
			}
		}
		reports = append(reports, Report{Node: name, Heard: []spec.TestResult{h}})
	}
	return reports
}

// each changes what every node heard of every other.
func each(reports []Report, f func(listener, sender string, c spec.TestCounts) spec.TestCounts) []Report {
	for _, r := range reports {
		for sender, c := range r.Heard[0].From {
			r.Heard[0].From[sender] = f(r.Node, sender, c)
		}
	}
	return reports
}

// one changes what the first node heard.
func one(reports []Report, f func(h *spec.TestResult)) []Report {
	f(&reports[0].Heard[0])
	return reports
}

func all(reports []Report, f func(h *spec.TestResult)) []Report {
	for i := range reports {
		f(&reports[i].Heard[0])
	}
	return reports
}

func deaf(spec.TestCounts) spec.TestCounts     { return spec.TestCounts{} }
func filtered(spec.TestCounts) spec.TestCounts { return spec.TestCounts{Broadcast: 12, Foreign: 12} }
func byIP(spec.TestCounts) spec.TestCounts {
	return spec.TestCounts{Broadcast: 12, Group: 12, Foreign: 12}
}

// to applies a change where the test says so.
func to(where func(listener, sender string) bool, f func(spec.TestCounts) spec.TestCounts) func(string, string, spec.TestCounts) spec.TestCounts {
	return func(listener, sender string, c spec.TestCounts) spec.TestCounts {
		if where(listener, sender) {
			return f(c)
		}
		return c
	}
}

func everywhere(string, string) bool { return true }

// Each situation has its findings that are not ok, as "severity node: words", with the beginning of
// what mends it.
func TestAnalyse(t *testing.T) {
	querier := spec.Querier{Address: netip.MustParseAddr("192.168.56.1"), MAC: routerMAC, Ago: 40 * time.Second}
	withQuerier := func(h *spec.TestResult) { h.Queriers = []spec.Querier{querier} }
	for name, c := range map[string]struct {
		reports []Report
		want    []string // "severity node|words|mend"
	}{
		"fine": {fine(), nil},
		"a Linux bridge that snoops": {
			each(one(fine(), withQuerier), to(everywhere, byIP)),
			[]string{
				"fail |a Linux bridge between the nodes has multicast snooping on, and filters by IP address (querier 192.168.56.1 at 52:54:00:00:00:01, heard 40s ago)|ip link set dev BRIDGE type bridge mcast_snooping 0",
			},
		},
		"a switch that snoops, for one node": {
			each(one(fine(), withQuerier), to(func(l, _ string) bool { return l == "n2" }, filtered)),
			[]string{"fail n2|receives broadcasts, but no frames to 01:00:5e:28:38:14 from any other node: a switch has multicast snooping on (querier|ip link set dev BRIDGE"},
		},
		"filtered with no querier": {
			each(fine(), to(everywhere, filtered)),
			[]string{"fail |each node receives broadcasts, but no frames to 01:00:5e:28:38:14: a switch or the network card filters multicast|ip maddress show dev eth1"},
		},
		"stealth that is not flooded": {
			each(all(fine(), func(h *spec.TestResult) { h.MAC = stealthMAC }), to(func(l, s string) bool { return l == "n1" && s == "n3" }, filtered)),
			[]string{"fail n1|receives broadcasts, but no frames to 02:04:c0:a8:38:14 from n3|bridge link set dev PORT flood on"},
		},
		"a node that none hears": {
			each(fine(), to(func(l, s string) bool { return l == "n3" || s == "n3" }, deaf)),
			[]string{"fail n3|no other node receives its frames on eth1|connect it", "fail n3|receives nothing from any other node on eth1, not even broadcasts|connect the nodes"},
		},
		"a node that hears none, and is heard": {
			each(fine(), to(func(l, _ string) bool { return l == "n2" }, deaf)),
			[]string{"fail n2|receives nothing from any other node on eth1|connect the nodes"},
		},
		"two parts": {
			each(fine(), to(func(l, s string) bool { return (l == "n1") != (s == "n1") }, deaf)),
			[]string{"fail n1|no other node receives|connect it", "fail n1|receives nothing|connect the nodes"},
		},
		"none hears any": {
			each(fine(), to(everywhere, deaf)),
			[]string{"fail n1|receives nothing from any|connect", "fail n2|receives nothing from any|connect", "fail n3|receives nothing from any|connect"},
		},
		"no interface": {
			one(fine(), func(h *spec.TestResult) { h.Error = "interface eth1: no such interface" }),
			[]string{"fail n1|cannot exchange test frames: interface eth1: no such interface|ip link show dev eth1"},
		},
		"no report": {
			append(fine(), Report{Node: "n4", Error: "ask peer: connection refused"}),
			[]string{"warn n4|no report from this node: ask peer: connection refused|journalctl -u earshot"},
		},
		"a router with a node's own MAC": {
			all(fine(), func(h *spec.TestResult) {
				h.Gateway = &spec.Gateway{Address: netip.MustParseAddr("192.168.56.1"), MAC: routerMAC}
				h.Senders = []spec.Sender{{MAC: routerMAC, Other: 7, To: "02:00:00:00:00:11"}}
			}),
			[]string{"fail |the gateway 192.168.56.1 (52:54:00:00:00:01) sends packets for 192.168.56.20 to the MAC 02:00:00:00:00:11, not to the cluster MAC, so they reach only n1, n2, n3|ip neigh replace 192.168.56.20 lladdr 01:00:5e:28:38:14 nud permanent dev DEVICE"},
		},
		"a host with a node's own MAC": {
			one(fine(), func(h *spec.TestResult) {
				h.Senders = []spec.Sender{{MAC: "52:54:00:00:00:09", Other: 7, To: "02:00:00:00:00:11"}}
			}),
			[]string{"fail |the host 52:54:00:00:00:09 sends|ip neigh replace"},
		},
		"a silent gateway": {
			one(fine(), func(h *spec.TestResult) { h.Gateway = &spec.Gateway{Address: netip.MustParseAddr("192.168.56.1")} }),
			[]string{"warn |the default gateway 192.168.56.1 does not answer n1|ip route show default"},
		},
		"a gateway that learns no multicast MAC": {
			all(fine(), func(h *spec.TestResult) {
				h.Gateway, h.GatewayPings = &spec.Gateway{Address: netip.MustParseAddr("192.168.56.1"), MAC: routerMAC}, true
			}),
			[]string{"warn |the default gateway 192.168.56.1 replies to the nodes, but not to the virtual IP|earshot check --for VENDOR"},
		},
		"a node's own port is closed": {
			append(fine(), Report{Node: "n4", Links: []Link{{To: "n1", Address: "192.168.56.11:7440"}, {To: "n3", Address: "192.168.56.13:7440", Error: "no answer"}}},
				Report{Node: "n5", Links: []Link{{To: "n3", Address: "192.168.56.13:7440", Error: "no answer"}}}),
			[]string{"fail |n4 and n5 cannot reach n3 at 192.168.56.13:7440: no answer|open TCP port 7440 on n3"},
		},
		"a node that nobody reaches has no report, either": {
			append(fine(), Report{Node: "n4", Error: "ask peer: no answer"}, Report{Node: "n5", Links: []Link{{To: "n4", Address: "192.168.56.14:7440", Error: "no answer"}}}),
			[]string{"fail |n5 cannot reach n4 at 192.168.56.14:7440: no answer|open TCP port 7440 on n4"},
		},
		"an agent that does not run": {
			append(fine(), Report{Node: "n4", Links: []Link{{To: "n3", Address: "192.168.56.13:7440", Error: "connection refused", Failed: true}}}),
			[]string{"warn |n4 cannot reach n3 at 192.168.56.13:7440: connection refused|systemctl start earshot"},
		},
		"a node's own finding": {
			func() []Report {
				r := fine()
				r[1].Findings = []Finding{{Severity: spec.Warn, Service: "web", What: "rp_filter is 1", Mend: "sysctl -w net.ipv4.conf.eth1.rp_filter=2"}}
				return r
			}(),
			[]string{"warn n2|rp_filter is 1|sysctl -w"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			var got []Finding
			for _, f := range Analyse(c.reports) {
				if f.Severity != spec.OK {
					got = append(got, f)
				}
			}
			if len(got) != len(c.want) {
				t.Fatalf("%d findings, want %d:\n%s", len(got), len(c.want), lines(got))
			}
			for i, want := range c.want {
				words := strings.Split(want, "|")
				f := got[i]
				if fmt.Sprintf("%s %s", f.Severity, f.Node) != words[0] || !strings.Contains(f.What, words[1]) || !strings.HasPrefix(f.Mend, words[2]) {
					t.Errorf("got %s\nwant %s", lines(got[i:i+1]), want)
				}
			}
		})
	}
}

func lines(findings []Finding) string {
	var all []string
	for _, f := range findings {
		all = append(all, fmt.Sprintf("%s %s|%s|%s", f.Severity, f.Node, f.What, f.Mend))
	}
	return strings.Join(all, "\n")
}

// A healthy network has findings, too: about delivery, queriers and gateways.
func TestAnalyseReportsWhatIsRight(t *testing.T) {
	gateway := &spec.Gateway{Address: netip.MustParseAddr("192.168.56.1"), MAC: routerMAC}
	reports := all(fine(), func(h *spec.TestResult) {
		h.GatewayPings = true
		h.Gateway, h.Senders = gateway, []spec.Sender{{MAC: routerMAC, Cluster: 9}}
		h.Listening = time.Minute
	})
	alone := fine()[:1]
	alone[0].Heard[0].From = nil
	alone[0].Heard[0].Queriers = []spec.Querier{{Address: netip.MustParseAddr("192.168.56.1"), MAC: routerMAC, Ago: time.Second}}
	for _, c := range []struct {
		reports []Report
		want    []string
	}{
		{reports, []string{
			"frames to 01:00:5e:28:38:14 reach every node (n1, n2, n3)", "queriers are silent for up to 125 s",
			"the gateway 192.168.56.1 (52:54:00:00:00:01) sends to the cluster MAC",
		}},
		{fine(), []string{"no multicast querier was heard for 1h0m0s"}},
		{alone, []string{"no other node to exchange test frames with", "there is a multicast querier, so switches with snooping filter multicast frames (querier 192.168.56.1 at"}},
	} {
		findings := Analyse(c.reports)
		if Worst(findings) != spec.OK {
			t.Errorf("not fine:\n%s", lines(findings))
		}
		for _, want := range c.want {
			if !slices.ContainsFunc(findings, func(f Finding) bool { return strings.Contains(f.What, want) }) {
				t.Errorf("%q is not said:\n%s", want, lines(findings))
			}
		}
	}
	if f := Analyse(all(fine(), func(h *spec.TestResult) { h.MAC = stealthMAC })); slices.ContainsFunc(f, func(f Finding) bool { return strings.Contains(f.What, "querier") }) {
		t.Error("queriers matter to a stealth MAC")
	}
	assert.Empty(t, Analyse(nil), "findings about nobody")
}

// The order in which nodes answer changes nothing.
func TestAnalyseIgnoresTheOrder(t *testing.T) {
	reports := each(fine(), to(everywhere, byIP))
	want := lines(Analyse(reports))
	slices.Reverse(reports)
	assert.Equal(t, want, lines(Analyse(reports)))
}

func TestFromKernel(t *testing.T) {
	got := FromKernel(spec.Finding{Service: "web", Severity: spec.Fail, What: "interface eth1", Fix: "m", Err: errors.New("interface eth1: gone")})
	assert.Equal(t, Finding{Severity: spec.Fail, Service: "web", What: "interface eth1: gone", Mend: "m"}, got)
	if got := FromKernel(spec.Finding{Severity: spec.OK, What: "w", Fix: "m"}); got.Mend != "" {
		t.Errorf("what is right needs no mending: %+v", got)
	}
	assert.Equal(t, spec.Fail, Worst([]Finding{{Severity: spec.OK}, {Severity: spec.Fail}, {Severity: spec.Warn}}))
}

// Problems that an agent reports are findings about its node, also for the node that analyses.
func TestProblemsOfNodesAreTold(t *testing.T) {
	reports := fine()
	reports[0].Problems = []string{"the queue is taken"}
	want := Finding{Severity: spec.Warn, Node: "n1", What: "the queue is taken"}
	if got := Analyse(reports); !slices.Contains(got, want) {
		t.Errorf("%+v lacks %+v", got, want)
	}
}
