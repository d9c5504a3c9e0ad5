package beacon

import (
	"errors"
	"net/netip"
	"syscall"
	"time"

	"earshot/nft/spec"
)

// SendBeacon sends the survivor's message in a beacon, once to each network of the addresses. It
// returns an error if none has left.
func (bus *Bus) SendBeacon(to []spec.Address, message []byte) error {
	networks := spec.OnePerNetwork(to)
	var failed []error
	for _, a := range networks {
		if err := bus.send(a, message); err != nil {
			failed = append(failed, err)
		}
	}
	if len(failed) < len(networks) {
		return nil
	}
	return errors.Join(failed...)
}

// SendStanding is SendBeacon without a message. Each beacon has the standing.
func (bus *Bus) SendStanding(to []spec.Address) error { return bus.SendBeacon(to, nil) }

// SendPromises sends a message of up to 255 bytes in a beacon to each network.
func (bus *Bus) SendPromises(to []spec.Address, message []byte) {
	for _, a := range spec.OnePerNetwork(to) {
		b := bus.next(a.Addr, bus.cfg.Path(a.Addr))
		b.promises = string(message)
		_ = bus.cfg.Network.SendBeacon([]spec.Address{a}, b.encode(bus.keys()[0], nil)) // the next one follows soon
	}
}

// SendTest sends a plain beacon to one address.
func (bus *Bus) SendTest(to spec.Address) error { return bus.send(to, nil) }

func (bus *Bus) send(to spec.Address, survivor []byte) error {
	path := bus.cfg.Path(to.Addr)
	b := bus.next(to.Addr, path)
	began := time.Now()
	err := bus.cfg.Network.SendBeacon([]spec.Address{to}, b.encode(bus.keys()[0], survivor))
	if !path.Unicast { // there this beacon may pass where relayed frames do not, so it tests nothing
		bus.noteSent(to.Addr, began, err)
	}
	return err
}

// SendRelayTest sends a beacon as a relayed frame of full size (U10). With alsoShort, a small copy follows.
func (bus *Bus) SendRelayTest(to spec.Address, alsoShort bool) error {
	b := bus.next(to.Addr, bus.cfg.Path(to.Addr))
	began, key := time.Now(), bus.keys()[0]
	err := unlessTooLarge(bus.cfg.Network.SendRelayTest(to, b.encode(key, nil)))
	if alsoShort {
		_ = bus.cfg.Network.SendShortRelayTest(to, b.encode(shortKey(key), nil)) // it only spares flows
	}
	bus.noteSent(to.Addr, began, err)
	return err
}

// SendFull sends a beacon of full size (N7). count is its Size.Sent.
func (bus *Bus) SendFull(to spec.Address, count uint8) error {
	b := bus.next(to.Addr, bus.cfg.Path(to.Addr))
	b.Size.Full = true
	b.Size.Sent = count
	return unlessTooLarge(bus.cfg.Network.SendFullBeacon(to, b.encode(bus.keys()[0], nil)))
}

// unlessTooLarge hides the error with which a veth pair refuses a frame that a real switch would drop in silence.
func unlessTooLarge(err error) error {
	if errors.Is(err, syscall.ENOBUFS) {
		return nil
	}
	return err
}

// next numbers a new beacon, and fills in the parts that every beacon has.
func (bus *Bus) next(to netip.Addr, path Path) Beacon {
	b := Beacon{Server: bus.cfg.ServerID(), Address: to, Route: path.Route, Size: path.Size}
	leased := bus.cfg.Leased()
	bus.mu.Lock()
	defer bus.mu.Unlock()
	b.standing = string(bus.cfg.Standing(leased)) // under the lock, so that the higher number has the newer standing
	bus.number++
	b.Mark = Mark{uint64(bus.cfg.Process.Load()), bus.number}
	now := time.Now()
	c := bus.contactAt(to)
	c.noteSent(now, bus.pace)
	b.reminders = bus.reminders(now)
	b.stalled = max(c.ownStall(now, bus.pace), path.Stalled)
	return b
}

// noteSent records the result of sending a beacon that tests a way.
func (bus *Bus) noteSent(to netip.Addr, began time.Time, err error) {
	if unlessTooLarge(err) != nil { // a socket that cannot send cannot hear either, so this time is no stall
		bus.mu.Lock()
		bus.contactAt(to).sendsSince = time.Now()
		bus.mu.Unlock()
	}
	bus.cfg.OnSent(to, began, err == nil)
}
