package survivor_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// The network heals while the voter's agent restarts. Its kernel goes on answering, and says so when it
// is asked: then the other node yields (rule S15).
func TestHalvesHealWhileTheVoterRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(1)
		voter, other := m.nodes[0], m.nodes[1]
		voter.start()
		other.start()
		m.settle(20 * time.Second)
		m.cut(true, true)
		time.Sleep(4 * m.timing.Lease)
		for _, n := range m.nodes {
			if open := n.opens(time.Now()); open.Len() != 4 {
				t.Errorf("%s answers only %s of its half", n.name, open)
			}
		}
		voter.stop()
		if open := voter.opens(time.Now()); open.Len() != 4 {
			t.Errorf("the kernel of a node that restarts answers %s", open)
		}
		m.cut(false, false)
		time.Sleep(2 * m.timing.Renew)
		if open := other.opens(time.Now()); !open.Empty() {
			t.Errorf("beside the kernel of the voter, the other node answers %s", open)
		}
		voter.start()
		m.settle(20 * time.Second)
		m.finish()
		if m.fault != "" || t.Failed() {
			t.Errorf("%s\n%s", m.fault, strings.Join(m.history, "\n"))
		}
	})
}

// The voter's agent has just restarted when the network heals. It has no lease of its own yet, but its kernel
// answers by that of the process before. Its first beacon says so, and the other node yields (rule S13).
func TestHalvesHealAfterTheVoterRestartedS13(t *testing.T) {
	for how, end := range map[string]func(*machine){"stopped": (*machine).stop, "killed": func(n *machine) { n.end("is killed") }} {
		// The other node also probes the kernel, but only once in these 150 ms.
		for phase := time.Duration(0); phase < 150*time.Millisecond; phase += 30 * time.Millisecond {
			t.Run(how+"/"+phase.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { healAfterRestart(t, end, phase) })
			})
		}
	}
}

func healAfterRestart(t *testing.T, end func(*machine), phase time.Duration) {
	m := newModel(1)
	voter, other := m.nodes[0], m.nodes[1]
	voter.start()
	other.start()
	m.settle(20 * time.Second)
	m.cut(true, true)
	time.Sleep(4*m.timing.Lease + phase)
	end(voter)
	voter.start()
	time.Sleep(10 * time.Millisecond)
	if voter.opens(time.Now()).Intersect(other.opens(time.Now())).Empty() {
		t.Error("the partition has no split brain")
	}
	m.cut(false, false)
	time.Sleep(m.timing.Renew + time.Millisecond)
	if both := voter.opens(time.Now()).Intersect(other.opens(time.Now())); !both.Empty() {
		t.Errorf("one beacon later, both answer %s", both)
	}
	m.settle(20 * time.Second)
	m.finish()
	if m.fault != "" || t.Failed() {
		t.Errorf("%s\n%s", m.fault, strings.Join(m.history, "\n"))
	}
}

// A partition heals, but the first beacons are lost. The first one that arrives ends the split brain.
func TestLostBeaconsDelayTheEndOfASplitBrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(1)
		voter, other := m.nodes[0], m.nodes[1]
		voter.start()
		other.start()
		m.settle(20 * time.Second)
		setLoss := func(loss float64) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.loss = loss
		}
		m.cut(true, true)
		time.Sleep(4 * m.timing.Lease)
		setLoss(1)
		m.cut(true, false)
		time.Sleep(3 * m.timing.Renew)
		if open := other.opens(time.Now()); open.Len() != 4 {
			t.Errorf("the other node has heard nothing, and answers only %s", open)
		}
		setLoss(0)
		time.Sleep(m.timing.Renew + time.Millisecond)
		if open := other.opens(time.Now()); !open.Empty() {
			t.Errorf("one beacon later, the other node answers %s", open)
		}
		m.cut(false, false)
		m.settle(20 * time.Second)
		m.finish()
		if m.fault != "" || t.Failed() {
			t.Errorf("%s\n%s", m.fault, strings.Join(m.history, "\n"))
		}
	})
}

// The voter's cables are out, so no client reaches it, and the other node answers for all. The voter falls
// silent, too. So it finds the claim when its cables are in again, and no client is answered by both.
func TestANodeWithoutCablesFallsSilentS16(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(1)
		voter, other := m.nodes[0], m.nodes[1]
		voter.start()
		other.start()
		m.settle(20 * time.Second)
		m.strict = true
		for _, length := range []time.Duration{m.timing.Lease / 4, m.timing.Lease, 2 * m.timing.Lease, 8 * m.timing.Lease} {
			m.unplug(0)
			time.Sleep(length)
			if open := voter.opens(time.Now()); length > m.timing.Lease && !open.Empty() {
				t.Errorf("after %v without cables, the voter would answer %s", length, open)
			}
			if open := other.opens(time.Now()); length > 2*m.timing.Lease && open.Len() != 4 {
				t.Errorf("after %v, the other node answers only %s", length, open)
			}
			m.unplug(-1)
			m.settle(20 * time.Second)
		}
		m.finish()
		if m.fault != "" || t.Failed() {
			t.Errorf("%s\n%s", m.fault, strings.Join(m.history, "\n"))
		}
	})
}
