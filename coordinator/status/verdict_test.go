package status

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/api"
	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// halves has the service web, of which a and b have two buckets each, and c none.
func halves(t *testing.T) *coordtest.History {
	h := coordtest.NewHistory(t)
	for _, name := range []string{"a", "b", "c"} {
		h.Join(name, 1)
	}
	h.Define("web", 4)
	h.Pin("0-1", "a")
	h.Pin("2-3", "b")
	return h
}

func failing(h *coordtest.History, why string, passesFallback bool, nodes ...string) {
	for _, n := range nodes {
		h.Must(cluster.Command{SetReadiness: &cluster.SetReadiness{
			Node: n, NotReady: map[string]string{"web": why}, FallbackReady: map[string]bool{"web": passesFallback},
		}})
	}
}

// strand has a node fail whose buckets no other can take.
func strand(h *coordtest.History, name string) {
	n := h.State.Nodes[name]
	n.Failed = true
	h.State.Nodes[name] = n
}

func concluded(f facts) api.Status {
	s := f.status()
	return conclude(s, f.warnings(s))
}

func TestVerdicts(t *testing.T) {
	type setup func(*coordtest.History, *facts)
	says := func(node string, w warning.Warning) setup {
		return func(_ *coordtest.History, f *facts) {
			f.nodes = map[string]leader.NodeReport{node: {Warnings: []warning.Warning{w}}}
		}
	}
	fail := func(why string, passesFallback bool, nodes ...string) setup {
		return func(h *coordtest.History, _ *facts) { failing(h, why, passesFallback, nodes...) }
	}
	newer := warning.Kind{Code: "newer", About: warning.Service, Clients: warning.AllClients}
	for _, tt := range []struct {
		name string
		do   setup
		want string // served, unserved, codes
	}{
		{"all is well", fail("", true), "all  []"},
		{"a server without buckets is dead", fail("refused", false, "c"), "all  []"},
		{"a dead server's buckets are about to move", fail("refused", false, "a"), "some 0-1 []"},
		{"all that have buckets are dead, one is ready", fail("refused", false, "a", "b"), "none 0-3 []"},
		{"all servers are dead", fail("refused", false, "a", "b", "c"), "none 0-3 [no_ready_node]"},
		{"all pass the fallback check", fail("status is 500", true, "a", "b", "c"), "unknown  [fallback_only]"},
		{"all are alive and fail, and there is no fallback check", func(h *coordtest.History, _ *facts) {
			failing(h, "status is 502", true, "a", "b", "c")
			v := h.State.Services["web"]
			v.Checks = []cluster.Check{{Kind: "http"}}
			h.State.Services["web"] = v
		}, "none 0-3 [no_ready_node]"},
		{"all agents are stopped", fail(cause.StopText, false, "a", "b", "c"), "all  []"},
		{"refused", func(h *coordtest.History, _ *facts) {
			h.Change("web", func(d *cluster.Definition) { d.Fallback = cluster.FallbackRefuse })
			failing(h, "refused", false, "a", "b", "c")
		}, "none 0-3 [refusing]"},
		{"an owner is dead", func(h *coordtest.History, _ *facts) { strand(h, "b") }, "some 2-3 [node_failed no_owner]"},
		{"a survivor fences it", func(h *coordtest.History, f *facts) {
			h.Change("web", func(d *cluster.Definition) { d.QuorumLoss = cluster.QuorumLossFence })
			f.mode = byClaim
		}, "none 0-3 [fenced]"},
		{"no entry", func(h *coordtest.History, _ *facts) {
			h.Define("admin", 4) // it has no owner
			for name, v := range h.State.Services {
				v.Relay.Unicast, v.Address = true, h.State.Services["web"].Address
				h.State.Services[name] = v
			}
		}, "none 0-3 [no_owner no_entry]"},
		{"a dead server is not in the log yet", says("a", warning.NotReady("web", "refused")), "some 0-1 [cannot_serve]"},
		{"a harmless warning", says("a", warning.DiskSlow.New("slow")), "all  [disk_slow]"},
		{"an owner's fault may matter", says("a", warning.GatewaySilent.Of("eth0", "silent")), "unknown  [gateway_silent]"},
		{"that of a node without buckets does not", says("c", warning.GatewaySilent.Of("eth0", "silent")), "all  [gateway_silent]"},
		{"a host has the address", says("c", warning.AddressConflict.Of("192.0.2.20", "host")), "some  [address_conflict]"},
		{"a host has another address", says("a", warning.AddressConflict.Of("192.0.2.21", "host")), "all  [address_conflict]"},
		{"a newer agent's fault", says("b", newer.Of("web", "new")), "some 2-3 [newer]"},
		{"the same of another service", says("b", newer.Of("dns", "new")), "all  [newer]"},
	} {
		h, f := halves(t), facts{}
		tt.do(h, &f)
		f.state = h.State
		s := concluded(f)
		codes := []string{}
		for _, w := range s.Details {
			codes = append(codes, w.Code)
		}
		v := s.Services[len(s.Services)-1].Verdict
		if got := fmt.Sprintf("%s %s %v", v.Served, v.Unserved, codes); got != tt.want || (v.Why == "") != (v.Served == api.ServedAll) {
			t.Errorf("%s: %s (%s), want %s", tt.name, got, v.Why, tt.want)
		}
		assert.Equal(t, v.Served, s.Cluster.Served, "%s: the cluster's verdict", tt.name)
	}
}

func TestWhichNamesNoNodeThatFailsTheClient(t *testing.T) {
	h := halves(t)
	strand(h, "b")
	s := concluded(facts{state: h.State})
	if w := Judged(api.Which{Service: "web", Bucket: 1, Node: "a"}, s); w.Node != "a" || w.Why != "" {
		t.Errorf("of the living node: %+v", w)
	}
	if w := Judged(api.Which{Service: "web", Bucket: 2, Node: "b"}, s); w.Node != "" || w.Owner != "b" || !strings.Contains(w.Why, "no node serves") {
		t.Errorf("of the dead node: %+v", w)
	}
}

func TestASuspectCheckIsNoOutageC1(t *testing.T) {
	for _, reason := range []string{"it closed the connection", cause.UncheckedText} {
		t.Run(reason, func(t *testing.T) { assertSuspect(t, reason) })
	}
}

func assertSuspect(t *testing.T, reason string) {
	t.Helper()
	h := halves(t)
	web := h.State.Services["web"]
	web.Checks = []cluster.Check{{Kind: "http", Target: "http://127.0.0.1/"}}
	h.State.Services["web"] = web
	failing(h, reason, true, "a", "b", "c")
	f := facts{state: h.State}
	if s := concluded(f); s.Cluster.Served != api.ServedNone {
		t.Errorf("without the warning: %+v", s.Services[0].Verdict)
	}
	f.nodes = map[string]leader.NodeReport{"a": {Warnings: []warning.Warning{warning.CheckSuspect.Of("web", "it may be wrong")}}}
	s := concluded(f)
	if s.Cluster.Served != api.ServedUnknown || strings.Contains(textOf(s.Details), "is down") {
		t.Errorf("with it: %+v, %s", s.Services[0].Verdict, textOf(s.Details))
	}
}
