package segment

import (
	"net/netip"
	"testing"

	"earshot/nft/spec"
	"earshot/raftstore/cause"
)

// The leader and the peers get only the sentence.
func TestTheSentenceOfEachFaultHasItsCause(t *testing.T) {
	for _, p := range []*path{
		{},
		{Addr: netip.IPv6Loopback()},
		{Services: []spec.Service{{Single: true}}},
		{route: route{ReplyRoute: spec.ReplyRoute{Way: spec.WayTunnel}}},
	} {
		faults := []cause.Fault{p.sizeFault()}
		for v := noClients; v <= routeLost; v++ {
			faults = append(faults, cause.Fault{Cause: v.cause(), Text: p.describe(v, []string{"b"})})
		}
		for _, f := range faults {
			if got := cause.Of(f.Text, false); got != f.Cause || got.Row().Source != cause.FromSegment {
				t.Errorf("%q is read as %s, and means %s", f.Text, got.Row().Code, f.Cause.Row().Code)
			}
		}
	}
}

func TestAReportedFaultLosesFlowsOnlyIfThePathDoes(t *testing.T) {
	for found, draining := range map[cause.Cause]cause.Cause{cause.CutOff: cause.Route, cause.Route: cause.Route, cause.Relay: cause.Relay} {
		fault := cause.Fault{Cause: found, Text: "text"}
		kept, lost := reported(fault, true), reported(fault, false)
		if kept != (cause.Fault{Cause: draining, Text: "text"}) || lost != (cause.Fault{Cause: cause.CutOff, Text: "text"}) {
			t.Errorf("%s is reported as %v with its flows, and as %v without", found.Row().Code, kept, lost)
		}
	}
}
