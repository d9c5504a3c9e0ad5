package coordinator

import (
	"testing"

	"earshot/coordinator/api"
	"earshot/coordinator/event"
	"earshot/coordinator/netcheck"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness/clustermac"
	"earshot/coordinator/readiness/firewall"
	"earshot/coordinator/readiness/handshake"
	"earshot/coordinator/server"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
	"earshot/raftstore/formattest"
)

func TestMessagesBetweenNodes(t *testing.T) {
	formattest.Check(t, "peer-messages.txt",
		formattest.Line(t, protocol.PathRenew, protocol.Renewal{}),
		formattest.Line(t, protocol.PathRenew+" answer", protocol.Grant{}),
		formattest.Line(t, "heartbeat", protocol.HeartbeatGrant{}),
		formattest.Line(t, protocol.PathProbe, protocol.Probe{}),
		formattest.Line(t, protocol.PathProbe+" answer", protocol.ProbeAnswer{}),
		formattest.Line(t, protocol.PathApplied, protocol.AppliedNews{}),
		formattest.Line(t, protocol.PathStatus, protocol.StatusRequest{}),
		formattest.Line(t, protocol.PathStatus+" answer", api.Status{}),
		formattest.Line(t, protocol.PathFlows+" answer", protocol.FlowsAnswer{}),
		formattest.Line(t, protocol.PathFlowOwner, protocol.FlowOwnerRequest{}),
		formattest.Line(t, protocol.PathFlowOwner+" answer", protocol.FlowOwnerAnswer{}),
		formattest.Line(t, protocol.PathFlowList, protocol.FlowList{}),
		formattest.Line(t, protocol.PathExchange, server.TestRequest{}),
		formattest.Line(t, protocol.PathExchange+" answer", api.Examination{}.Reports),
		formattest.Line(t, clustermac.Path, []clustermac.Fallback{}),
		formattest.Line(t, server.PathCanRelay, []cluster.Definition{}),
		formattest.Line(t, server.PathCanRelay+" answer", []netcheck.Finding{}),
		formattest.Line(t, handshake.ReportPath, handshake.Request{}),
		formattest.Line(t, handshake.ReportPath+" answer", handshake.Report{}),
		formattest.Line(t, handshake.ClientPath+" answer", spec.TestClient{}),
		formattest.Line(t, handshake.TestPath, handshake.TestRequest{}),
		formattest.Line(t, handshake.DatagramPath, handshake.TestRequest{}),
		formattest.Line(t, firewall.Path+" answer", firewall.Report{}),
		formattest.Line(t, protocol.PathLoad+" answer", protocol.LoadAnswer{}),
		formattest.Line(t, protocol.PathTraffic, protocol.TrafficNews{}),
		formattest.Line(t, protocol.PathBeacon, protocol.Beacon{}),
		formattest.Line(t, protocol.PathProposeFenced+" answer", protocol.FencedAnswer{}),
		formattest.Line(t, "refusal", api.RemoteError{}),
	)
}

func TestMessagesOnTheSocket(t *testing.T) {
	formattest.Check(t, "socket-messages.txt",
		formattest.Line(t, "GET /v1/status answer", api.Status{}),
		formattest.Line(t, "GET /v1/which answer", api.Which{}),
		formattest.Line(t, "GET /v1/events answer", event.Event{}),
		formattest.Line(t, "POST /v1/reload answer", api.Reloaded{}),
		formattest.Line(t, "POST /v1/apply/plan answer", api.ApplyPlan{}),
		formattest.Line(t, "POST /v1/examine answer", api.Examination{}),
		formattest.Line(t, "POST /v1/invite", api.InviteRequest{}),
		formattest.Line(t, "POST /v1/invite answer", api.Invitation{}),
		formattest.Line(t, "POST /v1/leave/plan answer", api.LeavePlan{}),
		formattest.Line(t, "GET /v1/key answer", api.ClusterKey{}),
		formattest.Line(t, "GET /v1/key/state answer", api.KeyState{}),
		formattest.Line(t, "POST /v1/key/rotate answer", api.Rotation{}),
	)
}

// The previous release refuses fields that it does not know.
// So these requests keep their fields. Those of commands are in raftstore/cluster.
func TestRequestsThatChangeSomething(t *testing.T) {
	var lines []string
	add := func(path string, fields []formattest.Field) {
		for _, f := range fields {
			lines = append(lines, path+" "+f.Line)
		}
	}
	add(protocol.PathForget, formattest.Fields[protocol.ForgetRequest](t))
	add("POST /v1/wish", formattest.Fields[api.WishRequest](t))
	add("POST /v1/move", formattest.Fields[api.MoveRequest](t))
	add("POST /v1/forget", formattest.Fields[api.ForgetRequest](t))
	add("POST /v1/apply/plan", formattest.Fields[api.ApplyRequest](t))
	formattest.CheckReleased(t, "requests.txt", "send what is new to a path of its own, such as /v2/move", lines)
}
