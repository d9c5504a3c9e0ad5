package segment

import (
	"errors"
	"syscall"
	"time"

	"earshot/internal/supervisor"
	"earshot/nft/spec"
)

// maxRelayed is how many messages wait for the survivor. More than a few come only from a recording.
const maxRelayed = 64

// SendBeacon sends the survivor's message in a beacon, once to each network of the addresses. It
// returns an error if none has left.
func (m *Monitor) SendBeacon(to []spec.Address, message []byte) error {
	networks := spec.OnePerNetwork(to)
	var failed []error
	for _, a := range networks {
		if err := m.send(a, message); err != nil {
			failed = append(failed, err)
		}
	}
	if len(failed) < len(networks) {
		return nil
	}
	return errors.Join(failed...)
}

// SendStanding is SendBeacon without a message for the other one of two nodes.
func (m *Monitor) SendStanding(to []spec.Address) error { return m.SendBeacon(to, []byte{}) }

// Beacons returns the survivor's messages of all beacons that have come by now.
func (m *Monitor) Beacons() [][]byte {
	m.read()
	m.mu.Lock()
	defer m.mu.Unlock()
	all := m.relayed
	m.relayed = nil
	return all
}

// SendPromises sends a message of up to 255 bytes in a beacon to each network.
func (m *Monitor) SendPromises(to []spec.Address, message []byte) {
	for _, a := range spec.OnePerNetwork(to) {
		b := m.nextBeacon(a)
		b.promises = string(message)
		_ = m.Network.SendBeacon([]spec.Address{a}, b.encode(m.Keys.Or(m.Key)[0], nil)) // the next one follows soon
	}
}

// Poll gives Config.Promises all messages that have come by now.
func (m *Monitor) Poll() { m.read() }

// LastBeacon is when a node was last heard on the clients' network, also one that counts as failed (rule G3).
func (m *Monitor) LastBeacon(serverID string) time.Time {
	m.read()
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.last[serverID].came
}

// sendDue sends a beacon, unless the survivor has just done so.
func (m *Monitor) sendDue(p *path) {
	m.mu.Lock()
	awaited := len(m.peers) > 0 || m.contactAt(p.Addr).hears(time.Now(), m.pace) // also by a failed node (rule G3)
	reminds := m.reminders(time.Now()) != ""
	due := (awaited || reminds) && time.Since(p.tried) >= m.pace.interval/2
	m.mu.Unlock()
	if !due {
		return
	}
	if err := m.send(p.Address, nil); err != nil {
		m.Log.Debug("cannot send a beacon", "address", p.Addr, "error", err)
	}
}

func (m *Monitor) nextBeacon(a spec.Address) beacon {
	b := beacon{server: m.Store.ServerID(), address: a.Addr}
	leased := m.Standings != nil && m.Answers()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.Standings != nil { // under the lock, so that the higher number has the newer one
		b.standing = string(m.Standings.Standing(leased))
	}
	m.number++
	b.mark = mark{uint64(m.Process.Load()), m.number}
	now, c := time.Now(), m.contactAt(a.Addr)
	c.noteSent(now, m.pace)
	b.reminders = m.reminders(now)
	b.stalled = c.ownStall(now, m.pace)
	if p := m.paths[a.Addr]; p != nil {
		b.route, b.size = p.route.present(), p.size()
		b.stalled = max(b.stalled, p.delivery.stall(now, m.pace))
	}
	return b
}

// left reports whether a full frame was sent. A veth pair tells the sender of one that a real switch would drop in silence.
func left(err error) bool { return err == nil || errors.Is(err, syscall.ENOBUFS) }

func (m *Monitor) send(a spec.Address, survivor []byte) error {
	b := m.nextBeacon(a)
	m.mu.Lock()
	p, doubts := m.paths[a.Addr], m.asksAnybody()
	m.mu.Unlock()
	began, unicast := time.Now(), p != nil && p.unicast
	message := b.encode(m.Keys.Or(m.Key)[0], survivor)
	var err error
	switch {
	case unicast && survivor != nil: // it must pass where full frames do not, so it tests nothing
		return m.Network.SendBeacon([]spec.Address{a}, message)
	case unicast:
		err = m.Network.SendRelayTest(a, message)
		if left(err) {
			err = nil
		}
		if doubts {
			_ = m.Network.SendShortRelayTest(a, b.encode(shortKey(m.Keys.Or(m.Key)[0]), nil)) // it only spares flows
		}
	default:
		err = m.Network.SendBeacon([]spec.Address{a}, message)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !left(err) { // the same socket hears, so this time is no stall
		m.contactAt(a.Addr).sendsSince = time.Now()
	}
	if p != nil {
		p.noteSent(began, err == nil, m.pace)
	}
	return err
}

// read takes in all beacons that have come. It keeps the lock meanwhile: whoever calls it next must
// find them noted.
func (m *Monitor) read() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, message := range m.Network.Beacons() {
		if len(message) > 0 && message[0] != 0 && len(m.relayed) < maxRelayed {
			m.relayed = append(m.relayed, message)
		}
		_ = supervisor.Do(Part, func() { m.hear(message, false) })
	}
	for _, message := range m.Network.RelayTests() {
		_ = supervisor.Do(Part, func() { m.hear(message, true) })
	}
}

// hear notes a beacon that came the way of its path. The caller holds the lock.
func (m *Monitor) hear(message []byte, relayed bool) {
	for _, key := range m.Keys.Or(m.Key) {
		b, ok := decode(message, key)
		if ok && b.server != m.Store.ServerID() { // a switch may send a frame back
			m.hearReminders(time.Now(), b)
			m.contactAt(b.address).hear(time.Now(), b)
		}
		last := m.last[b.server]
		if ok && b.newer(last.mark) {
			if b.server != m.Store.ServerID() && last.endsPartition(time.Now(), b.mark, m.pace) {
				m.rejoined = time.Now()
			}
			last.mark, last.came = b.mark, time.Now()
			m.last[b.server] = last
			if m.Standings != nil && b.server != m.Store.ServerID() {
				m.Standings.HearStanding(b.server, []byte(b.standing))
			}
			if b.promises != "" && m.Promises != nil {
				m.Promises(b.server, []byte(b.promises))
			}
		}
		if name, p := m.names[b.server], m.paths[b.address]; ok && name != "" && p != nil && p.unicast == relayed && b.promises == "" {
			p.hear(time.Now(), name, b, m.pace)
		}
		if !ok && relayed {
			m.hearShort(message, key)
		}
	}
}

// HeardLately reports whether a node's beacons arrive. That shows that its agent runs, not that it serves.
func (m *Monitor) HeardLately(serverID string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.last[serverID].came) < m.pace.window()
}
