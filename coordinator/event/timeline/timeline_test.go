package timeline

import (
	"strings"
	"testing"
	"time"

	"earshot/coordinator/event"
)

func TestLines(t *testing.T) {
	at := func(seconds int, e event.Event) event.Event {
		e.Time = time.Unix(int64(seconds), 0)
		return e
	}
	of := func(t event.Type, node, service string) event.Event {
		return event.Event{Type: t, Node: node, Service: service}
	}
	step := func(t event.Type, service, from, node string, percent float64) event.Event {
		return event.Event{Type: t, Service: service, From: from, Node: node, Percent: percent, Count: 1}
	}
	gain := func(seconds int, service, from, node string, percent float64) event.Event {
		return at(seconds, step(event.Gain, service, from, node, percent))
	}
	unfit := func(t event.Type) event.Event {
		return event.Event{Type: t, Node: "n2", Service: "web", Code: "cannot_serve", Reason: "n2: cannot serve web"}
	}
	for name, tt := range map[string]struct {
		events []event.Event
		want   string
	}{
		"a move in rounds": {[]event.Event{
			step(event.Lose, "web", "", "n2", 25), step(event.Drain, "web", "", "n2", 25), gain(0, "web", "n2", "n1", 25),
			step(event.Lose, "web", "", "n2", 25), gain(2, "web", "n2", "n1", 25), step(event.Drained, "web", "", "n2", 50),
		}, "web: 50% of the clients moved from n2 to n1"},
		"there and back": {
			[]event.Event{gain(0, "web", "n2", "n1", 50), gain(1, "web", "n1", "n2", 25), gain(2, "web", "n2", "n1", 25)},
			"web: 50% of the clients moved from n2 to n1; web: 25% of the clients moved from n1 to n2; web: 25% of the clients moved from n2 to n1",
		},
		"two moves": {
			[]event.Event{gain(0, "web", "n2", "n1", 10), gain(60, "web", "n2", "n1", 10)},
			"web: 10% of the clients moved from n2 to n1; web: 10% of the clients moved from n2 to n1",
		},
		"several services and nodes": {[]event.Event{
			gain(0, "dns", "n3", "n1", 17), gain(0, "dns", "n3", "n2", 17), gain(0, "mail", "n3", "n1", 90), gain(0, "web", "n3", "n1", 16), gain(0, "web", "n3", "n2", 17),
		}, "dns, web: 34% of the clients moved from n3 to n1, n2; mail: 90% of the clients moved from n3 to n1"},
		"from several nodes": {[]event.Event{gain(0, "web", "n1", "n3", 16), gain(1, "web", "n2", "n3", 17)}, "web: 33% of the clients moved from n1, n2 to n3"},
		"as 0.6.0 has stored it": {
			[]event.Event{step(event.Lose, "web", "", "n2", 0), gain(0, "web", "", "n1", 0)}, "web: n2 gave up 1 bucket; web: n1 took over 1 bucket",
		},
		"a switchover": {[]event.Event{of(event.Standby, "n1", "db"), {Type: event.Active, Node: "n2", Service: "db", From: "n1"}}, "n2 is the active node of db in place of n1"},
		"a slow switchover": {
			[]event.Event{at(0, of(event.Standby, "n1", "db")), at(9, event.Event{Type: event.Active, Node: "n2", Service: "db", From: "n1"})},
			"n1 is no longer active for db; n2 is the active node of db in place of n1",
		},
		"a hiccup": {[]event.Event{of(event.Back, "n2", ""), of(event.Back, "n3", ""), of(event.Hiccup, "n2", "")}, "n3 is back; n2 had a hiccup"},
		"a failed check, twice": {
			[]event.Event{unfit(event.Warning), of(event.Sick, "n2", "web"), unfit(event.Cleared), of(event.Well, "n2", "web"), of(event.Sick, "n2", "web"), unfit(event.Warning)},
			"warning: n2: cannot serve web; resolved: n2: cannot serve web; n2 cannot serve web",
		},
		"a new service": {
			[]event.Event{
				at(0, of(event.Define, "", "web")), at(1, unfit(event.Warning)), at(2, unfit(event.Cleared)), gain(2, "web", "", "n2", 100), at(9, unfit(event.Warning)),
			},
			"service web was added; web: n2 took over 100% of the clients; warning: n2: cannot serve web",
		},
		"a shutdown": {[]event.Event{of(event.Sick, "n2", "dns"), of(event.Sick, "n2", "web"), of(event.Sick, "n3", "web")}, "n2 cannot serve dns, web; n3 cannot serve web"},
	} {
		var got []string
		for _, e := range new(Timeline).Lines(tt.events) {
			got = append(got, e.Describe())
		}
		if strings.Join(got, "; ") != tt.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, strings.Join(got, "; "), tt.want)
		}
	}
}
