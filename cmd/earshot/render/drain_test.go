package render

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
)

// draining is a status in which n2 is out and has one bucket left.
func draining() api.Status {
	return api.Status{
		Nodes: []api.NodeStatus{{Name: "n2", State: api.StateDraining}},
		Services: []api.ServiceStatus{{
			Name: "web", Buckets: 2, Nodes: []api.ShareStatus{{Name: "n1", Own: "0-1"}, {Name: "n2", Drain: "1", Flows: 3}},
		}},
	}
}

func withState(state string) api.Status {
	s := draining()
	s.Nodes[0].State = state
	return s
}

func TestDrainWatchEnds(t *testing.T) {
	away := errors.New("no agent")
	tests := []struct {
		name   string
		status api.Status
		err    error
		want   string
		after  time.Duration
	}{
		{name: "node failed", status: withState(api.StateFailed), want: "n2 cannot drain: it has failed, and its connections are lost"},
		{name: "node removed", status: api.Status{}, want: "n2 cannot drain: it is no longer a node of the cluster"},
		{name: "node back in", status: withState(api.StateIn), want: "n2 is in: somebody has brought it back", after: drainPatience},
		{name: "agent away for long", status: api.Status{}, err: away, want: "no agent", after: drainPatience},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				var out bytes.Buffer
				d := DrainWatch{Node: "n2", W: &out, Ask: func(context.Context) (api.Status, error) { return tt.status, tt.err }}
				err := d.Run(t.Context())
				if err == nil || !strings.HasPrefix(err.Error(), tt.want) {
					t.Errorf("got %v, want %s", err, tt.want)
				}
				if got := time.Since(start); got < tt.after || got > tt.after+2*drainInterval {
					t.Errorf("ended after %v", got)
				}
			})
		})
	}
}

// The agent may restart meanwhile, or may not have heard of the command yet.
func TestDrainWatchIsPatient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ask := func(context.Context) (api.Status, error) {
			switch passed := time.Since(start); {
			case passed < drainPatience/2:
				return withState(api.StateIn), nil
			case passed < drainPatience:
				return draining(), nil
			case passed < 3*drainPatience/2:
				return api.Status{}, api.ErrNoAgent
			}
			s := withState(api.StateOut)
			s.Services[0].Nodes[1] = api.ShareStatus{Name: "n2"}
			return s, nil
		}
		var out bytes.Buffer
		d := DrainWatch{Node: "n2", W: &out, Ask: ask}
		require.NoError(t, d.Run(t.Context()))
		assert.Equal(t, "web: 3 connections left\nn2 has drained: 3 connections finished, none dropped. You can switch it off.\n", out.String())
	})
}

// One service drops its flows at a short drain timeout, and those of another one finish later.
func TestEachServiceHasItsOwnDrainTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		looks := [][2]api.ShareStatus{
			{{Drain: "1", Flows: 2, DrainLeftMS: 300}, {Drain: "1", Flows: 3, DrainLeftMS: 60_000}},
			{{}, {Drain: "1", Flows: 3, DrainLeftMS: 59_500}},
			{},
		}
		ask := func(context.Context) (api.Status, error) {
			s := withState(api.StateOut)
			s.Services = nil
			for i, share := range looks[0] {
				share.Name = "n2"
				s.Services = append(s.Services, api.ServiceStatus{Name: []string{"dns", "web"}[i], Nodes: []api.ShareStatus{share}})
			}
			looks = looks[1:]
			return s, nil
		}
		var out bytes.Buffer
		d := DrainWatch{Node: "n2", W: &out, Ask: ask}
		if err := d.Run(t.Context()); err != nil || !strings.Contains(out.String(), "3 connections finished, 2 dropped at the drain timeout") {
			t.Errorf("%v, got\n%s", err, &out)
		}
	})
}

func TestDrainWatchReportsFinishedAndDroppedConnections(t *testing.T) {
	for name, tc := range map[string]struct {
		looks []api.ShareStatus
		cut   bool
		want  string
	}{
		"they ended": {looks: []api.ShareStatus{{Drain: "1", Flows: 3, Closing: 1, DrainLeftMS: 60_000, OldestMS: 7_200_000}, {Drain: "1", Closing: 1, DrainLeftMS: 59_000}},
			want: "web: 3 connections left and 1 closing (the oldest is 2h0m old, 1m until the drain timeout)\nweb: 0 connections left and 1 closing (59s until the drain timeout)\nn2 has drained: 4 connections finished, none dropped. You can switch it off.\n"},
		"the limit was over": {looks: []api.ShareStatus{{Drain: "1", Flows: 3, DrainLeftMS: 1_400}, {Drain: "1", Flows: 3, DrainLeftMS: 900}, {Drain: "1", Flows: 2, DrainLeftMS: 400}},
			want: "web: 3 connections left (1s until the drain timeout)\nweb: 2 connections left (0s until the drain timeout)\nn2 has drained: 1 connection finished, 2 dropped at the drain timeout. You can switch it off.\n"},
		"its end was seen late": {looks: []api.ShareStatus{{Drain: "1", Flows: 2, DrainLeftMS: 400}, {Drain: "1", Flows: 2}, {Drain: "1"}},
			want: "web: 2 connections left (0s until the drain timeout)\nweb: 0 connections left\nn2 has drained: 0 connections finished, 2 dropped at the drain timeout. You can switch it off.\n"},
		"they ended just in time": {looks: []api.ShareStatus{{Drain: "1", Flows: 2, DrainLeftMS: 900}},
			want: "web: 2 connections left (1s until the drain timeout)\nn2 has drained: 2 connections finished, none dropped. You can switch it off.\n"},
		"nobody waits": {looks: []api.ShareStatus{{Drain: "1", Flows: 3}}, cut: true,
			want: "web: 3 connections left\nn2 has drained: 3 connections dropped. You can switch it off.\n"},
		"there were none": {looks: []api.ShareStatus{{Drain: "1"}},
			want: "web: 0 connections left\nn2 has drained: it had no connections. You can switch it off.\n"},
		"nothing to be waited": {want: "n2 has drained: it had no connections. You can switch it off.\n"},
	} {
		synctest.Test(t, func(t *testing.T) {
			ask := func(context.Context) (api.Status, error) {
				s := withState(api.StateOut)
				share := api.ShareStatus{}
				if len(tc.looks) > 0 {
					share, tc.looks = tc.looks[0], tc.looks[1:]
				}
				share.Name = "n2"
				s.Services[0].Nodes[1] = share
				return s, nil
			}
			var out bytes.Buffer
			d := DrainWatch{Node: "n2", W: &out, Cut: tc.cut, Ask: ask}
			if err := d.Run(t.Context()); err != nil || out.String() != tc.want {
				t.Errorf("%s: %v, got\n%swant\n%s", name, err, out.String(), tc.want)
			}
		})
	}
}

func TestDrainWatchInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, interrupt := context.WithTimeout(t.Context(), 3*time.Second)
		defer interrupt()
		var out bytes.Buffer
		d := DrainWatch{Node: "n2", W: &out, Redraw: true, Ask: func(context.Context) (api.Status, error) { return draining(), nil }}
		err := d.Run(ctx)
		if err == nil || err.Error() != "interrupted: n2 stays out and keeps draining" || !strings.Contains(hint.For(err), "earshot out n2 --wait") {
			t.Errorf("got %v, hint %q", err, hint.For(err))
		}
		// One line, which ends before the error is printed.
		assert.Equal(t, "\rweb: 3 connections left\x1b[K\n", out.String())
	})
}
