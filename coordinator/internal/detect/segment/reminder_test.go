package segment

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"earshot/internal/incarnation"
	"earshot/nft/spec"
)

type namedStore struct {
	Store
	id string
}

func (s namedStore) ServerID() string { return s.id }

func monitorOf(server string, process int64) *Monitor {
	return New(Config{Key: []byte("key"), Store: namedStore{id: server}, Process: incarnation.New(process)})
}

func (m *Monitor) frame() []byte {
	return m.nextBeacon(spec.Address{Addr: netip.MustParseAddr("192.0.2.1")}).encode(m.Key, nil)
}

func TestANodeFromThePastIsRemindedV1(t *testing.T) {
	for name, fault := range map[string]func(a, b *Monitor){
		"a clone":       func(a, _ *Monitor) { a.hear(monitorOf("b", 1<<60).frame(), false) },
		"a snapshot":    func(_, b *Monitor) { b.number = 1 },
		"both are back": func(a, b *Monitor) { a.number, b.number = 1, 1 },
	} {
		synctest.Test(t, func(t *testing.T) {
			a, b, third := monitorOf("a", 7), monitorOf("b", 9), monitorOf("c", 1)
			talk := func(rounds int) {
				for range rounds {
					a.hear(b.frame(), false)
					b.hear(a.frame(), false)
					third.hear(a.frame(), false)
				}
			}
			talk(100)
			recorded := b.frame()
			time.Sleep(time.Minute)
			fault(a, b)
			talk(2)
			if a.last["b"].mark != (mark{uint64(b.Process.Load()), b.number}) || !b.HeardLately("a") || third.Process.Load() != 1 {
				t.Errorf("%s: a has %v, b has %v, and c is %d", name, a.last, b.last, third.Process.Load())
			}
			time.Sleep(a.pace.suspect())
			if a.reminders(time.Now()) != "" {
				t.Errorf("%s: the reminders go on", name)
			}
			time.Sleep(time.Minute)
			before := b.Process.Load()
			a.hear(recorded, false)
			b.hear(a.frame(), false)
			if a.HeardLately("b") || b.Process.Load() != before {
				t.Errorf("%s: a recording counts", name)
			}
		})
	}
}

func TestWhichBeaconsNeedAReminderV1(t *testing.T) {
	last, pace := lastBeacon{mark: mark{7, 5}, came: time.Now()}, paceOf(0)
	later := last.came.Add(pace.interval / 2)
	if last.locksOut(last.came, mark{7, 4}, pace) || last.locksOut(later, mark{7, 5}, pace) || !last.locksOut(later, mark{7, 4}, pace) {
		t.Error("only one that is neither overtaken nor doubled")
	}
	m := monitorOf("a", 1)
	m.hearReminders(later, beacon{server: "b", reminders: "cut"})
	if m.reminders(later) != "" {
		t.Error("a reminder without a reason")
	}
	for i := range 2 * maxReminders {
		m.last[fmt.Sprint(i)] = lastBeacon{lockedOut: time.Now().Add(time.Hour)}
	}
	b, _ := decode(m.frame(), m.Key)
	if len(b.reminders) != maxReminders*reminderSize {
		t.Errorf("%d bytes of many reminders arrive", len(b.reminders))
	}
}
