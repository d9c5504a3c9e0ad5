package survivor

import (
	"context"
	"time"

	"earshot/coordinator/protocol"
)

// listen gives the monitor all that has come: beacons, messages of a leader, and replies to probes.
func (t *twoNodes) listen() {
	elected := t.elected()
	leaderHeard := t.Store.LeaderHeard()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range t.Wire.Beacons() {
		if b, err := t.decodeFromPeer(m); err == nil {
			t.monitor.hear(time.Now(), b, true, elected)
		}
	}
	t.monitor.noteSignOfLife(leaderHeard)
	kernelReplied := t.Wire.KernelAnswered()
	if kernelReplied {
		t.monitor.hearKernel(time.Now())
	}
}

// decodeFromPeer decodes a beacon, and accepts only the peer's. A third node that joins or has just left may send such
// beacons, too. Its numbers would make the peer's beacons look old (S5).
func (t *twoNodes) decodeFromPeer(message []byte) (b beacon, err error) {
	for _, key := range t.Keys.Or(t.Key) {
		b, err = decode(message, key, t.view.Load().state.Other(t.Node).Name)
		if err == nil {
			break
		}
	}
	return b, err
}

// beforeBeacon notes that a beacon is being sent, and reports whether the node must withhold it. A voter that stands
// aside acts dead until its peer has taken over (S21).
func (t *twoNodes) beforeBeacon() (silent bool) {
	leads := t.Store.Leadership().Self
	t.mu.Lock()
	defer t.mu.Unlock()
	t.monitor.noteSent(time.Now())
	return leads && t.standsAside(time.Now()) && !t.peerHasTakenOver(time.Now())
}

// afterBeacon takes in whether the beacon has left.
func (t *twoNodes) afterBeacon(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		t.monitor.sendFailsSince = time.Time{}
		return
	}
	t.Log.Debug("cannot send a beacon", "error", err)
	t.monitor.noteSendFailure(time.Now())
}

// sendFails reports whether the last beacon could not be sent.
func (t *twoNodes) sendFails() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return !t.monitor.sendFailsSince.IsZero()
}

// beacon returns the next beacon, signed.
func (t *twoNodes) beacon() []byte {
	leads := t.Store.Leadership().Self
	serves := t.Lease.HasLease(time.Now())
	holdsRoles := t.holdsRoles()
	t.mu.Lock()
	defer t.mu.Unlock()
	// Read under the lock that numbers the beacons, so that a higher number never has an older value.
	claiming := t.claim.claims()
	f := flags{
		serves: serves && !claiming, claims: claiming || holdsRoles, leads: leads,
		fit: t.fit, unfit: claiming && t.failsAll, cleanLink: t.cleanLink, clientContact: t.ownContact(),
	}
	return t.monitor.next(time.Now(), f).encode(t.Keys.Or(t.Key)[0], t.Node)
}

// beforeRequest makes sure that a beacon precedes a request for a lease (S4).
func (t *twoNodes) beforeRequest() {
	t.listen()
	t.mu.Lock()
	lastSent := t.monitor.lastSent
	t.mu.Unlock()
	if time.Since(lastSent) > t.Timing.Renew/2 {
		t.sendBeacon()
	}
}

// hear implements [Survivor.Hear].
func (t *twoNodes) hear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.monitor.noteSignOfLife(time.Now())
}

// answered implements [Survivor.Answered].
func (t *twoNodes) answered(asked time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.monitor.noteSignOfLife(time.Now())
	t.monitor.confirmTCP(asked)
}

// hearCall takes in a beacon that came by TCP.
func (t *twoNodes) hearCall(m protocol.Beacon) error {
	elected := t.elected()
	t.mu.Lock()
	defer t.mu.Unlock()
	b, err := t.decodeFromPeer(m.Message) // under the lock, so that resetPeer cannot come in between
	if err != nil {
		return err
	}
	t.monitor.hear(time.Now(), b, false, elected)
	return nil
}

// call exchanges beacons with the peer by TCP, in the background. If the clients' network drops beacons, a node without
// a lease has no other way to learn that its peer does not claim (S9).
func (t *twoNodes) call(ctx context.Context) {
	select {
	case t.calling <- struct{}{}:
	default:
		return // the last call is still open
	}
	to := t.view.Load().state.Other(t.Node).Listen
	go func() {
		defer func() { <-t.calling }()
		ctx, cancel := context.WithTimeout(ctx, t.Timing.Lease)
		defer cancel()
		var answer protocol.Beacon
		if err := t.Peers.Call(ctx, to, protocol.PathBeacon, protocol.Beacon{Message: t.beaconToCall()}, &answer); err == nil {
			t.undelivered = numberedBeacon{}
			_ = t.hearCall(answer) // a bad reply counts as no reply
		}
	}()
}

// A numberedBeacon is a signed beacon, with the time at which it got its number.
type numberedBeacon struct {
	message []byte
	at      time.Time
}

// beaconToCall repeats the beacon of a call that has just failed. A firewall may refuse each call at once, and the peer
// would take the numbers of all those beacons for a loss (S22). To the peer, a repeated one is only late.
func (t *twoNodes) beaconToCall() []byte {
	if now := time.Now(); now.Sub(t.undelivered.at) > t.monitor.maxBeaconGap() {
		t.undelivered = numberedBeacon{t.beacon(), now}
	}
	return t.undelivered.message
}
