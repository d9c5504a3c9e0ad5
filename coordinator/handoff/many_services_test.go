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

func (k *countingKernel) ResetFlows(services []spec.Service, buckets map[string]hashmode.Set) (map[string]int, error) {
	k.listings++
	return k.ModelKernel.ResetFlows(services, buckets)
}

func (k *countingKernel) Carrier(iface string) (bool, error) {
	k.carriers++
	return k.ModelKernel.Carrier(iface)
}

// manyServicesFixture is node a of two, with many services of one bucket. The node has a lease.
type manyServicesFixture struct {
	*Node
	fakeDeps
	history *coordtest.History
	kernel  countingKernel
}

func (*manyServicesFixture) Left(time.Time) time.Duration { return drainLease }

// withManyServices gives each service's bucket to the owners in turn, and applies the map.
func withManyServices(t *testing.T, owners []string, test func(*testing.T, *manyServicesFixture)) {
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
		f := &manyServicesFixture{history: h}
		f.kernel.FlowCounts = flowCounts{}
		f.Node = newNode("a", protocol.Timing{Lease: drainLease, Renew: drainLease / 7}, h, &f.kernel, &f.fakeDeps)
		f.shared.Lease = f
		runCleaner(t, f.cleaner)
		assert.NoError(t, f.applier.apply())
		synctest.Wait() // the announcement reads the history in the background
		test(t, f)
	})
}

func TestTheDrainsOfAllServicesEndWithOneListingAndOneRequest(t *testing.T) {
	withManyServices(t, []string{"a", "b"}, func(t *testing.T, f *manyServicesFixture) {
		st := f.history.State
		for _, v := range st.Services {
			f.drains.ends.add(v, hashmode.NewSet(0), drainEnd{seen: st.Index, open: true})
		}
		assert.NoError(t, f.applier.apply())
		f.drains.finish(t.Context())
		f.drains.finish(t.Context())
		assert.Equal(t, manyServices, len(f.drains.cut), "services with resets")
		assert.Equal(t, 1, f.kernel.listings, "listings")
		assert.Equal(t, manyServices, len(f.told), "ends")
		assert.Equal(t, 1, f.requests, "requests")
	})
}

func TestTheGracesOfAllServicesEndWithOneRequestG3(t *testing.T) {
	withManyServices(t, []string{"b"}, func(t *testing.T, f *manyServicesFixture) {
		f.history.Die("b")
		f.graces.look()
		time.Sleep(time.Second)
		due, _ := f.graces.look()
		f.graces.commitDue(t.Context(), due)
		assert.Equal(t, manyServices, len(f.told), "ends")
		assert.Equal(t, 1, f.requests, "requests")
	})
}

func TestALateReturnListsTheConnectionsOnceG4(t *testing.T) {
	withManyServices(t, []string{"b"}, func(t *testing.T, f *manyServicesFixture) {
		for service := range f.history.State.Services {
			f.drains.lost(service)
		}
		f.drains.dropStale()
		f.drains.dropStale()
		assert.Equal(t, manyServices, len(f.drains.cut), "services with resets")
		assert.Equal(t, 1, f.kernel.listings, "listings")
	})
}

func TestTheCarrierOfAnInterfaceIsReadOnce(t *testing.T) {
	withManyServices(t, []string{"a"}, func(t *testing.T, f *manyServicesFixture) {
		f.kernel.MissingInterface = f.applier.last.Services[0].Interface
		assert.Equal(t, manyServices, len(f.applier.unreachable()), "unreachable services")
		assert.Equal(t, 1, f.kernel.carriers, "reads")
	})
}

// On one processor, renewals and a handoff's messages would wait behind the work.
func TestApplierGetsAllProcessorsExceptForSmallResync(t *testing.T) {
	compare := func(t *testing.T, n *Node) {
		n.applier.resync()
		assert.NoError(t, n.applier.apply())
	}
	withDrain(t, "one service", func(f *drainFixture) {
		work := 0
		f.shared.Work = func() { work++ }
		compare(f.t, f.Node)
		assert.Equal(f.t, 0, work, "after a comparison")
		f.history.Pin("0", "a")
		f.apply()
		assert.Equal(f.t, 1, work, "after the move of a bucket")
		_, err := f.counter.count(maxAgeForStatus)
		assert.NoError(f.t, err)
		assert.Equal(f.t, 2, work, "after a count")
	})
	withManyServices(t, []string{"a"}, func(t *testing.T, f *manyServicesFixture) {
		work := 0
		f.shared.Work = func() { work++ }
		compare(t, f.Node)
		assert.Equal(t, 1, work, "after a comparison of many services")
	})
}
