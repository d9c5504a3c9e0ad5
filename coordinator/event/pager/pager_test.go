package pager

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/api"
	"earshot/coordinator/event/hook"
	"earshot/coordinator/status/warning"
)

// statusOf is the status of n1, which follows n2, with a warning for each letter.
func statusOf(letters string) api.Status {
	s := api.Status{Cluster: api.ClusterStatus{Node: "n1", Leader: "n2", Quorum: true, Served: api.ServedAll}}
	for _, letter := range letters {
		switch letter {
		case 'd':
			s.Details = append(s.Details, warning.DiskSlow.New("slow").On("n1"))
		case 'p':
			s.Details = append(s.Details, warning.DiskSlow.New("slow").On("n3"))
		case 'i':
			s.Details = append(s.Details, warning.MixedVersions.New("mixed"))
		case 'v':
			s.Details = append(s.Details, warning.NoSpareVoter.New("no spare"))
		case '3', '4':
			s.Details = append(s.Details, warning.NodeFailed.New("down"))
			s.Nodes = append(s.Nodes, api.NodeStatus{Name: "n" + string(letter), State: api.StateFailed})
		case 'm':
			s.Details = append(s.Details, warning.NoOwner.Of("db", "its server starts"))
			s.Services = []api.ServiceStatus{{Name: "db", Nodes: []api.ShareStatus{{Name: "n2", Role: api.RoleStarting}}}}
		case 'f':
			s.Details = append(s.Details, warning.FailoverAtRisk.Of("db", "failed").On("n3"))
		case 'n':
			s.Details = append(s.Details, warning.NoReadyNode.Of("db", "no node"))
		case 'h':
			s.Details = append(s.Details, warning.HandshakesFail.Of("db", "reset").On("n1"))
		case 'w':
			s.Details = append(s.Details, warning.HandshakesFail.Of("web", "reset").On("n1"))
		case 'L':
			s.Cluster.Leader = "n1"
		}
	}
	return s
}

// Each word is a look, and 5 s lie between two. A page has its second, and * if its status has changed.
func TestWarningsThatRunPagingHook(t *testing.T) {
	for name, tt := range map[string]struct{ looks, want string }{
		"routine":                      {"d d d" + strings.Repeat(" -", 61) + " d d d - - - -", ""},
		"two deployments":              {"d d - - - - - d d - - - - - d d", ""},
		"a fault that keeps coming":    {strings.Repeat("d d - - - - ", 7), "180* warning disk_slow n1, 205* cleared disk_slow n1"},
		"an outage that comes again":   {"n n - - - - - n n - - - - - n n", "40* warning no_ready_node, 60* cleared no_ready_node"},
		"a fault in every other look":  {"d - d - d - d", "30* warning disk_slow n1"},
		"moves there and back":         {"m m - m m - m m - m m -", ""},
		"failovers there and back":     {"mf mf - mf mf -", "20* warning no_owner, 20 warning failover_at_risk n3"},
		"moves beside an old failure":  {"f mf mf f mf mf f", ""},
		"a move back after a failover": {"mf mf f f mf mf f", ""},
		"an outage changes its code":   {"n h - - n h - - - -", "25* warning handshakes_fail n1, 45* cleared handshakes_fail n1"},
		"its time pages only once":     {"n n h h h nh h", "15* warning handshakes_fail n1"},
		"two codes at once":            {"nh nh - n -", ""},
		"outages of two services":      {"n n w w -", ""},
		"a move beside an outage":      {"n n - m m - n -", ""},
		"a move that lasts":            {"m m m m", "15* warning no_owner"},
		"a warning that lasts":         {"d d d d d - - - - -", "15* warning disk_slow n1, 40* cleared disk_slow n1"},
		"info":                         {"i i i i i i - - - -", ""},
		"a fault that comes and goes":  {"d d - d d - d d - d - - - -", "20* warning disk_slow n1, 65* cleared disk_slow n1"},
		"a death has two warnings":     {"3v 3v 3v 3v - - - -", "15* warning node_failed n3, 15 warning no_spare_voter, 35* cleared node_failed n3, 35 cleared no_spare_voter"},
		"each death counts":            {"3 34 34 34 34 4 4 4 4", "15* warning node_failed n3, 20 warning node_failed n4, 40* cleared node_failed n3"},
		"a follower leaves a peer's":   {"p p p p p - - - -", ""},
		"unless it owes the all-clear": {
			"dp dp dp dp p p p p - - - -", "15* warning disk_slow n1, 15 warning disk_slow n3, 35* cleared disk_slow n1, 55* cleared disk_slow n3",
		},
		"which it owes only once":       {"d d d d - - - - p p p p p", "15* warning disk_slow n1, 35* cleared disk_slow n1"},
		"a worse fault comes first":     {"v v v v - 3 3 3 3", "15* warning no_spare_voter, 40* warning node_failed n3, 40 cleared no_spare_voter"},
		"the leader does not":           {"pL pL pL pL", "15* warning disk_slow n3"},
		"a former leader ends its page": {"pL pL pL pL p p p p - - - -", "15* warning disk_slow n3, 55* cleared disk_slow n3"},
	} {
		p := pager{node: "n1"}
		var got []string
		for i, letters := range strings.Fields(tt.looks) {
			for _, page := range p.look(statusOf(letters), time.Unix(int64(5*i), 0)) {
				mark := map[bool]string{true: "*"}[page.StatusChanged]
				got = append(got, strings.TrimSpace(fmt.Sprintf("%d%s %s %s %s", 5*i, mark, page.Type, page.Code, page.Node)))
			}
		}
		if strings.Join(got, ", ") != tt.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, strings.Join(got, ", "), tt.want)
		}
	}
}

func TestAPageHasTheNewestTextAndVerdict(t *testing.T) {
	p, later := pager{node: "n1"}, statusOf("d")
	later.Details[0].Text, later.Cluster.Served = "slower", api.ServedNone
	p.look(statusOf("d"), time.Unix(0, 0))
	pages := p.look(later, time.Unix(0, 0).Add(Patience))
	if len(pages) != 1 || pages[0].Reason != "slower" || pages[0].Verdict != api.ServedNone {
		t.Errorf("%+v", pages)
	}
}

// recordingHooks keep the pages that they get.
type recordingHooks struct {
	set   chan struct{}
	pages []hook.Page
}

func (h *recordingHooks) PagingSet() <-chan struct{} { return h.set }

func (h *recordingHooks) Page(_ context.Context, p hook.Page) { h.pages = append(h.pages, p) }

func TestTheStatusIsAskedForOnlyWithAHook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hooks, asked, done := &recordingHooks{set: make(chan struct{})}, false, make(chan error)
		go func() {
			done <- Run(t.Context(), "n1", hooks, func(_ context.Context, show func(api.Status)) {
				asked = true
				show(statusOf("3"))
				time.Sleep(Patience)
				show(statusOf("3"))
			})
		}()
		synctest.Wait()
		assert.False(t, asked, "it asks without a hook")
		close(hooks.set)
		if err := <-done; err != nil || len(hooks.pages) != 1 {
			t.Fatalf("%v, %+v", err, hooks.pages)
		}
		if p := hooks.pages[0]; p.Describe() != "warning: n3 is down" || p.Verdict != "all" || !strings.HasPrefix(p.Status, "DEGRADED: n3 is down") {
			t.Errorf("%+v", p)
		}
	})
}
