package beacon

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestANodeFromThePastIsRemindedV1(t *testing.T) {
	for name, fault := range map[string]func(a, b *Bus){
		"a clone":       func(a, _ *Bus) { a.receive(busOf("b", 1<<60).frame(), Direct) },
		"a snapshot":    func(_, b *Bus) { b.number = 1 },
		"both are back": func(a, b *Bus) { a.number, b.number = 1, 1 },
	} {
		synctest.Test(t, func(t *testing.T) {
			a, b, third := busOf("a", 7), busOf("b", 9), busOf("c", 1)
			talk := func(rounds int) {
				for range rounds {
					a.receive(b.frame(), Direct)
					b.receive(a.frame(), Direct)
					third.receive(a.frame(), Direct)
				}
			}
			talk(100)
			recorded := b.frame()
			time.Sleep(time.Minute)
			fault(a, b)
			talk(2)
			if a.last["b"].Mark != (Mark{uint64(b.cfg.Process.Load()), b.number}) || !b.HeardLately("a") || third.cfg.Process.Load() != 1 {
				t.Errorf("%s: a has %v, b has %v, and c is %d", name, a.last, b.last, third.cfg.Process.Load())
			}
			time.Sleep(a.pace.Suspect())
			assert.Empty(t, a.reminders(time.Now()), "%s: the reminders go on", name)
			time.Sleep(time.Minute)
			before := b.cfg.Process.Load()
			a.receive(recorded, Direct)
			b.receive(a.frame(), Direct)
			assert.False(t, a.HeardLately("b"), "%s: a recording counts", name)
			assert.Equal(t, before, b.cfg.Process.Load(), "%s: the process number", name)
		})
	}
}

func TestWhichBeaconsNeedAReminderV1(t *testing.T) {
	last, pace := lastBeacon{Mark: Mark{7, 5}, came: time.Now()}, PaceOf(0)
	later := last.came.Add(pace.Interval / 2)
	if last.supersedes(last.came, Mark{7, 4}, pace) || last.supersedes(later, Mark{7, 5}, pace) || !last.supersedes(later, Mark{7, 4}, pace) {
		t.Error("only one that is neither overtaken nor doubled")
	}
	m := busOf("a", 1)
	m.hearReminders(later, Beacon{Server: "b", reminders: "cut"})
	assert.Empty(t, m.reminders(later), "a reminder without a reason")
	for i := range 2 * maxReminders {
		m.last[fmt.Sprint(i)] = lastBeacon{ignoredAt: time.Now().Add(time.Hour)}
	}
	b, _ := decode(m.frame(), m.cfg.Key)
	assert.Len(t, b.reminders, maxReminders*reminderSize)
}
