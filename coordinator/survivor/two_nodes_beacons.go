package survivor

import (
	"context"
	"time"

	"earshot/coordinator/protocol"
)

// listen reads everything that has come.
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

// decodeFromPeer reads a beacon of the other node. Those of a third one, which has just left or has not
// heard yet that it is one of three, would make this node deaf to it.
func (t *twoNodes) decodeFromPeer(message []byte) (b beacon, err error) {
	for _, key := range t.Keys.Or(t.Key) {
		b, err = decode(message, key, t.view.Load().state.Other(t.Node).Name)
		if err == nil {
			break
		}
	}
	return b, err
}

// beforeBeacon notes that a beacon is due now, and reports whether the node must withhold it (rule S21).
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

func (t *twoNodes) sendFails() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return !t.monitor.sendFailsSince.IsZero()
}

// beacon is the next one, signed.
func (t *twoNodes) beacon() []byte {
	leads := t.Store.Leadership().Self
	serves := t.Lease.Answers(time.Now())
	holdsRoles := t.holdsRoles()
	t.mu.Lock()
	defer t.mu.Unlock()
	claiming := t.claim.claims() // under the lock, so that no later beacon has an older value
	f := flags{serves: serves && !claiming, claims: claiming || holdsRoles, leads: leads, fit: t.fit, clientContact: t.ownContact()}
	return t.monitor.next(time.Now(), f).encode(t.Keys.Or(t.Key)[0], t.Node)
}

func (t *twoNodes) beforeRequest() {
	t.listen()
	t.mu.Lock()
	lastSent := t.monitor.lastSent
	t.mu.Unlock()
	if time.Since(lastSent) > t.Timing.Renew/2 {
		t.sendBeacon()
	}
}

func (t *twoNodes) hear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.monitor.noteSignOfLife(time.Now())
}

func (t *twoNodes) answered(asked time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.monitor.noteSignOfLife(time.Now())
	t.monitor.confirmTCP(asked)
}

func (t *twoNodes) hearCall(m protocol.Beacon) error {
	b, err := t.decodeFromPeer(m.Message)
	if err != nil {
		return err
	}
	elected := t.elected()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.monitor.hear(time.Now(), b, false, elected)
	return nil
}

// call exchanges beacons with the other node's agent. Where the clients' network keeps the nodes
// apart, a node that begins to answer has no other way to know that the other one does not claim.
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
		if err := t.Peers.Call(ctx, to, protocol.PathBeacon, protocol.Beacon{Message: t.beacon()}, &answer); err == nil {
			_ = t.hearCall(answer) // a bad one is none
		}
	}()
}
