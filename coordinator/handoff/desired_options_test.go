package handoff

import (
	"net/netip"
	"testing"

	"earshot/raftstore/cluster"
)

func TestOnlyTheEntryOfAUnicastAddressAnswersU5(t *testing.T) {
	for _, unicast := range []bool{false, true} {
		for _, entry := range []bool{false, true} {
			st := webWith(slotOf("a", 1))
			web := st.Services["web"]
			web.Relay = cluster.Relay{Unicast: unicast, Since: 1}
			st.Services["web"] = web
			address := web.Address.Addr()
			k := localFacts{macs: nodeMACs{address: {2}}, entry: map[netip.Addr]bool{address: entry}}
			expect(t, "answers", desired(st, "a", k).Services[0].Relay.Entry, unicast && entry)
		}
	}
}

func TestTheRulesOfANodeThatCannotServe(t *testing.T) {
	st := webWith(slotOf("b", 1))
	st.Nodes["b"] = cluster.Node{Name: "b", Listen: "192.0.2.2:7440"}
	st.Nodes["a"] = cluster.Node{
		Name: "a", NotReady: map[string]string{"web": "down"}, FallbackReady: map[string]bool{"web": false},
	}
	refused := localFacts{opened: openBuckets{refuses: map[string]bool{"web": true}}}
	expect(t, "refuses without the option", desired(st, "a", refused).Services[0].Refuse, false)

	web := st.Services["web"]
	web.Fallback, web.LocalClients = cluster.FallbackRefuse, cluster.LocalClientsRedirect
	st.Services["web"] = web
	expect(t, "goes on refusing", desired(st, "a", refused).Services[0].Refuse, true)
	expect(t, "its healthy peer does", desired(st, "b", refused).Services[0].Refuse, false)
	expect(t, "local clients go to", desired(st, "a", refused).Services[0].RedirectTo.String(), "192.0.2.2")

	web.Nodes = []string{"b"}
	st.Services["web"] = web
	expect(t, "services in its kernel", len(desired(st, "a", localFacts{}).Services), 0)
	expect(t, "services for its beacons", len(desired(st, "a", localFacts{everyAddress: true}).Services), 1)
}
