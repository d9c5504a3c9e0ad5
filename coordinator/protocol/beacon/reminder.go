package beacon

import (
	"encoding/binary"
	"hash/fnv"
	"slices"
	"strings"
	"time"
)

// A node that ignores a peer's beacons as old names, in its own beacons, the newest beacon that it remembers. If that
// peer runs, it takes a higher process number (V1). Like the promises, this needs no TCP.

const (
	reminderSize = 8 + 8 + 4 // a hash of the server id, and a mark
	maxReminders = 255 / reminderSize
)

// supersedes reports whether l makes the mark b old. A beacon that was merely overtaken on its way is not.
func (l lastBeacon) supersedes(now time.Time, b Mark, pace Pace) bool {
	overtaken := b.Process == l.Process && now.Sub(l.came) < pace.Interval/2
	return l.Newer(b) && !overtaken
}

func serverHash(server string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(server))
	return h.Sum64()
}

// reminders encodes the reminders for the next beacon. The caller holds the lock.
func (bus *Bus) reminders(now time.Time) string {
	var all []string
	for server, last := range bus.last {
		if now.Sub(last.ignoredAt) >= bus.pace.Suspect() {
			continue
		}
		r := binary.BigEndian.AppendUint64(nil, serverHash(server))
		r = binary.BigEndian.AppendUint64(r, last.Process)
		r = binary.BigEndian.AppendUint32(r, last.Number)
		all = append(all, string(r))
	}
	slices.Sort(all)
	return strings.Join(all[:min(len(all), maxReminders)], "")
}

// hearReminders notes whether the sender needs a reminder, and reads the beacon's reminders. It takes any signed
// beacon, even an old one, because two nodes may ignore each other. The caller holds the lock.
func (bus *Bus) hearReminders(now time.Time, b Beacon) {
	last := bus.last[b.Server]
	if last.supersedes(now, b.Mark, bus.pace) {
		last.ignoredAt = now
		bus.last[b.Server] = last
	}
	order := binary.BigEndian
	for r := range slices.Chunk([]byte(b.reminders), reminderSize) {
		if len(r) == reminderSize && order.Uint64(r) == serverHash(bus.cfg.ServerID()) {
			bus.cfg.Process.Remembered(order.Uint64(r[8:]), order.Uint32(r[16:]), bus.number)
		}
	}
}

// Reminds reports whether the next beacon would have a reminder.
func (bus *Bus) Reminds() bool {
	bus.mu.Lock()
	defer bus.mu.Unlock()
	return bus.reminders(time.Now()) != ""
}
