package coordinator

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/api"
	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// followerStore is the store and the network of node a. Node b leads, and all agents run.
type followerStore struct{ *coordtest.Store }

func (followerStore) Reads(context.Context, cluster.Node) (int, error) {
	return cluster.NewestFormat, nil
}

func (s followerStore) Call(_ context.Context, _, _ string, request, _ any) error {
	fenced, isCommand := request.(protocol.FencedCommand)
	if isCommand && !leader.Accepts(s.State(), fenced.Command) {
		return errors.New("refused")
	}
	return nil
}

func TestCommandsWaitForWhatANodeHasYetToReport(t *testing.T) {
	reports := func(why string) func(*coordtest.History) {
		return func(h *coordtest.History) {
			r := cluster.SetReadiness{Node: "b"}
			if why != "" {
				r.NotReady = map[string]string{"web": why}
				r.FallbackReady = map[string]bool{"web": false}
			}
			h.Must(cluster.Command{SetReadiness: &r})
		}
	}
	unicast := func(h *coordtest.History) {
		h.Change("web", func(d *cluster.Definition) { d.MACMode = cluster.MACModeUnicast })
		web := h.State.Services["web"]
		web.Relay.Unicast = true // as if b had joined later
		h.State.Services["web"] = web
	}
	reportsMAC := func(h *coordtest.History) {
		macs := map[string]map[string]string{"b": {"192.0.2.20": "02:00:00:00:00:0b"}}
		h.Must(cluster.Command{SetMACs: &cluster.SetMACs{Nodes: macs}})
	}
	restarts := func(lease time.Duration) func(*coordtest.History) {
		return func(h *coordtest.History) {
			h.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "b", For: lease, Process: 1}})
		}
	}
	move := func(ctx context.Context, f *reloadFixture) error {
		_, err := f.server.Move(ctx, api.MoveRequest{Service: "web", Buckets: "0", Node: "b"})
		return err
	}
	rehash := func(ctx context.Context, f *reloadFixture) error {
		f.next.Services = []cluster.Definition{coordtest.Definition("web", 8)}
		plan, err := f.server.PlanApply(ctx, api.ApplyRequest{})
		if plan.Refused != "" {
			return errors.New(plan.Refused)
		}
		return err
	}
	passes, fails := reports(""), reports("connection refused")
	for name, c := range map[string]struct {
		before, later func(*coordtest.History) // later is after a second
		command       func(context.Context, *reloadFixture) error
		works         bool
		takes         time.Duration
	}{
		"the check of a new service": {before: reports(cause.AwaitsCheckText), later: passes, command: move, works: true, takes: time.Second},
		"the check after a boot":     {before: reports(cause.UncheckedText), later: passes, command: move, works: true, takes: time.Second},
		"a first check that fails":   {before: reports(cause.UncheckedText), later: fails, command: move, takes: time.Second},
		"a first check that hangs":   {before: reports(cause.UncheckedText), later: restarts(0), command: move, takes: 5 * time.Second},
		"a check that has failed":    {before: fails, later: passes, command: move},
		"the MAC":                    {before: unicast, later: reportsMAC, command: move, works: true, takes: time.Second},
		"the end of a restart":       {before: restarts(time.Minute), later: restarts(0), command: rehash, works: true, takes: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newReloadFixture(t)
				for _, node := range []string{"a", "b"} {
					join := cluster.Join{Name: node, ServerID: "id-" + node, Weight: 1, Reads: cluster.NewestFormat}
					f.Must(cluster.Command{Join: &join})
				}
				f.Replan()
				c.before(f.History)
				store := followerStore{&coordtest.Store{History: f.History, Lead: cluster.Leadership{Addr: "b:7440"}}}
				f.Coordinator = New(f.cfg, store, &coordtest.ModelKernel{}, store, slog.New(slog.DiscardHandler))
				report := time.AfterFunc(time.Second, func() { store.Change(func() { c.later(f.History) }) })
				defer report.Stop()
				began := time.Now() // the bubble's clock
				err := c.command(t.Context(), f)
				if (err == nil) != c.works || time.Since(began).Round(time.Second) != c.takes {
					t.Errorf("after %v: %v", time.Since(began), err)
				}
			})
		})
	}
}

func TestForgetRightAfterARecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.ShorterLease(t)
		h.State = h.State.Recovered("a", "id-a", "a:7440")
		f := startCoordinator(t, h)
		defer f.stop()
		_, err := f.server.Forget(t.Context(), api.ForgetRequest{Node: "b"})
		assert.NoError(t, err)
	})
}

// replayingStore has a log that is longer than what it has applied.
type replayingStore struct{ *coordtest.Store }

func (s replayingStore) LastChange() uint64 { return s.State().Index + 1 }

// The rest of its log may say that the node is a service's only one.
func TestALeaderJudgesNoCommandBeforeItHasReplayedItsLog(t *testing.T) {
	f := newReloadFixture(t)
	f.Join("b", 1)
	store := replayingStore{coordtest.NewLeader(f.History)}
	c := New(f.cfg, store, &coordtest.ModelKernel{}, coordtest.NoPeers{}, slog.New(slog.DiscardHandler))
	_, err := c.node.leader.Propose(t.Context(), cluster.Command{SetOut: &cluster.SetOut{Node: "b", Out: true}})
	if !leader.MayRetry(err) {
		t.Errorf("the answer is %v", err)
	}
}
