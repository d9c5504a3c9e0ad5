package render

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"earshot/cmd/earshot/cmdtest"
	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
)

// warn adds warnings to a status.
func warn(s *api.Status, all ...warning.Warning) {
	s.Details, s.Warnings = append(s.Details, all...), append(s.Warnings, warning.Texts(all)...)
}

// isDown is the warning of a failed node.
func isDown(node string) warning.Warning {
	w := warning.NodeFailed.New("%s is down", node)
	w.Remedy = fmt.Sprintf("Start %s or its agent, or repair its network, and it rejoins by itself; if it is gone for good, run `earshot forget %[1]s`.", node)
	return w
}

// failsWeb gives web a verdict, while the other service is served.
func failsWeb(s *api.Status, served, buckets, why string) {
	s.Services[1].Verdict, s.Cluster.Served = api.Verdict{Served: served, Unserved: buckets, Why: why}, api.ServedSome
}

// nodeOut is the cluster just after `earshot out n3`.
func nodeOut() api.Status {
	s := cmdtest.ThreeNodes()
	s.Nodes[2].State = api.StateDraining
	web := &s.Services[1]
	web.Nodes[0] = api.ShareStatus{Name: "n1", Own: "0-340,682-852", Inherit: "682-852", Flows: 3}
	web.Nodes[1] = api.ShareStatus{Name: "n2", Own: "341-681,853-1023", Waiting: "1000-1023", Inherit: "853-1023", Flows: 4, Pinned: "341-350"}
	web.Nodes[2] = api.ShareStatus{Name: "n3", Drain: "682-1023", Flows: 1}
	return s
}

// leaderLost is the status of a node that reaches no other.
func leaderLost() api.Status {
	s := cmdtest.ThreeNodes()
	s.Cluster.Leader, s.Cluster.Quorum = "", false
	const why = "no leader can be reached from here: this is what n2 knows by itself"
	warn(&s, warning.NoQuorum.New(why))
	s.Cluster.Served = api.ServedNone
	s.Services[0].Verdict = api.Verdict{Served: api.ServedNone, Unserved: "0-63", Why: why}
	s.Services[1].Verdict = api.Verdict{Served: api.ServedNone, Unserved: "0-1023", Why: why}
	for i := range s.Nodes {
		s.Nodes[i].LeaseMS, s.Nodes[i].Alive = 0, false
	}
	s.Nodes[1].LeaseMS, s.Nodes[1].Alive = 61, true
	return s
}

// majorityLost is the status of a node that has lost most voters.
func majorityLost() api.Status {
	s := leaderLost()
	s.Cluster.Trouble = &api.Trouble{
		Kind: api.NoQuorum, Since: "2026-11-21T02:20:41Z", Next: "start them; if they are permanently lost: earshot recover",
		Why: []string{"n1 and n3 are unreachable", "n1 (192.168.56.11:7440): connection refused", "n3 (192.168.56.13:7440): no answer"},
	}
	s.Warnings, s.Details = nil, nil
	warn(&s, warning.NoQuorum.New("2 of 3 voters are missing; …"), warning.DiskFull.New("the file system of /var/lib/earshot has only 3 MiB left").On("n2"))
	s.Nodes[0].Contact, s.Nodes[1].Contact, s.Nodes[2].Contact = "connection refused", "answers", "no answer"
	return s
}

// nodeFailed is the cluster after a crash, before the buckets move, with other problems.
func nodeFailed() api.Status {
	s := cmdtest.ThreeNodes()
	s.Nodes[2].State, s.Nodes[2].Alive, s.Nodes[2].LeaseMS = api.StateFailed, false, 0
	s.Nodes[1].Restarting = true
	s.Nodes[0].Weight = 2
	s.Nodes[0].Problems = []string{"service web: buckets: 512 in the file, not 1024 as in the cluster: the cluster's are used until the service is defined anew"}
	s.Nodes[0].Version, s.Nodes[1].Version = "v0.1.0", "v0.2.0"
	s.Services[1].Nodes[2].Own = ""
	s.Services[1].Ownerless = "682-1023"
	const why = "service web: no node serves buckets 682-1023"
	warn(&s, isDown("n3"), warning.ServiceDiffers.Of("web", "%s", s.Nodes[0].Problems[0]).On("n1"), warning.NoOwner.Of("web", why),
		warning.MixedVersions.New("nodes run different versions: v0.1.0 on n1, v0.2.0 on n2"))
	failsWeb(&s, api.ServedSome, "682-1023", why)
	return s
}

// nodeIll is a cluster in which the server of one node fails its check.
func nodeIll() api.Status {
	s := nodeOut()
	s.Nodes[2].State = api.StateIn
	why := `status is 404, not 200-299`
	s.Nodes[2].Problems = []string{"cannot serve web: " + why}
	s.Services[1].Nodes[2].Unfit = why
	warn(&s, warning.NotReady("web", why).On("n3"))
	return s
}

// inTheManual is the example of operations.md, which explains every column.
func inTheManual() api.Status {
	s := nodeIll()
	web := s.Services[1].Nodes
	web[1].Waiting, web[2].Drain, web[2].Flows, web[2].Cause = "", "", 0, "check"
	for i, rate := range []float64{12, 14, 0} {
		web[i].Inherit, web[i].Traffic = "", &protocol.Rates{Connections: rate}
		web[i].Handshakes = &protocol.Handshakes{Sampled: 30 * int(rate), Failed: int(rate) / 14 * 2}
	}
	s.Services[1].LastClientMS = 80
	return s
}

// duringGrace is the cluster two seconds after the death of n3.
func duringGrace() api.Status {
	s := nodeOut()
	s.Nodes[2].State, s.Nodes[2].Alive, s.Nodes[2].LeaseMS = api.StateFailed, false, 0
	s.Services = s.Services[1:]
	s.Services[0].Nodes[2].DrainLeftMS, s.Services[0].Nodes[2].Uncounted = 4000, true
	warn(&s, isDown("n3"))
	return s
}

// nodesRefuse is a cluster in which no node can serve web, and new flows are refused.
func nodesRefuse() api.Status {
	s := nodeIll()
	s.Services[1].Refuses = true
	const why = "service web: no node can serve it: new flows are refused"
	warn(&s, warning.Refusing.Of("web", why))
	failsWeb(&s, api.ServedNone, "0-1023", why)
	return s
}

// manyNodes is a large cluster with one node out and one failed.
func manyNodes() api.Status {
	s := api.Status{Cluster: api.ClusterStatus{Leader: "node-03.example", Epoch: 99, Quorum: true, Node: "node-01.example", LeaseMS: 300}}
	web := api.ServiceStatus{Name: "web", Address: "10.1.0.80", Hash: "sourceip", Buckets: 4096}
	for i := range 64 {
		n := api.NodeStatus{
			Name: fmt.Sprintf("node-%02d.example", i+1), Listen: fmt.Sprintf("10.1.0.%d:7440", i+1),
			State: api.StateIn, Alive: true, Weight: 1, LeaseMS: 200, Voter: i < 5,
		}
		first := hashmode.Bucket(i * 64)
		share := api.ShareStatus{Name: n.Name, Own: hashmode.Range(first, first+63).String(), Flows: i}
		switch i {
		case 9:
			n.State = api.StateDraining
			share.Own, share.Drain = "", share.Own
		case 10:
			n.State, n.Alive, n.LeaseMS, share.Own = api.StateFailed, false, 0, ""
		case 11, 12, 13, 14:
			extra := hashmode.Range(hashmode.Bucket(9*64+(i-11)*16), hashmode.Bucket(9*64+(i-11)*16+15))
			share.Own = extra.Union(hashmode.Range(first, first+63)).String()
			share.Inherit = extra.String()
		}
		s.Nodes = append(s.Nodes, n)
		web.Nodes = append(web.Nodes, share)
	}
	web.Verdict.Served, s.Cluster.Served = api.ServedAll, api.ServedAll
	s.Services = []api.ServiceStatus{web}
	warn(&s, isDown("node-11.example"))
	return s
}

// nodeHeld is a cluster with nodes that get no buckets, each for another reason.
func nodeHeld() api.Status {
	s := cmdtest.ThreeNodes()
	until := "2026-11-21T15:04:05+01:00"
	s.Nodes[0].Weight, s.Nodes[1].Losses, s.Nodes[1].HeldUntil, s.Nodes[1].HeldMS = 0, 3, until, 12345
	dns, web := &s.Services[0], &s.Services[1]
	for _, v := range s.Services {
		v.Nodes[0] = api.ShareStatus{Name: "n1", Why: "its weight is 0, and other nodes can serve"}
		v.Nodes[1] = api.ShareStatus{Name: "n2", HeldUntil: until, HeldMS: 12345, Why: "it came back after 3 recent failures"}
	}
	web.Nodes[1].Own, web.Nodes[1].Why = "0-9", ""
	dns.Nodes[2] = api.ShareStatus{Name: "n3", Why: "it cannot serve: interface eth2 has no carrier"}
	return s
}

func TestStatusText(t *testing.T) {
	plain := View{}
	pretty := View{Interactive: true, Color: true, Unicode: true}
	tests := []struct {
		name   string
		status api.Status
		view   View
	}{
		{"three", cmdtest.ThreeNodes(), plain},
		{"three-pretty", cmdtest.ThreeNodes(), pretty},
		{"out", nodeOut(), plain},
		{"out-verbose", nodeOut(), View{Verbose: true}},
		{"grace", duringGrace(), plain},
		{"out-pretty", nodeOut(), pretty},
		{"ill", nodeIll(), plain},
		{"manual", inTheManual(), plain},
		{"refused", nodesRefuse(), plain},
		{"one-active", withRoles(api.RoleActive, api.RoleStandby), plain},
		{"one-active-moves", withRoles(api.RoleStopping, api.RoleStarting), plain},
		{"leader-lost", leaderLost(), plain},
		{"majority-lost", majorityLost(), plain},
		{"failed", nodeFailed(), plain},
		{"held", nodeHeld(), plain},
		{"many", manyNodes(), plain},
		{"many-all", manyNodes(), View{All: true}},
		{"empty", api.Status{Cluster: api.ClusterStatus{Node: "n1", Served: api.ServedNone}}, plain},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := Status(tt.status, tt.view)
			cmdtest.Golden(t, "status/"+tt.name+".txt", got)
			if tt.view.Color {
				return
			}
			_, rest, _ := strings.Cut(got, "\n") // the first line must stay one
			for line := range strings.Lines(rest) {
				if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > 80 {
					t.Errorf("line has %d columns:\n%s", n, line)
				}
			}
		})
	}
}

// One screen has 24 lines.
func TestStatusTextFitsOneScreen(t *testing.T) {
	for name, s := range map[string]api.Status{"three": cmdtest.ThreeNodes(), "out": nodeOut(), "many": manyNodes()} {
		if n := strings.Count(Status(s, View{}), "\n"); n > 23 {
			t.Errorf("%s: %d lines", name, n)
		}
	}
}

// The status says where XDP works, and where it would save a good part of a processor.
func TestStatusTellsOfXDP(t *testing.T) {
	s := cmdtest.ThreeNodes()
	s.Nodes[0].XDP, s.Nodes[1].XDP = true, true
	s.Nodes[2].Foreign = 10_000 // not worth a line
	if text := Status(s, View{}); !strings.Contains(text, "\nXDP drops the frames of other nodes' clients on n1, n2\n") || strings.Contains(text, "xdp: true") {
		t.Error(text)
	}
	s.Nodes[2].Foreign = 1_000_000
	testenv.Contains(t, Status(s, View{}), "\nn3: 1000000 frames a second")
}

// What several nodes warn of alike stands there once.
func TestAWarningOfSeveralNodesIsOne(t *testing.T) {
	s := cmdtest.ThreeNodes()
	s.Nodes[1].Problems, s.Nodes[2].Problems = []string{"service web: old"}, []string{"service web: old", "new"}
	old := remark("service web: old")
	warn(&s, old.On("n2"), old.On("n3"), remark("new").On("n3"), old)
	testenv.Contains(t, Status(s, View{}), "  ! n2, n3: service web: old\n  ! n3: new\n  ! service web: old\n")
}

func TestAnIgnoredConfigEntryIsNamedOnce(t *testing.T) {
	s := cmdtest.ThreeNodes()
	s.Services[1].Ignored = "the file has other ports"
	if text := Status(s, View{}); !strings.HasPrefix(text, "healthy") || !strings.HasSuffix(text, "\n  the file has other ports\n") {
		t.Error(text)
	}
	s.Details = []api.Warning{warning.ServiceDiffers.Of("web", "the edit is ignored: run `earshot service set`").On(s.Cluster.Node)}
	if text := Status(s, View{}); strings.Contains(text, "other ports") || strings.Contains(text, "next:") {
		t.Error(text)
	}
}

// A link that is down is one fault, however many services it has.
func TestOneReasonForSeveralServicesIsOneFault(t *testing.T) {
	s := cmdtest.ThreeNodes()
	for _, v := range s.Services {
		v.Nodes[2] = api.ShareStatus{Name: "n3", Unfit: "eth1 has no carrier", Why: "it cannot serve: eth1 has no carrier"}
		s.Nodes[2].Problems = append(s.Nodes[2].Problems, "cannot serve "+v.Name+": eth1 has no carrier")
		warn(&s, warning.NotReady(v.Name, "eth1 has no carrier").On("n3"))
	}
	if text := Status(s, View{}); strings.Count(text, "no carrier") != 1 || !strings.Contains(text, "! n3: cannot serve dns, web: eth1") {
		t.Error(text)
	}
}

// A server that is well again is not shown as one that cannot serve.
func TestOnProbationTheServerCanServe(t *testing.T) {
	s := nodeHeld()
	s.Services[1].Nodes[1].Unfit = "connection refused"
	testenv.NotContains(t, Status(s, View{}), "cannot serve\n")
}

// A failed node keeps its buckets in the map while no other node can take them.
func TestNobodyTakesOverBucketsWithoutAnOwner(t *testing.T) {
	s := nodeFailed()
	s.Services[1].Nodes[2].Own = s.Services[1].Ownerless
	text := Status(s, View{Verbose: true})
	testenv.NotContains(t, text, "taking over")
}
