package status

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/event"
	"earshot/coordinator/status/summary"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cluster"
)

func pastWith(events ...event.Event) Past {
	h := event.NewHistory("", slog.New(slog.DiscardHandler))
	for _, e := range events {
		h.Add(e)
	}
	return h
}

func TestANodeThatIsOutForHoursIsAWarning(t *testing.T) {
	h := halves(t)
	n := h.State.Nodes["c"]
	n.Out = true
	h.State.Nodes["c"] = n
	began := time.Now()
	past := pastWith(event.Event{Type: event.Out, Node: "c", Time: began})
	for after, want := range map[time.Duration]string{
		outTooLong - time.Second: "healthy: 3 nodes, c is out, a and b serve, no fault known",
		outTooLong:               "DEGRADED: c is still out, a and b serve",
	} {
		s := concluded(facts{state: h.State, past: past, now: began.Add(after)})
		s.Cluster.Quorum = true
		warns := slices.ContainsFunc(s.Details, func(w warning.Warning) bool { return w.Is(warning.NodeOut) && w.Node == "c" })
		if got := summary.Of(s).String(); got != want || warns != (after == outTooLong) || len(s.Warnings) != len(s.Details) {
			t.Errorf("after %v: %s: %+v", after, got, s.Details)
		}
	}
}

func TestAFailedNodeHasItsTimeAndTheRestOfItsGrace(t *testing.T) {
	h := halves(t)
	h.Change("web", func(d *cluster.Definition) { d.Grace = 6 * time.Second })
	h.Pin("2-3", "c")
	strand(h, "b")
	died := time.Now().Add(-2 * time.Second)
	s := concluded(facts{state: h.State, past: pastWith(event.Event{Type: event.Fail, Node: "b", Time: died}), now: died.Add(2 * time.Second)})
	assert.Equal(t, "b is down since "+died.Format(time.TimeOnly), s.Details[0].Text, "the warning")
	claimed := died.Add(-time.Minute)
	late := facts{past: pastWith(event.Event{Type: event.Fail, Node: "b", Time: died}), claimed: claimed}
	assert.WithinDuration(t, claimed, late.downSince(h.State.Nodes["b"]), 0, "for a claimant whose first client came late")
	assert.EqualValues(t, 4000, summary.ShareOf(s.Services[0], "b").DrainLeftMS, "the time that its connections have left")
}
