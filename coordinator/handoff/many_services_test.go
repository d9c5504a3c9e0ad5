package handoff

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

const manyServices = 20

// A countingKernel counts the calls that cost the same for one service as for all.
type countingKernel struct {
	coordtest.ModelKernel
	listings, carriers int
}

func (k *countingKernel) ResetAllFlows(services []spec.Service, buckets map[string]hashmode.Set) (map[string]int, error) {
	k.listings++
	return k.ModelKernel.ResetAllFlows(services, buckets)
}

func (k *countingKernel) Carrier(iface string) (bool, error) {
	k.carriers++
	return k.ModelKernel.Carrier(iface)
}

// A crowdedScene is node a of two, with many services of one bucket. The node has a lease.
type crowdedScene struct {
	*Node
	surroundings
	history *coordtest.History
	kernel  countingKernel
}

func (*crowdedScene) Left(time.Time) time.Duration { return drainLease }

// withManyServices gives each service's bucket to the owners in turn, and applies the map.
func withManyServices(t *testing.T, owners []string, test func(*testing.T, *crowdedScene)) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Join("b", 1)
		for i := range manyServices {
			d := coordtest.Definition(fmt.Sprint("web", i), 1)
			d.Address, d.Grace = netip.MustParsePrefix(fmt.Sprintf("192.0.2.%d/24", 100+i)), time.Second
			h.Must(cluster.Command{Define: &cluster.Define{Seed: 7, Definition: d}})
			for _, owner := range owners {
				h.Must(cluster.Command{Pin: &cluster.Pin{Service: d.Name, Buckets: "0", Node: owner}})
			}
		}
		s := &crowdedScene{history: h}
		s.kernel.FlowCounts = flowCounts{}
		s.Node = newNode("a", protocol.Timing{Lease: drainLease, Renew: drainLease / 7}, h, &s.kernel, &s.surroundings)
		s.shared.Lease = s
		runCleaner(t, s.cleaner)
		assert.NoError(t, s.applier.apply())
		synctest.Wait() // the announcement reads the history in the background
		test(t, s)
	})
}

func TestTheDrainsOfAllServicesEndWithOneListingAndOneRequest(t *testing.T) {
	withManyServices(t, []string{"a", "b"}, func(t *testing.T, s *crowdedScene) {
		st := s.history.State
		for _, v := range st.Services {
			s.drains.ends.add(v, hashmode.NewSet(0), drainEnd{seen: st.Index, open: true})
		}
		assert.NoError(t, s.applier.apply())
		s.drains.finish(t.Context())
		s.drains.finish(t.Context())
		assert.Equal(t, manyServices, len(s.drains.cut), "services with resets")
		assert.Equal(t, 1, s.kernel.listings, "listings")
		assert.Equal(t, manyServices, len(s.told), "ends")
		assert.Equal(t, 1, s.requests, "requests")
	})
}

func TestTheGracesOfAllServicesEndWithOneRequestG3(t *testing.T) {
	withManyServices(t, []string{"b"}, func(t *testing.T, s *crowdedScene) {
		s.history.Die("b")
		s.graces.look()
		time.Sleep(time.Second)
		due, _ := s.graces.look()
		s.graces.commitDue(t.Context(), due)
		assert.Equal(t, manyServices, len(s.told), "ends")
		assert.Equal(t, 1, s.requests, "requests")
	})
}

func TestALateReturnListsTheConnectionsOnceG4(t *testing.T) {
	withManyServices(t, []string{"b"}, func(t *testing.T, s *crowdedScene) {
		for service := range s.history.State.Services {
			s.drains.lost(service)
		}
		s.drains.dropStale()
		s.drains.dropStale()
		assert.Equal(t, manyServices, len(s.drains.cut), "services with resets")
		assert.Equal(t, 1, s.kernel.listings, "listings")
	})
}

func TestTheCarrierOfAnInterfaceIsReadOnce(t *testing.T) {
	withManyServices(t, []string{"a"}, func(t *testing.T, s *crowdedScene) {
		s.kernel.MissingInterface = s.applier.last.Services[0].Interface
		assert.Equal(t, manyServices, len(s.applier.unreachable()), "unreachable services")
		assert.Equal(t, 1, s.kernel.carriers, "reads")
	})
}

// On one processor, renewals and a handoff's messages would wait behind the work.
func TestAllButASmallComparisonGetsAllProcessors(t *testing.T) {
	compare := func(t *testing.T, n *Node) {
		n.applier.resync()
		assert.NoError(t, n.applier.apply())
	}
	withDrain(t, "one service", func(s *drainScene) {
		work := 0
		s.shared.Work = func() { work++ }
		compare(s.t, s.Node)
		assert.Equal(s.t, 0, work, "after a comparison")
		s.history.Pin("0", "a")
		s.apply()
		assert.Equal(s.t, 1, work, "after the move of a bucket")
		_, err := s.counter.count(maxAgeForStatus)
		assert.NoError(s.t, err)
		assert.Equal(s.t, 2, work, "after a count")
	})
	withManyServices(t, []string{"a"}, func(t *testing.T, s *crowdedScene) {
		work := 0
		s.shared.Work = func() { work++ }
		compare(t, s.Node)
		assert.Equal(t, 1, work, "after a comparison of many services")
	})
}
