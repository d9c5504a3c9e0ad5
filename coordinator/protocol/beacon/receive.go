package beacon

import (
	"time"

	"earshot/internal/supervisor"
)

// maxForSurvivor is how many messages wait for the survivor. More than a few come only from a recording.
const maxForSurvivor = 64

// part is the name under which the log and the status show a panic over a received beacon.
const part = "segment test"

// pollOnce is Poll for questions that come in a row, one for each service. An answer may be a millisecond old. Where the
// clock stands still, as in a simulation, each question polls.
func (bus *Bus) pollOnce() {
	if last := bus.polled.Load(); last != nil && time.Since(*last) > 0 && time.Since(*last) < time.Millisecond {
		return
	}
	began := time.Now()
	bus.Poll()
	bus.polled.Store(&began)
}

// Poll reads all beacons that have come, and returns when their handlers have run. It keeps the lock meanwhile, so a
// concurrent call cannot return before the handlers of this call have run.
func (bus *Bus) Poll() {
	if bus.cfg.Network == nil {
		return
	}
	bus.mu.Lock()
	defer bus.mu.Unlock()
	for _, message := range bus.cfg.Network.Beacons() {
		fromSurvivor := len(message) > 0 && message[0] != 0
		if fromSurvivor && len(bus.forSurvivor) < maxForSurvivor {
			bus.forSurvivor = append(bus.forSurvivor, message)
		}
		_ = supervisor.Do(part, func() { bus.receive(message, Direct) })
	}
	for _, message := range bus.cfg.Network.RelayTests() {
		_ = supervisor.Do(part, func() { bus.receive(message, RelayTest) })
	}
}

// Beacons returns the survivor's messages of all beacons that have come by now. The survivor verifies them itself.
func (bus *Bus) Beacons() [][]byte {
	bus.Poll()
	bus.mu.Lock()
	defer bus.mu.Unlock()
	all := bus.forSurvivor
	bus.forSurvivor = nil
	return all
}

// receive verifies a message with each key. The caller holds the lock.
func (bus *Bus) receive(message []byte, kind Kind) {
	for _, key := range bus.keys() {
		if b, ok := decode(message, key); ok {
			bus.dispatch(b, kind)
		} else if kind == RelayTest {
			bus.receiveShort(message, key)
		}
	}
}

// receiveShort passes a short relay test on. Such a test counts for nothing else. The caller holds the lock.
func (bus *Bus) receiveShort(message, key []byte) {
	if b, ok := decode(message, shortKey(key)); ok {
		bus.cfg.OnHeard(b, ShortRelayTest)
	}
}

// dispatch records a verified beacon, and hands its parts on. The caller holds the lock.
func (bus *Bus) dispatch(b Beacon, kind Kind) {
	now := time.Now()
	fromPeer := b.Server != bus.cfg.ServerID() // a switch may send a frame back
	if fromPeer {
		bus.hearReminders(now, b)
		bus.contactAt(b.Address).hear(now, b)
	}
	if last := bus.last[b.Server]; b.Newer(last.Mark) {
		if fromPeer && last.endsPartition(now, b.Mark, bus.pace) {
			bus.rejoined = now
			bus.cfg.OnRejoined()
		}
		last.Mark, last.came = b.Mark, now
		bus.last[b.Server] = last
		if fromPeer {
			bus.cfg.OnStanding(b.Server, []byte(b.standing))
		}
		if b.promises != "" {
			bus.cfg.OnPromises(b.Server, []byte(b.promises))
		}
	}
	if b.promises == "" { // the sender does not count beacons with promises as tests
		bus.cfg.OnHeard(b, kind)
	}
}

// lastBeacon is the newest beacon of a server.
type lastBeacon struct {
	Mark
	came      time.Time
	ignoredAt time.Time // when a beacon of the server was last ignored as old; see supersedes
}

// endsPartition reports whether the network has lost the beacons between l and the newer mark b. An agent that has
// stood still has sent none, and an agent that has restarted has another process number.
func (l lastBeacon) endsPartition(now time.Time, b Mark, pace Pace) bool {
	lost := b.Process == l.Process && b.Number-l.Number > MinLost
	return lost && now.Sub(l.came) >= pace.Window()
}

// Rejoined is when a partition has last ended. Either side may have been without clients, so graces start again (G3).
func (bus *Bus) Rejoined() time.Time {
	bus.pollOnce()
	bus.mu.Lock()
	defer bus.mu.Unlock()
	return bus.rejoined
}

// LastHeard is when a node's last new beacon came, even if the node counts as failed. That renews its grace (G3).
func (bus *Bus) LastHeard(serverID string) time.Time {
	bus.pollOnce()
	bus.mu.Lock()
	defer bus.mu.Unlock()
	return bus.last[serverID].came
}

// HeardLately reports whether a node's beacons arrive. That shows that its agent runs, not that it serves.
// It goes by the last Poll.
func (bus *Bus) HeardLately(serverID string) bool {
	bus.mu.Lock()
	defer bus.mu.Unlock()
	return time.Since(bus.last[serverID].came) < bus.pace.Window()
}
