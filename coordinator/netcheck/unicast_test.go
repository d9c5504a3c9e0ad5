package netcheck

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"earshot/nft/spec"
)

// strict returns the reports of three nodes whose switch carries broadcasts, but no cluster MAC.
func strict() []Report {
	return each(fine(), func(_, _ string, c spec.TestCounts) spec.TestCounts {
		return spec.TestCounts{Broadcast: c.Broadcast, Foreign: c.Foreign}
	})
}

// relaying returns those reports for a unicast service, whose gateway sends to the first node.
func relaying() []Report {
	reports := one(strict(), func(h *spec.TestResult) {
		h.Gateway, h.GatewayPings = &spec.Gateway{Address: netip.MustParseAddr("192.168.56.1"), MAC: routerMAC}, true
		h.Senders = []spec.Sender{{MAC: routerMAC, Other: 2, To: "02:00:00:00:00:01"}}
	})
	for i, r := range reports {
		others := slices.DeleteFunc([]string{"n1", "n2", "n3"}, func(name string) bool { return name == r.Node })
		reports[i].Relayed = []RelayResult{{Address: r.Heard[0].Address, Hears: others}}
	}
	return reports
}

func TestANetworkWithoutTheClusterMACNeedsUnicast(t *testing.T) {
	router := one(fine(), func(h *spec.TestResult) { h.Gateway, h.GatewayPings = &spec.Gateway{MAC: routerMAC}, true })
	for name, reports := range map[string][]Report{"switch": strict(), "router": router} {
		reports = all(reports, func(h *spec.TestResult) { h.Service = "mail, web" })
		if got := NeedUnicast(reports); !slices.Equal(got, []string{"mail"}) {
			t.Errorf("%s: %q need unicast", name, got)
		}
		if !slices.ContainsFunc(Analyse(reports), func(f Finding) bool { return strings.Contains(f.Note, "`earshot service set mail mac_mode=unicast`") }) {
			t.Errorf("%s: no finding has the command: %+v", name, Analyse(reports))
		}
	}
	apart := each(fine(), func(string, string, spec.TestCounts) spec.TestCounts { return spec.TestCounts{} })
	for name, reports := range map[string][]Report{"fine": fine(), "apart": apart, "unicast": relaying()} {
		if got := NeedUnicast(reports); got != nil {
			t.Errorf("%s: %q need unicast", name, got)
		}
	}
}

func TestAUnicastServiceIsJudgedByItsRelayPathU10(t *testing.T) {
	reports := relaying()
	if f := Analyse(reports); Worst(f) != spec.OK {
		t.Errorf("a cluster that works: %+v", f)
	}
	reports[1].Relayed[0].Hears = []string{"n1"}
	if f := Analyse(reports); Worst(f) != spec.Warn {
		t.Errorf("without a result: %+v", f)
	}
	reports[1].Relayed[0].Misses = []string{"n3"}
	if f := Analyse(reports); f[0].Severity != spec.Fail || f[0].Node != "n2" || !strings.Contains(f[0].What, "no relayed frames from n3") {
		t.Errorf("with lost frames: %+v", f)
	}
}
