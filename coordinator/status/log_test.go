package status

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/event"
	"earshot/hashmode"
)

func viewOfWeb(seed uint32) event.View {
	return event.View{Services: map[string]event.Service{"web": {Hash: hashmode.Spec{Buckets: 8, Seed: seed}}}}
}

func step(t event.Type, node, buckets string) event.Event {
	return event.Event{Type: t, Node: node, Service: "web", Buckets: buckets, Count: bucketsIn(buckets).Len()}
}

// The log of any node tells last night's story, each thing once and as a sentence.
func TestTheLogTellsWhatHappened(t *testing.T) {
	var out strings.Builder
	noTime := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	o := NewObserver(Config{Name: "a", Log: slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{ReplaceAttr: noTime}))})
	for _, look := range [][]event.Event{
		{{Type: event.Fail, Node: "b"}, step(event.Lose, "b", "0-3"), step(event.Drain, "b", "0-3")},
		{step(event.Gain, "a", "0-1"), step(event.Gain, "c", "2-3")},
		{step(event.Drained, "b", "0-3"), {Type: event.Reload, Node: "a"}},
		{{Type: event.Cleared, Node: "a", Code: "disk_slow", Reason: "a: its disk is slow"}},
	} {
		o.moves.complete(look, viewOfWeb(1), viewOfWeb(1))
		o.log(time.Now(), look)
	}
	want := `level=WARN msg="b is down: it stopped responding" event=fail node=b
level=INFO msg="web: 50% of the clients moved from b to a, c" event=gain node="a, c" service=web
level=INFO msg="resolved: a: its disk is slow" event=cleared node=a code=disk_slow
`
	assert.Equal(t, want, out.String())
}

func TestAGainNamesWhoHadTheBuckets(t *testing.T) {
	m := moves{}
	from := func(seed uint32, events ...event.Event) string {
		m.complete(events, viewOfWeb(1), viewOfWeb(seed))
		return events[len(events)-1].From
	}
	for _, tt := range []struct{ what, got, want string }{
		{"of a new service", from(1, step(event.Gain, "a", "0-7")), ""},
		{"of two nodes", from(1, step(event.Lose, "a", "0"), step(event.Lose, "b", "1"), step(event.Lose, "d", "2"), step(event.Gain, "c", "0-1")), "a, b"},
		{"that were gained once", from(1, step(event.Gain, "a", "0-1")), ""},
		{"that the node itself has lost", from(1, step(event.Gain, "d", "2")), ""},
		{"of a role", from(1, step(event.Standby, "a", ""), step(event.Active, "b", "")), "a"},
		{"while the hash changes", from(2, step(event.Lose, "a", "0-7")), ""},
		{"after that", from(1, step(event.Gain, "b", "0")), ""},
	} {
		assert.Equal(t, tt.want, tt.got, "the former owners of the buckets %s", tt.what)
	}
}
