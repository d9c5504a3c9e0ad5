package coordinator

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/event"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// heard are the events that a listener got, in short.
func heard(t *testing.T, l *event.Listener) []string {
	t.Helper()
	var all []string
	for _, e := range l.Take() {
		if e.By != "a" || e.Seq == 0 || e.Time.IsZero() {
			t.Errorf("%+v", e)
		}
		all = append(all, strings.TrimSpace(strings.Join([]string{string(e.Type), e.Node, e.Service, e.Buckets}, " ")))
	}
	return all
}

func listen(t *testing.T, c *Coordinator) *event.Listener {
	t.Helper()
	l, err := c.events.Listen()
	require.NoError(t, err)
	return l
}

func TestEventsFromAgentStartToEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Join("b", 1)
		h.Define("web", 16)
		h.Replan()
		f := startCoordinator(t, h)
		defer f.stop()
		l := listen(t, f.Coordinator)
		defer l.Close()
		time.Sleep(time.Second)
		// What the log had of the past is told as the state of things, not as news.
		require.Equal(t, []string{"leader a", "quorum a", "lease a", "warning"}, heard(t, l), "at its start")
		time.Sleep(startGrace * 300 * time.Millisecond)
		got := heard(t, l)
		if len(got) < 3 || got[0] != "fail b" || got[1] != "lose b web 8-15" && got[1] != "lose b web 0-7" || !strings.HasPrefix(got[2], "gain a web ") {
			t.Fatalf("after b's death: %q", got)
		}
		require.NoError(t, f.client.Execute(t.Context(), cluster.Command{SetOut: &cluster.SetOut{Node: "b", Out: true}}))
		time.Sleep(time.Second)
		require.Equal(t, []string{"out b"}, heard(t, l), "a wish")
		f.kernel.Mu.Lock()
		f.kernel.NoCarrier = true
		f.kernel.Mu.Unlock()
		time.Sleep(20 * time.Second)
		require.Contains(t, heard(t, l), "sick a web", "without a carrier")
		f.store.Change(func() { f.store.Lead = cluster.Leadership{Term: coordtest.Term + 1} })
		time.Sleep(time.Second)
		if got := heard(t, l); !slices.Contains(got, "no_quorum a") || !slices.Contains(got, "no_lease a") {
			t.Fatalf("without a leader: %q", got)
		}
		f.store.Change(func() { f.store.Lead = cluster.Leadership{Term: coordtest.Term, Addr: "a:7440", Self: true} })
		time.Sleep(startGrace * 300 * time.Millisecond)
		if got := heard(t, l); slices.Contains(got, "leader a") || !slices.Contains(got, "quorum a") {
			t.Fatalf("with the same leader again: %q", got)
		}
	})
}

// What a starting agent reads from its log is long past.
func TestLogReplayPublishesNoEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		f := startCoordinator(t, h)
		defer f.stop()
		l := listen(t, f.Coordinator)
		defer l.Close()
		lead := f.store.Lead
		f.store.Change(func() { f.store.Lead = cluster.Leadership{Term: coordtest.Term + 1} })
		for range 3 {
			f.store.Mu.Lock()
			h.Join("b", 1)
			h.Define("web", 4)
			f.store.Mu.Unlock()
			time.Sleep(time.Second)
		}
		require.Empty(t, heard(t, l), "before the first lease")
		f.store.Change(func() { f.store.Lead = lead })
		time.Sleep(time.Second)
		if got := heard(t, l); slices.Contains(got, "join b") || !slices.Contains(got, "lease a") {
			t.Fatalf("with the first lease: %q", got)
		}
	})
}

// The stream is lines of JSON, from the moment that its headers are there.
func TestEventStream(t *testing.T) {
	timing, err := protocol.NewTiming(300*time.Millisecond, 4*time.Millisecond, 10*time.Second)
	require.NoError(t, err)
	c := New(Config{Node: "a", Timing: timing}, coordtest.NewStore(coordtest.NewHistory(t)), &coordtest.ModelKernel{}, coordtest.NoPeers{}, slog.New(slog.DiscardHandler))
	server := httptest.NewServer(c.server.ControlAPI())
	defer server.Close()
	resp, err := http.Get(server.URL + "/v1/events")
	require.NoError(t, err)
	defer resp.Body.Close()
	c.events.Publish(time.Unix(1, 0), []event.Event{{Type: event.Fail, By: "a", Node: "b"}, {Type: event.Leader, By: "a", Node: "a"}})
	dec := json.NewDecoder(resp.Body)
	for i, want := range []event.Type{event.Fail, event.Leader} {
		var e event.Event
		if err := dec.Decode(&e); err != nil || e.Type != want || e.Seq != uint64(i+1) {
			t.Fatalf("got %+v, %v", e, err)
		}
	}
}
