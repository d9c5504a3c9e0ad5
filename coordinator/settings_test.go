package coordinator

import (
	"errors"
	"log/slog"
	"maps"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/coordtest"
	"earshot/coordinator/event"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// reader is node a with a config file that the test writes.
type reader struct {
	*Coordinator
	*thisNode
	*coordtest.History
	*configFile
}

func newReader(t *testing.T) *reader {
	timing, err := protocol.NewTiming(300*time.Millisecond, 4*time.Millisecond, 10*time.Second)
	require.NoError(t, err)
	r := &reader{History: coordtest.NewHistory(t), configFile: &configFile{}}
	r.Join("a", 1)
	r.Define("web", 4)
	services := []cluster.Definition{coordtest.Definition("web", 4)}
	cfg := Config{
		Node: "a", Timing: timing, Settings: Settings{Services: services, Values: map[string]api.Setting{
			"lease": {Text: "1s"}, "node": {Text: "a"}, "services.web.hash": {Text: "sourceip", Effect: api.AfterApply},
		}},
		File: r.configFile,
	}
	store := coordtest.NewLeader(r.History)
	r.Coordinator = New(cfg, store, &coordtest.ModelKernel{}, coordtest.NoPeers{}, slog.New(slog.DiscardHandler))
	r.thisNode = r.Coordinator.node
	r.next = cfg.Settings
	return r
}

// run has the coordinator run until the test ends.
func (r *reader) run(t *testing.T) {
	ctx, done := t.Context(), make(chan error, 1)
	go func() { done <- r.Run(ctx, coordtest.NewIdleListener(), func() {}) }()
	t.Cleanup(func() { // the context has ended
		assert.NoError(t, <-done)
	})
}

// say gives a key that a reload changes another value in the file.
func (r *reader) say(key, value string) {
	r.set(key, api.Setting{Text: value, Effect: api.AfterReload})
}

func (r *reader) set(key string, s api.Setting) {
	values := maps.Clone(r.next.Values)
	values[key] = s
	r.next.Values = values
}

func TestReloadNamesWhatNeedsMore(t *testing.T) {
	r := newReader(t)
	l := listen(t, r.Coordinator)
	defer l.Close()
	want := func(changed api.Reloaded, problem string) {
		t.Helper()
		got, err := r.Reload()
		if err != nil || !reflect.DeepEqual(got, changed) {
			t.Fatalf("got %+v, %v, want %+v", got, err, changed)
		}
		if problems := strings.Join(r.problems(), "\n"); problems != problem {
			t.Fatalf("the status says %q, want %q", problems, problem)
		}
	}
	want(api.Reloaded{Changed: []string{}, Restart: []string{}, Apply: []string{}, Left: []string{}}, "")
	r.set("lease", api.Setting{Text: "2s"})
	r.set("services.web.hash", api.Setting{Text: "sourceip-sourceport", Effect: api.AfterApply})
	web := coordtest.Definition("web", 4)
	web.Hash = hashmode.SourceIPSourcePort
	r.next.Services = []cluster.Definition{web, coordtest.Definition("dns", 4)}
	r.say("services.web.interface", "eth7")
	restart := api.Reloaded{Changed: []string{"services.web.interface"}, Restart: []string{"lease"}, Apply: []string{"services.web.hash", "services.dns"}, Left: []string{}}
	warning := "config file has changed: restart the agent to put lease into effect"
	want(restart, warning)
	if e := l.Take(); len(e) != 2 || e[1].Type != event.Reload || !strings.HasPrefix(e[1].Reason, "services.web.interface changed; services.web.hash, services.dns differ from the cluster") {
		t.Errorf("events: %+v", e)
	}
	// What needs a restart is still to come; the rest was told.
	restart.Changed = []string{}
	want(restart, warning)
	// As before: nothing to do.
	r.next.Services = []cluster.Definition{coordtest.Definition("web", 4)}
	r.set("lease", api.Setting{Text: "1s"})
	delete(r.next.Values, "services.web.interface")
	want(api.Reloaded{Changed: []string{"services.web.interface"}, Restart: []string{}, Apply: []string{}, Left: []string{}}, "")
	// A service that one side does not have is named as a whole.
	r.say("services.web.interface", "eth1")
	r.say("services.dns.interface", "eth1")
	r.next.Services = []cluster.Definition{coordtest.Definition("dns", 4)}
	want(api.Reloaded{Changed: []string{}, Restart: []string{}, Apply: []string{"services.dns"}, Left: []string{"web"}}, "")
}

func TestBadConfigChangesNothing(t *testing.T) {
	r := newReader(t)
	good := r.next
	r.next, r.err = Settings{}, errors.New("/etc/x:3: lease: too short\n/etc/x:4: more")
	if _, err := r.Reload(); !errors.Is(err, r.err) {
		t.Fatalf("got %v", err)
	}
	want := "config file has an error; the previous config stays active: /etc/x:3: lease: too short …"
	if got := r.problems(); len(got) != 1 || got[0] != want {
		t.Fatalf("the status says %q", got)
	}
	if got := r.file.services().Services; len(got) != 1 {
		t.Fatalf("services are now %+v", got)
	}
	var refusal *api.RemoteError
	if _, err := r.server.Reload(t.Context(), struct{}{}); !errors.As(err, &refusal) || !refusal.Misuse || refusal.Hint == "" {
		t.Errorf("the operator is told %+v", err)
	}
	if _, err := r.server.PlanApply(t.Context(), api.ApplyRequest{}); !errors.As(err, &refusal) || !refusal.Misuse {
		t.Errorf("apply says %v", err)
	}
	r.next, r.err = good, nil
	_, err := r.Reload()
	require.NoError(t, err)
	if got := r.problems(); len(got) != 0 {
		t.Errorf("mended, and the status says %q", got)
	}
}

// Each renewal of a lease says where the file's services differ from the cluster's. They are compared
// again when either changes.
func TestDifferencesFollowFileAndCluster(t *testing.T) {
	r := newReader(t)
	want := func(when string, n int) {
		t.Helper()
		if got := r.file.differences(r.cfg.Node, r.store.State()); len(got) != n {
			t.Errorf("%s: %q", when, got)
		}
	}
	want("as in the cluster", 0)
	r.next.Services = []cluster.Definition{coordtest.Definition("web", 4), coordtest.Definition("mail", 4)}
	_, err := r.Reload()
	require.NoError(t, err)
	want("the file has a second service", 1)
	r.Define("mail", 4)
	want("the cluster has it, too", 0)
	st := r.store.State()
	first := r.file.differences(r.cfg.Node, st)
	if n := testing.AllocsPerRun(10, func() { r.file.differences(r.cfg.Node, st) }); n > 0 || len(first) != 0 {
		t.Errorf("compared again without a change: %v allocations", n)
	}
}

// A process that has just started may have a lease for the map of the one before, and has read no state yet.
func TestAnOldStateIsNotCompared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReader(t)
		r.run(t)
		time.Sleep(time.Second) // it leads
		r.next.Services = append(r.next.Services, coordtest.Definition("mail", 4))
		_, err := r.Reload()
		assert.NoError(t, err)
		if got := r.problems(); len(got) != 1 || !strings.Contains(got[0], "mail") {
			t.Errorf("problems %q", got)
		}
		r.progress.Learn(protocol.ProgressOfAll{"a": {Applied: r.store.State().Index + 1}})
		if got := r.problems(); len(got) != 0 {
			t.Errorf("problems by an old state: %q", got)
		}
	})
}

func TestApply(t *testing.T) { synctest.Test(t, testApply) }

func testApply(t *testing.T) {
	r := newReader(t)
	for _, n := range []string{"a", "b"} {
		r.Must(cluster.Command{Join: &cluster.Join{Name: n, ServerID: "id-" + n, Listen: n + ":7440", Weight: 1, Reads: cluster.CommandFormat}})
	}
	r.Replan()
	r.Define("mail", 4)
	r.run(t)
	time.Sleep(time.Second) // it leads
	plan := func(prune bool) api.ApplyPlan {
		t.Helper()
		p, err := r.server.PlanApply(t.Context(), api.ApplyRequest{Prune: prune})
		require.NoError(t, err)
		return p
	}
	if p := plan(false); len(p.Changes) != 0 || !reflect.DeepEqual(p.Left, []string{"mail"}) {
		t.Fatalf("nothing has changed: %+v", p)
	}
	web := coordtest.Definition("web", 8)
	r.next.Services = []cluster.Definition{coordtest.Definition("dns1", 2), web}
	p := plan(true)
	want := []api.ServiceChange{
		{Name: "dns1", Change: api.ChangeNew}, {Name: "web", Change: ChangeChanged, Moves: true}, {Name: "mail", Change: ChangeRemoved},
	}
	if len(p.Services) != 3 || p.Refused != "" {
		t.Fatalf("%+v", p)
	}
	for i, s := range p.Services {
		if s.Name != want[i].Name || s.Change != want[i].Change {
			t.Errorf("%+v, want %+v", s, want[i])
		}
	}
	if !p.Services[1].Moves || !reflect.DeepEqual(p.Services[1].Keys, []api.KeyChange{{Key: "buckets", From: "4", To: "8"}}) {
		t.Errorf("web: %+v", p.Services[1])
	}
	if got := r.store.State().ServiceNames(); len(got) != 2 {
		t.Fatalf("a plan has changed the services to %q", got)
	}
	_, err := r.server.Apply(t.Context(), cluster.ChangeServices{Changes: p.Changes})
	require.NoError(t, err)
	if got := r.store.State().ServiceNames(); !reflect.DeepEqual(got, []string{"dns1", "web"}) || r.store.State().Services["web"].Map.Len() != 8 {
		t.Fatalf("services are now %q", got)
	}
	// An answer that was lost makes the agent try again: it is done already.
	_, err = r.server.Apply(t.Context(), cluster.ChangeServices{Changes: p.Changes})
	assert.NoError(t, err, "the second try")
	// Somebody else was quicker with something else.
	r.next.Services = []cluster.Definition{coordtest.Definition("dns1", 2), coordtest.Definition("web", 16)}
	late := plan(false)
	r.next.Services = []cluster.Definition{coordtest.Definition("dns1", 2), coordtest.Definition("web", 32)}
	_, err = r.server.Apply(t.Context(), cluster.ChangeServices{Changes: plan(false).Changes})
	require.NoError(t, err)
	if _, err := r.server.Apply(t.Context(), cluster.ChangeServices{Changes: late.Changes}); !errors.Is(err, cluster.ErrServiceChanged) {
		t.Errorf("a plan that is out of date: %v", err)
	}
}

func TestApplySaysWhyNot(t *testing.T) {
	r := newReader(t)
	old := coordtest.Definition("web", 4)
	old.MAC = "01:00:5e:00:00:99"
	r.next.Services = []cluster.Definition{old}
	p, err := r.server.PlanApply(t.Context(), api.ApplyRequest{})
	if err != nil || !strings.Contains(p.Refused, "the mac of web cannot be changed from 01:00:5e:00:02:14 to 01:00:5e:00:00:99") || p.Hint == "" {
		t.Errorf("%+v, %v", p, err)
	}
	// The only member reads format 1, by what the state says of it.
	r.next.Services = []cluster.Definition{coordtest.Definition("web", 8)}
	p, err = r.server.PlanApply(t.Context(), api.ApplyRequest{})
	if err != nil || !strings.Contains(p.Refused, "a must run 0.") || !strings.Contains(p.Hint, "upgrade") {
		t.Errorf("%+v, %v", p, err)
	}
}
