package survivor_test

import (
	"flag"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

var (
	lives = flag.Int("lives", 2, "how many lives of a cluster to try")
	life  = flag.Uint64("life", 0, "try this one alone, and tell its story")
)

// Random faults of two nodes. No client is answered by both while the network is whole, and all are
// answered when the faults are over.
func TestRandomFaults(t *testing.T) {
	first, last := uint64(1), uint64(*lives)
	if *life > 0 {
		first, last = *life, *life
	}
	for seed := first; seed <= last && !t.Failed(); seed++ {
		synctest.Test(t, func(t *testing.T) {
			m := newModel(seed)
			m.live()
			m.finish()
			if m.fault != "" || *life > 0 {
				story := m.history[max(0, len(m.history)-250):]
				t.Logf("life %d: %s\n%s", seed, m.fault, strings.Join(story, "\n"))
			}
			if m.fault != "" {
				t.Errorf("life %d: %s", seed, m.fault)
			}
		})
	}
}

func (m *model) live() {
	for _, n := range m.nodes {
		n.start()
	}
	m.settle(20 * time.Second)
	for range 20 {
		for range 1 + m.upTo(4) {
			m.disorder()
			time.Sleep(m.upTo(4 * m.timing.Lease))
		}
		m.mend()
		m.settle(40 * time.Second)
		if m.fault != "" {
			return
		}
		m.survive()
		if m.fault != "" {
			return
		}
	}
}

// disorder makes one fault.
func (m *model) disorder() {
	n := m.nodes[m.upTo(1)]
	length := m.upTo(6 * m.timing.Lease)
	later := func(do func()) {
		m.working.Go(func() {
			time.Sleep(length)
			do()
		})
	}
	switch m.upTo(9) {
	case 0:
		n.end("is killed")
		later(n.start)
	case 1:
		n.losesPower()
		later(n.start)
	case 2:
		n.freeze(length, false)
	case 3:
		n.freeze(length, true)
	case 4:
		m.cut(true, true)
		later(func() { m.cut(false, false) })
	case 5:
		m.cut(true, false)
		later(func() { m.cut(false, false) })
	case 6:
		m.working.Go(func() {
			n.stop()
			time.Sleep(length)
			n.start()
		})
	case 7:
		n.takeTime(m.upTo(m.timing.Lease))
		later(func() { n.takeTime(0) })
	case 8:
		m.mu.Lock()
		m.loss = m.random.Float64() * 0.3
		m.note("%.0f %% of the frames are lost", 100*m.loss)
		m.mu.Unlock()
	case 9:
		m.unplug(n.i)
		later(func() { m.unplug(-1) })
	}
}

// unplug takes the cables out of a node, and puts the other one's in. With -1, both have theirs.
func (m *model) unplug(i int) {
	for _, n := range m.nodes {
		n.kernel.Mu.Lock()
		n.kernel.NoCarrier = n.i == i
		n.kernel.Mu.Unlock()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.alone == i {
		return
	}
	m.alone, m.healed = i, time.Now()
	m.note("without cables: %d", i)
}

// takeTime makes a machine slow.
func (n *machine) takeTime(slow time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.note("%s takes %v for a map", n.name, slow)
	n.slow = slow
}

// cut cuts TCP, the clients' network, or both, or mends them.
func (m *model) cut(tcp, air bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.noAir && !air {
		m.healed = time.Now()
	}
	if m.noTCP != tcp || m.noAir != air {
		m.note("TCP cut: %v, air cut: %v", tcp, air)
	}
	m.noTCP, m.noAir = tcp, air
}

func (m *model) mend() {
	time.Sleep(7 * m.timing.Lease) // all faults end by themselves
	m.cut(false, false)
	m.unplug(-1)
	m.mu.Lock()
	m.loss = 0
	m.note("---- all is mended")
	m.mu.Unlock()
	for _, n := range m.nodes {
		n.start()
	}
}

// survive has one node lose its power, and measures how long its clients wait.
func (m *model) survive() {
	n := m.nodes[m.upTo(1)]
	time.Sleep(12 * m.timing.Lease) // a leader that has just started declares nobody dead
	n.losesPower()
	began := time.Now()
	for limit := 19*m.timing.Lease/10 + 10*time.Millisecond; ; time.Sleep(time.Millisecond) {
		left := m.unanswered()
		if left.Empty() {
			break
		}
		if took := time.Since(began); took > limit {
			m.mu.Lock()
			m.fault = "nobody answers " + left.String() + " after " + took.String()
			m.note("*** %s", m.fault)
			m.mu.Unlock()
			return
		}
	}
	m.say("answered again after %v", time.Since(began))
	time.Sleep(m.upTo(6 * m.timing.Lease))
	if slow := m.comesBack(n); 2*slow > m.timing.Lease {
		// Two maps in a row take longer than a lease, so rule P5 may refuse the node as long as that lasts.
		defer time.AfterFunc(20*m.timing.Lease, func() { n.takeTime(0) }).Stop()
	}
	m.settle(40 * time.Second)
	n.takeTime(0)
}

// comesBack starts a node while the other one answers for both. Faults at that moment do the most harm.
// It returns how long the node takes for a map.
func (m *model) comesBack(n *machine) (slow time.Duration) {
	switch m.upTo(2) {
	case 0:
		m.nodes[1-n.i].freeze(12*m.timing.Lease, true)
	case 1:
		slow = m.upTo(m.timing.Lease)
		n.takeTime(slow)
	}
	n.start()
	return slow
}
