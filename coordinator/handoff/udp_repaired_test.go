package handoff

import (
	"log/slog"
	"testing"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/readiness"
	"earshot/internal/cause"
	"earshot/raftstore/cluster"
)

// With slow disks, the log can get a fault seconds after its repair.
func TestUDPFlowsStayIfTheFaultIsOverP31(t *testing.T) {
	n, h, _ := mixedSite(t)
	ready := readiness.New(readiness.Config{Node: "a", Store: coordtest.NewStore(h), Lease: &surroundings{}, Log: slog.New(slog.DiscardHandler)})
	n.shared.Readiness = ready
	noRoute := map[string]string{"web": cause.RouteText}
	ready.SetSegment(nil, noRoute)
	expect(t, "before the log has it", n.udp.failsUDP(h.State, "web"), false)
	h.Must(cluster.Command{SetReadiness: &cluster.SetReadiness{Node: "a", NotReady: noRoute}})
	expect(t, "while it lasts", n.udp.failsUDP(h.State, "web"), true)
	ready.SetSegment(nil, nil)
	expect(t, "after the repair", n.udp.failsUDP(h.State, "web"), false)
}
