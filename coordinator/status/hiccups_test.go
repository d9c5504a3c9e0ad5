package status

import (
	"testing"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/event"
	"earshot/raftstore/cluster"
)

func TestAHiccupIsOneEventWithItsLength(t *testing.T) {
	for _, c := range []struct {
		grace, silent time.Duration
		hiccups       uint64
	}{
		{grace: cluster.DefaultGrace, silent: 2 * time.Second, hiccups: 1},
		{grace: cluster.DefaultGrace, silent: time.Minute, hiccups: 0},
		{silent: time.Second, hiccups: 0},
	} {
		for _, self := range []string{"a", "b"} {
			h := coordtest.NewHistory(t)
			h.Join("a", 1)
			h.Join("b", 1)
			h.Define("web", 8)
			h.Change("web", func(d *cluster.Definition) { d.Grace = c.grace })
			h.Replan()
			seen, began := hiccups{}, time.Now()
			var events []event.Event
			look := func(after time.Duration) {
				events = append(events, seen.observe(began.Add(after), h.State, event.View{Self: self, Lease: true}, 0)...)
			}
			look(0)
			if h.Die("b"); self == "a" {
				look(c.silent / 2)
			}
			h.Must(cluster.Command{NodeBack: &cluster.NodeBack{Node: "b", Term: h.Term}})
			look(c.silent)
			look(c.silent + time.Second)
			var counted counter
			if counted.add(self, events); counted.counts.Hiccups["b"] != c.hiccups || c.hiccups > 0 && events[0].SilentMS != c.silent.Milliseconds() {
				t.Errorf("%+v, seen by %s: %+v", c, self, events)
			}
		}
	}
}
