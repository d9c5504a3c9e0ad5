package handoff

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"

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
			assert.Equal(t, unicast && entry, desired(st, "a", k).Services[0].Relay.Entry, "answers")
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
	assert.False(t, desired(st, "a", refused).Services[0].Refuse, "refuses without the option")

	web := st.Services["web"]
	web.Fallback, web.LocalClients = cluster.FallbackRefuse, cluster.LocalClientsRedirect
	st.Services["web"] = web
	assert.True(t, desired(st, "a", refused).Services[0].Refuse, "goes on refusing")
	assert.False(t, desired(st, "b", refused).Services[0].Refuse, "its healthy peer does")
	assert.Equal(t, "192.0.2.2", desired(st, "a", refused).Services[0].RedirectTo.String(), "the target of local clients")

	web.Nodes = []string{"b"}
	st.Services["web"] = web
	assert.Equal(t, 0, len(desired(st, "a", localFacts{}).Services), "services in its kernel")
	assert.Equal(t, 1, len(desired(st, "a", localFacts{everyAddress: true}).Services), "services for its beacons")
}
