package summary

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/api"
	"earshot/coordinator/status/warning"
)

// A statusChange edits a status for one case.
type statusChange func(*api.Status)

func state(node int, state string) statusChange {
	return func(s *api.Status) {
		s.Nodes[node].State = state
		for i := range s.Services {
			s.Services[i].Nodes = slices.DeleteFunc(s.Services[i].Nodes, func(n api.ShareStatus) bool { return n.Name == s.Nodes[node].Name })
		}
	}
}

func warns(all ...warning.Warning) statusChange {
	return func(s *api.Status) { s.Details = append(s.Details, all...) }
}

// served gives the verdicts of the cluster, of db and of web.
func served(cluster, db, web string) statusChange {
	return func(s *api.Status) {
		s.Cluster.Served, s.Services[0].Verdict.Served, s.Services[1].Verdict.Served = cluster, db, web
	}
}

func TestTheFirstLine(t *testing.T) {
	since := time.Now().Add(-time.Minute)
	trouble := func(kind, why string) statusChange {
		return func(s *api.Status) {
			s.Cluster.Quorum = false
			s.Cluster.Served = map[bool]string{true: api.ServedNone, false: api.ServedUnknown}[kind == api.NoQuorum]
			s.Cluster.Trouble = &api.Trouble{Kind: kind, Since: since.Format(time.RFC3339), Why: []string{why}}
		}
	}
	survivor := func(node string) statusChange {
		return func(s *api.Status) { s.Cluster.Quorum, s.Cluster.Survivor = false, node }
	}
	clock, dead := since.Format(time.TimeOnly), warning.NodeFailed.New("")
	unfit := func(node string) warning.Warning { return warning.NotReady("web", "refused").On(node) }
	for want, changes := range map[string][]statusChange{
		"healthy: 3 nodes, all nodes serve, no fault known":              nil,
		"healthy: 3 nodes, n2 and n3 are out, n1 serves, no fault known": {state(1, api.StateOut), state(2, api.StateDraining)},
		"DEGRADED: n3 is down, n2 is out, n1 serves": {
			state(1, api.StateOut), state(2, api.StateFailed), warns(dead, warning.NoSpareVoter.New("")),
		},
		"DEGRADED: n2 and n3 are down, n1 serves alone": {
			state(1, api.StateFailed), state(2, api.StateFailed), survivor("n1"), warns(dead, warning.Survivor.New("")),
		},
		"DEGRADED: n2 is stopped, n1 and n3 serve":                     {state(1, api.StateStopped), warns(warning.NodeStopped.New("").On("n2"))},
		"WARNING: a slow disk on n1 and n2, all nodes serve":           {warns(warning.DiskSlow.New("").On("n2"), warning.DiskSlow.New("").On("n1"))},
		"WARNING: lost frames, all nodes serve":                        {warns(warning.FramesLost.New(""))},
		"WARNING: a_newer_code, all nodes serve":                       {warns(warning.Kind{Code: "a_newer_code"}.New(""))},
		"WARNING: the gateway does not reply, clients may be affected": {served("unknown", "all", "unknown"), warns(warning.GatewaySilent.Of("eth0", "").On("n1"))},
		"DEGRADED: n2 cannot serve web, a slow disk on n1, 2 more warnings, n3 serves web": {
			func(s *api.Status) { s.Services[1].Nodes[0].Own = "" },
			warns(warning.MixedVersions.New(""), warning.DiskSlow.New("").On("n1"), unfit("n2"), warning.DiskLow.New("").On("n1")),
		},
		"PARTIAL OUTAGE: web is down, n1 and n2 cannot serve web, n3 is out": {
			served("some", "all", "none"), state(2, api.StateOut), warns(unfit("n1"), unfit("n2"), warning.NoReadyNode.Of("web", "")),
		},
		"PARTIAL OUTAGE: db is down, web is partly down": {served("some", "none", "some")},
		"OUTAGE: db and web are down":                    {served("none", "none", "none")},
		"OUTAGE: no client is served, no node can serve web": { // a status without services
			served("none", "none", "none"), warns(warning.NoReadyNode.Of("web", "")), func(s *api.Status) { s.Services = nil },
		},
		"OUTAGE since " + clock + ": n2 is unreachable, n1 is out":            {state(0, api.StateOut), trouble(api.NoQuorum, "n2 is unreachable")},
		"OUTAGE since " + clock + ": n2 is unreachable, n1 serves no clients": {trouble(api.NoQuorum, "n2 is unreachable")},
		"UNKNOWN since " + clock + ": n2 is unreachable; n1 serves no clients, but other nodes may": {
			trouble(api.NoQuorum, "n2 is unreachable"), served("unknown", "unknown", "unknown"), func(s *api.Status) { s.Cluster.Trouble.OthersMayServe = true },
		},
		"UNKNOWN since " + clock + ": this node has just started": {trouble(api.Starting, "this node has just started")},
		"DEGRADED since " + clock + ": n3 is unreachable; n2 serves": {
			trouble(api.NoQuorum, "n3 is unreachable; n2 serves"), survivor("n2"), served("unknown", "unknown", "unknown"), warns(warning.Survivor.New("")),
		},
		"OUTAGE since " + clock + ": db and web are down, n2 is unreachable": {
			trouble(api.NoQuorum, "n2 is unreachable"), survivor("n2"), served("none", "none", "none"),
		},
		"OUTAGE: there is no quorum": {served("none", "none", "none"), func(s *api.Status) { s.Cluster.Quorum = false }},
		"DEGRADED: " + warning.ControlPathBlocked.Headline + ", all nodes serve": {
			trouble(api.NoQuorum, "n2 is unreachable"), served("all", "all", "all"), warns(warning.ControlPathBlocked.New("")), func(s *api.Status) { s.Cluster.Frozen = true },
		},
		"WARNING: clients may be affected":                                  {served("unknown", "all", "unknown")},
		"DEGRADED: n2 is still out, n1 and n3 serve":                        {state(1, api.StateOut), warns(warning.NodeOut.New("").On("n2"))},
		"UNKNOWN: n2 is unreachable, n1 hears no client and may be cut off": {state(1, api.StateFailed), survivor("n1"), func(s *api.Status) { s.Cluster.HearsNobody = true }},
	} {
		s := api.Status{
			Cluster:  api.ClusterStatus{Node: "n1", Quorum: true},
			Nodes:    []api.NodeStatus{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}},
			Services: []api.ServiceStatus{{Name: "db"}, {Name: "web"}},
		}
		s.Services[0].Nodes = []api.ShareStatus{{Name: "n1", Own: "0"}}
		s.Services[1].Nodes = []api.ShareStatus{{Name: "n2", Own: "0"}, {Name: "n3", Own: "1"}}
		served("all", "all", "all")(&s)
		for _, apply := range changes {
			apply(&s)
		}
		assert.Equal(t, want, Of(s).String())
	}
}

func TestWhatFailsClientsComesFirst(t *testing.T) {
	want := []warning.Warning{warning.NoReadyNode.New(""), warning.NodeFailed.New(""), warning.DiskSlow.New(""), warning.MixedVersions.New("")}
	reversed := slices.Clone(want)
	slices.Reverse(reversed)
	assert.Equal(t, want, ByUrgency(reversed))
}

func TestMoreThanThreeNamesAreCounted(t *testing.T) {
	for count, want := range []string{"", "a", "a and b", "a, b and c", "4 nodes"} {
		assert.Equal(t, want, Names([]string{"a", "b", "c", "d"}[:count], "node"))
	}
}

func TestATimeOfAnotherDayHasItsDate(t *testing.T) {
	at := time.Date(2026, 11, 21, 2, 20, 41, 0, time.UTC)
	for after, want := range map[time.Duration]string{8 * time.Hour: "02:20:41", 30 * time.Hour: "2026-11-21 02:20:41"} {
		assert.Equal(t, want, Clock(at.Format(time.RFC3339), at.Add(after)), "after %v", after)
	}
}
