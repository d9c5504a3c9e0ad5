package coordinator

import (
	"sync"
	"syscall"
	"testing"
	"time"

	"earshot/coordinator/internal/beacon"
	"earshot/coordinator/internal/detect/segment"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A stuckSegment takes a while for each beacon, and then returns an error or nil.
type stuckSegment struct {
	segment.Network
	takes time.Duration
	err   error
}

func (s stuckSegment) SendBeacon([]spec.Address, []byte) error {
	time.Sleep(s.takes)
	return s.err
}

func TestWiredNodeConfirmsOnlyBeaconsThatHaveJustLeftN1(t *testing.T) {
	pace := beacon.PaceOf(lanLease)
	for name, row := range map[string]struct {
		network stuckSegment
		sending bool
	}{
		"they leave":           {sending: true},
		"they fail":            {network: stuckSegment{err: syscall.ENETDOWN}},
		"the agent was paused": {network: stuckSegment{takes: pace.Window()}},
	} {
		onLAN(t, "a", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lan) {
			l.node("a").configure = func(c *Config) {
				row.network.Network = c.Segment
				c.Segment = row.network
			}
			l.start()
			n := l.node("a").facts()
			to := n.handoff.Addresses(l.state())[0]
			var sends sync.WaitGroup
			for range beacon.MinLost {
				time.Sleep(pace.Interval)
				sends.Go(func() { _ = n.bus.SendTest(to) })
			}
			sends.Wait()
			report, _ := n.segment.Answer(t.Context(), segment.Request{})
			if path, tested := report.Paths[to.Addr]; !tested || path.Sending != row.sending {
				t.Errorf("%s: it reports %+v", name, report)
			}
		})
	}
}

func TestWiredNetworkCheckAsksOnlyASegmentTestThatRuns(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lan) {
		a, b := l.node("a"), l.node("b")
		b.configure = func(c *Config) { c.Segment = nil }
		l.start()
		if a.agent.server.Segment != a.facts().segment || b.agent.server.Segment != nil {
			t.Errorf("a asks %p, and b asks %p", a.agent.server.Segment, b.agent.server.Segment)
		}
	})
}
