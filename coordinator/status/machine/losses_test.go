package machine

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/status/warning"
	"earshot/raftstore"
	"earshot/raftstore/cluster"
)

func TestOneWarningNamesAllLosses(t *testing.T) {
	st := coordtest.ShorterLease(t).State
	assert.Nil(t, LossWarnings(st, nil), "without a loss")
	at := time.Date(2026, 5, 4, 3, 2, 1, 0, time.UTC)
	first := raftstore.Loss{Time: at, Node: "a", Changes: []string{"service web existed", "service mail existed"}, Services: []cluster.Definition{
		coordtest.Definition("web", 4), coordtest.Definition("mail", 4),
	}}
	second := raftstore.Loss{Time: at.Add(time.Hour), Node: "b", Services: []cluster.Definition{{Name: "web"}}} // at another address
	for i := range shownChanges + 2 {
		second.Changes = append(second.Changes, fmt.Sprint(i))
	}
	losses := []raftstore.Loss{first, second}
	want := "a discarded its own cluster state on 2026-05-04 at 03:02 UTC, in which service web existed; service mail existed. The cluster has taken along: web. " +
		"Later, b discarded its own cluster state on 2026-05-04 at 04:02 UTC, in which 0; 1; 2; 3; 4; 5; 6; 7; 8; 9; 10; 11; the log of b has 2 more changes. " +
		"Repeat what you still want, and run `earshot status --seen`"
	got := LossWarnings(st, losses)
	if len(got) != 1 || !got[0].Is(warning.HistoryLost) || got[0].Text != want {
		t.Errorf("got %+v\nwant %s", got, want)
	}
	lost := LostServices(losses)
	if len(lost) != 3 || lost[0].Address.IsValid() {
		t.Errorf("the newest definition does not come first: %+v", lost)
	}
}
