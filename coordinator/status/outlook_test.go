package status

import (
	"errors"
	"strings"
	"testing"
	"time"

	"earshot/coordinator/api"
	"earshot/raftstore"
	"earshot/raftstore/cluster"
)

// Each reason for a missing leader has its own kind and next step.
func TestExplain(t *testing.T) {
	now := time.Now()
	silent, refused := errors.New("no answer"), errors.New("connection refused")
	servers := []cluster.Server{{Addr: "a:1", Voter: true}, {Addr: "b:1", Voter: true}, {Addr: "c:1", Voter: true}, {Addr: "d:1"}}
	nodes := []api.NodeStatus{{Name: "b", Listen: "b:1"}}
	for name, tt := range map[string]struct {
		outlook    raftstore.Outlook
		kind, says string
		next       string
	}{
		"first start":   {raftstore.Outlook{Contacts: []raftstore.Contact{{Address: "b:1"}, {Address: "c:1", Err: refused}}}, api.Waiting, "waits for c:1", "take it out of `peers`"},
		"all are there": {raftstore.Outlook{Contacts: []raftstore.Contact{{Address: "b:1"}}}, api.Starting, "forms or joins", ""},
		"nobody forms":  {raftstore.Outlook{Waits: "waits for b:1: none creates one", Next: "set `form: true`"}, api.Waiting, "waits for b:1", "set `form: true`"},
		"address taken": {raftstore.Outlook{Refusal: raftstore.ErrAddressTaken}, api.Waiting, "joins the cluster: another node", "`earshot forget NODE`"},
		"name taken":    {raftstore.Outlook{Refusal: raftstore.ErrNameTaken, Final: true}, api.Refused, "with this name", "another name"},
		"port closed":   {raftstore.Outlook{Member: true, Contacts: []raftstore.Contact{{Name: "b", Member: true, Unreached: silent}}}, api.CutOff, "b cannot reach this node: no answer", "open TCP port 7440"},
		"another port":  {raftstore.Outlook{Member: true, Listen: "a:1", Contacts: []raftstore.Contact{{Name: "b", Member: true, Unreached: silent}}}, api.CutOff, "b cannot", "open TCP port 1 "},
		"majority gone": {raftstore.Outlook{Member: true, Contacts: []raftstore.Contact{{Address: "b:1", Err: refused}, {Address: "c:1", Err: silent}}}, api.NoQuorum, "b and c:1 are unreachable; b (b:1): connection refused; c:1: no answer", "earshot recover"},
		"new addresses": {raftstore.Outlook{Member: true, Listen: "x:1", Former: "a:1", Contacts: []raftstore.Contact{{Address: "b:1", Err: silent}, {Address: "c:1", Err: silent}}}, api.NoQuorum, "has changed from a:1 to x:1, and b and c:1 are unreachable", "into `peers`"},
		"just started":  {raftstore.Outlook{Member: true, Since: now, Contacts: []raftstore.Contact{{Address: "b:1", Err: refused}}}, api.Starting, "just started", ""},
		"slow election": {raftstore.Outlook{Member: true, Contacts: []raftstore.Contact{{Address: "d:1", Err: refused}}}, api.Electing, "electing a leader", ""},
		"leads unheard": {raftstore.Outlook{Member: true, Contacts: []raftstore.Contact{{Address: "b:1", Leads: "b:1"}}}, api.Electing, "does not hear it", "journalctl"},
	} {
		got := explain(tt.outlook, servers, nodes, nil, now).complete()
		if got.Kind != tt.kind || !strings.Contains(strings.Join(got.Why, "; "), tt.says) || !strings.Contains(got.Next, tt.next) || tt.next == "" && got.Next != "" {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
