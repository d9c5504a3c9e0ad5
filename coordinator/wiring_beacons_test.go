package coordinator

import (
	"sync"
	"syscall"
	"testing"
	"time"

	"earshot/coordinator/protocol/beacon"
	"earshot/coordinator/readiness/segment"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// slowNetwork takes a while for each beacon, and then returns an error or nil.
type slowNetwork struct {
	segment.Network
	takes time.Duration
	err   error
}

func (n slowNetwork) SendBeacon([]spec.Address, []byte) error {
	time.Sleep(n.takes)
	return n.err
}

func TestWiredNodeConfirmsOnlyBeaconsThatHaveJustLeftN1(t *testing.T) {
	pace := beacon.PaceOf(lanLease)
	for name, row := range map[string]struct {
		network slowNetwork
		sending bool
	}{
		"they leave":           {sending: true},
		"they fail":            {network: slowNetwork{err: syscall.ENETDOWN}},
		"the agent was paused": {network: slowNetwork{takes: pace.Window()}},
	} {
		onLAN(t, "a", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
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
	onLAN(t, "ab", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		a, b := l.node("a"), l.node("b")
		b.configure = func(c *Config) { c.Segment = nil }
		l.start()
		if a.agent.server.Segment != a.facts().segment || b.agent.server.Segment != nil {
			t.Errorf("a asks %p, and b asks %p", a.agent.server.Segment, b.agent.server.Segment)
		}
	})
}
