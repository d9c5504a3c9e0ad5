package segment

import (
	"encoding/binary"
	"hash/fnv"
	"slices"
	"strings"
	"time"
)

// A node that ignores a peer's beacons as old says in its own which one it remembers. If that peer runs, it takes a
// higher process number (rule V1). This needs no TCP, as the promises need none.

const (
	reminderSize = 8 + 8 + 4 // a hash of the server id, and a mark
	maxReminders = 255 / reminderSize
)

// lastBeacon is the newest one of a server.
type lastBeacon struct {
	mark
	came      time.Time
	lockedOut time.Time // when locksOut last held for another one
}

// locksOut reports whether a beacon is older than this one, and was not just overtaken on its way.
func (l lastBeacon) locksOut(now time.Time, b mark, pace pace) bool {
	overtaken := b.process == l.process && now.Sub(l.came) < pace.interval/2
	return l.newer(b) && !overtaken
}

func serverHash(server string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(server))
	return h.Sum64()
}

// reminders returns that part of the next beacon. The caller holds the lock.
func (m *Monitor) reminders(now time.Time) string {
	var all []string
	for server, last := range m.last {
		if now.Sub(last.lockedOut) >= m.pace.suspect() {
			continue
		}
		r := binary.BigEndian.AppendUint64(nil, serverHash(server))
		r = binary.BigEndian.AppendUint64(r, last.process)
		r = binary.BigEndian.AppendUint32(r, last.number)
		all = append(all, string(r))
	}
	slices.Sort(all)
	return strings.Join(all[:min(len(all), maxReminders)], "")
}

// hearReminders takes in any signed beacon, also an old one: two nodes may ignore each other. The caller holds the lock.
func (m *Monitor) hearReminders(now time.Time, b beacon) {
	last := m.last[b.server]
	if last.locksOut(now, b.mark, m.pace) {
		last.lockedOut = now
		m.last[b.server] = last
	}
	order := binary.BigEndian
	for r := range slices.Chunk([]byte(b.reminders), reminderSize) {
		if len(r) == reminderSize && order.Uint64(r) == serverHash(m.Store.ServerID()) {
			m.Process.Remembered(order.Uint64(r[8:]), order.Uint32(r[16:]), m.number)
		}
	}
}
