package status

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/api"
	"earshot/coordinator/coordtest"
	"earshot/coordinator/services"
	"earshot/coordinator/status/summary"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cluster"
)

// statusWithNodes is the status of a and b, after web has got these nodes, and some nodes have died.
func statusWithNodes(t *testing.T, nodes string, dead ...string) api.Status {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	h.Define("web", 4)
	inFile := h.State.Services["web"].Definition
	marked := inFile
	marked.Nodes = strings.Fields(nodes)
	h.Must(cluster.Command{ChangeServices: &cluster.ChangeServices{Changes: []cluster.ServiceChange{{Service: "web", Was: &inFile, Definition: &marked}}}})
	h.Replan()
	st := h.State
	for _, node := range dead {
		st = st.WithFailed(node)
	}
	f := facts{state: st}
	s := f.status()
	s.Cluster.Survivor = "a" // so the status expects no leases
	differences := services.WarningsOf("a", st, services.File{Services: []cluster.Definition{inFile}})
	return withMigration(conclude(s, append(serviceWarnings(st, f.mode), differences...)), st)
}

func codesOf(s api.Status) string {
	var codes []string
	for _, w := range s.Details {
		codes = append(codes, w.Code)
	}
	return strings.Join(codes, " ")
}

func TestStatusDuringAMigrationHasNoOtherAdvice(t *testing.T) {
	const unfinished = "WARNING: a rollback to keepalived is under way, without failover: run `earshot leave --to /etc/keepalived/keepalived.conf` on each node"
	for name, c := range map[string]struct {
		nodes string
		dead  []string
		// line is how the first line begins.
		codes, line string
	}{
		"keepalived serves":          {nodes: "keepalived", codes: "migrating", line: "WARNING: a migration from keepalived is under way"},
		"the cluster is tested":      {nodes: "a b keepalived", codes: "migrating", line: "WARNING: a migration from keepalived is under way"},
		"a rollback waits":           {nodes: "a b keepalived-on-a", codes: "rollback_waits", line: "WARNING: a rollback to keepalived is under way"},
		"all nodes die meanwhile":    {nodes: "a b keepalived-on-a", dead: []string{"a", "b"}, codes: "node_failed no_owner rollback_waits", line: "OUTAGE"},
		"the first node has left":    {nodes: "b keepalived-again", dead: []string{"b"}, codes: "rollback_unfinished", line: unfinished},
		"a misspelt node is no mark": {nodes: "a keepalived-1", codes: "unknown_nodes service_differs", line: "WARNING: web names an unknown node"},
	} {
		s := statusWithNodes(t, c.nodes, c.dead...)
		if line := summary.Of(s).String(); codesOf(s) != c.codes || !strings.HasPrefix(line, c.line) {
			t.Errorf("%s: %q with the warnings %q", name, line, codesOf(s))
		}
	}
}

func TestStatusTakesANodeNamedKeepalivedForNoMark(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("keepalived", 1)
	h.Define("web", 4)
	was := h.State.Services["web"].Definition
	is := was
	is.Nodes = []string{"keepalived"}
	h.Must(cluster.Command{ChangeServices: &cluster.ChangeServices{Changes: []cluster.ServiceChange{{Service: "web", Was: &was, Definition: &is}}}})
	assert.Empty(t, withMigration(api.Status{}, h.State).Details)
}

func TestStatusBlamesARunningKeepalivedForItsEffects(t *testing.T) {
	conflict := warning.AddressConflict.Of("10.0.0.20", "choose another").On("b")
	if got := withKeepalivedBlamed([]warning.Warning{conflict}); got[0] != conflict {
		t.Errorf("without keepalived: %v", got)
	}
	got := withKeepalivedBlamed([]warning.Warning{conflict, warning.KeepalivedRuns.New("it runs").On("a")})
	if got[0].Remedy != warning.KeepalivedRuns.Remedy || !strings.Contains(got[0].Text, "keepalived") || got[0].Tag != conflict.Tag {
		t.Errorf("with keepalived: %v", got)
	}
}

func TestStatusWithoutALeaderNamesTheWayBackDuringARollback(t *testing.T) {
	for _, nodes := range [][]string{{"a", "b", "keepalived-on-a"}, {"a", "keepalived-again"}} {
		st := cluster.NewState()
		st.Services["web"] = cluster.Service{Name: "web", Nodes: nodes}
		s := withMigration(api.Status{Cluster: api.ClusterStatus{Trouble: &api.Trouble{Next: "earshot recover"}}}, st)
		assert.Contains(t, s.Cluster.Trouble.Next, "earshot leave --to", "the next step with %v", nodes)
	}
}
