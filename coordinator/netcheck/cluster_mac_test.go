package netcheck

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/internal/devtools/testenv"
	"earshot/nft/spec"
)

var testedAddress = netip.MustParseAddr("192.0.2.20")

// threeNodes are the reports of a healthy network with a gateway that replies, after some changes.
func threeNodes(frames func(from, to string, c *spec.TestCounts), result func(node string, r *Report)) (all []Report) {
	names := []string{"n1", "n2", "n3"}
	for _, to := range names {
		heard := spec.TestResult{
			Service: "web", Address: testedAddress, MAC: "01:00:5e:00:02:14", From: map[string]spec.TestCounts{},
			Gateway: &spec.Gateway{Address: netip.MustParseAddr("192.0.2.1"), MAC: "gw"},
		}
		for _, from := range names {
			c := spec.TestCounts{Cluster: 12, Broadcast: 12, Foreign: 12, Unicast: 100, UnicastSpan: 100, UnicastSent: 100}
			if frames(from, to, &c); from != to {
				heard.From[from] = c
			}
		}
		r := Report{Node: to, Heard: []spec.TestResult{heard}}
		result(to, &r)
		all = append(all, r)
	}
	return all
}

func allFrames(string, string, *spec.TestCounts) {}
func noCluster(_, _ string, c *spec.TestCounts)  { c.Cluster = 0 }
func asItIs(string, *Report)                     {}

func gatewayThat(pings, refuses, asks bool, senders ...spec.Sender) func(string, *Report) {
	return func(_ string, r *Report) {
		r.Heard[0].GatewayPings, r.Heard[0].GatewayRefuses, r.Heard[0].Senders = pings, refuses, senders
		if asks {
			r.GatewayFails = []netip.Addr{testedAddress}
		}
	}
}

func TestMACFaultsNeedEvidenceU12(t *testing.T) {
	for name, c := range map[string]struct {
		reports        []Report
		cause, noRelay string
	}{
		"healthy":        {reports: threeNodes(allFrames, asItIs)},
		"a filter":       {reports: threeNodes(noCluster, asItIs), cause: "no frames to 01:00:5e:00:02:14"},
		"clients arrive": {reports: threeNodes(noCluster, gatewayThat(false, false, false, spec.Sender{MAC: "client", Cluster: 1}))},
		"one node receives": {reports: threeNodes(func(_, to string, c *spec.TestCounts) {
			if to != "n2" {
				c.Cluster = 0
			}
		}, asItIs)},
		"one node hears the gateway": {reports: threeNodes(noCluster, func(node string, r *Report) { r.Heard[0].GatewayRefuses = node != "n2" })},
		"all frames are lost":        {reports: threeNodes(func(_, _ string, c *spec.TestCounts) { *c = spec.TestCounts{Broadcast: 1} }, asItIs)},
		"a source guard": {
			reports: threeNodes(func(_, _ string, c *spec.TestCounts) { *c = spec.TestCounts{Broadcast: 12} }, asItIs),
			cause:   "no frames to", noRelay: "drops relayed frames",
		},
		"no unicast": {
			reports: threeNodes(func(_, _ string, c *spec.TestCounts) { c.Cluster, c.Unicast, c.UnicastSpan = 0, 0, 0 }, asItIs),
			cause:   "no frames to", noRelay: "drops relayed frames",
		},
		"a gateway refuses":              {reports: threeNodes(allFrames, gatewayThat(true, true, false)), cause: "ignores ARP"},
		"it ignores pings, too":          {reports: threeNodes(allFrames, gatewayThat(false, true, true)), cause: "ignores ARP"},
		"it replies, and does not learn": {reports: threeNodes(allFrames, gatewayThat(true, false, true)), cause: "does not learn"},
		"it has one node's MAC":          {reports: threeNodes(allFrames, gatewayThat(false, false, false, spec.Sender{MAC: "gw", Other: 3})), cause: "does not learn"},
		"it may have a static entry":     {reports: threeNodes(allFrames, gatewayThat(false, true, false))},
		"it may filter pings":            {reports: threeNodes(allFrames, gatewayThat(true, false, false))},
		"it may watch the address":       {reports: threeNodes(allFrames, gatewayThat(false, false, true))},
		"it sends from another MAC":      {reports: threeNodes(allFrames, gatewayThat(true, false, true, spec.Sender{MAC: "real", Cluster: 2, Gateway: true}))},
	} {
		t.Run(name, func(t *testing.T) {
			faults := MACFaults(c.reports)
			if c.cause == "" {
				assert.Empty(t, faults)
			} else if assert.Len(t, faults, 1) {
				assert.Contains(t, faults[0].Cause, c.cause)
				testenv.ContainsOrEmpty(t, faults[0].NoRelay, c.noRelay)
			}
		})
	}
}

func TestUnicastFramesTellALossyPortFromALimit(t *testing.T) {
	loses := func(lossy func(from, to string) bool) []Report {
		return threeNodes(func(from, to string, c *spec.TestCounts) {
			if lossy(from, to) {
				c.Unicast = 85
			}
		}, asItIs)
	}
	for want, reports := range map[string][]Report{
		"the link of n3 loses":            loses(func(_, to string) bool { return to == "n3" }),
		"the link of n1 loses":            loses(func(from, _ string) bool { return from == "n1" }),
		"the network between n1 and n2":   loses(func(from, to string) bool { return from == "n1" && to == "n2" }),
		"mac_mode=unicast":                threeNodes(allFrames, asItIs),
		"retransmit: run `earshot check`": nil,
	} {
		w, found := ExplainLoss(testedAddress, true, reports)
		assert.True(t, found)
		assert.Contains(t, w.Text, want)
	}
	_, found := ExplainLoss(testedAddress, false, threeNodes(noCluster, asItIs))
	assert.False(t, found, "a filter is no limit")
}
