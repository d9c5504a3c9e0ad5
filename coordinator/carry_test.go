package coordinator

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/coordtest"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

var errNoNIC = fmt.Errorf("interface eht1: %w", spec.ErrNoInterface)

// owned counts the buckets of a service that a node owns by the map.
func (f *coordinatorFixture) owned(service, node string) (n int) {
	for _, slot := range f.store.State().Services[service].Map.All() {
		if slot.Owner == node {
			n++
		}
	}
	return n
}

// leased fails unless node a has its lease.
func (f *coordinatorFixture) leased(t *testing.T, when string) {
	t.Helper()
	if left, _ := f.kernel.LeaseLeft(); left == 0 {
		t.Errorf("%s: no lease", when)
	}
	assert.False(t, f.store.State().Nodes["a"].Failed, "%s: dead", when)
}

// A service that a node cannot carry costs that node its share of that service,
// for as long as it cannot, and nothing else.
func TestAServiceThatANodeCannotCarryCostsThatServiceAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Join("b", 1)
		h.Define("web", 4)
		h.Define("mail", 4)
		f := startWithoutDeaths(t, h, &coordtest.ModelKernel{}, nil)
		defer f.stop()
		f.progress.Learn(coordtest.Released("b", 1000)) // b follows, silently
		time.Sleep(time.Second)
		shares := func(when string, web, mail int) {
			t.Helper()
			f.leased(t, when)
			if w, m := f.owned("web", "a"), f.owned("mail", "a"); w != web || m != mail {
				t.Errorf("%s: %d buckets of web and %d of mail, want %d and %d", when, w, m, web, mail)
			}
		}
		shares("at first", 2, 2)
		f.kernel.SetUnsupported("mail", errNoNIC)
		f.kernel.Drift()
		time.Sleep(5 * time.Second)
		shares("when mail cannot be carried", 2, 0)
		told := "cannot serve mail: " + errNoNIC.Error()
		if problems := strings.Join(f.problems(), "\n"); !strings.Contains(problems, told) || strings.Count(problems, "eht1") != 1 {
			t.Errorf("the status says %q", problems)
		}
		if got := f.kernel.Service("mail"); !got.Own.Union(got.TakenOver).Union(got.TakingOver).Empty() {
			t.Errorf("the kernel opens %v of mail", got)
		}
		if level := f.handoff.Progress(); !gave(level, f.store.State().Services["mail"].Map.At(0)) {
			t.Errorf("what was given away is not released: %+v", level)
		}
		// Later maps are held, and so leases granted.
		f.store.Change(func() { h.Define("domain", 4) })
		time.Sleep(time.Second)
		shares("after another map", 2, 0)
		assert.Equal(t, 2, f.owned("domain", "a"), "the buckets of a service that came meanwhile")
		f.kernel.Mu.Lock()
		f.kernel.Announced = nil
		f.kernel.Mu.Unlock()
		f.kernel.SetUnsupported("mail", nil)
		time.Sleep(2 * time.Second)
		f.kernel.Mu.Lock()
		assert.Contains(t, f.kernel.Announced, "mail", "announced again")
		f.kernel.Mu.Unlock()
		shares("when it can be again", 2, 2)
		assert.NotContains(t, strings.Join(f.problems(), "\n"), "eht1")
	})
}

// A service that no node can carry, as one whose interface is mistyped, is
// served by none; the others go on, and the agents come up.
func TestAServiceThatNobodyCanCarry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Define("web", 4)
		h.Define("mail", 4)
		kernel := &coordtest.ModelKernel{}
		kernel.SetUnsupported("mail", errNoNIC)
		f := startWithChecks(t, h, kernel, nil)
		defer f.stop()
		time.Sleep(5 * time.Second)
		f.leased(t, "alone")
		assert.Equal(t, 4, f.owned("web", "a"), "the buckets of web")
		assert.NotContains(t, kernel.Announced, "mail", "the address of mail was announced")
	})
}

// What says nothing of a service is a failure of all: the map is not held.
func TestAMapThatIsNotAppliedIsNotHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startAlone(t)
		defer f.stop()
		held := f.handoff.Applied()
		f.kernel.Mu.Lock()
		f.kernel.ApplyError = errors.New("no memory")
		f.kernel.Mu.Unlock()
		f.store.Change(func() { f.store.History.Define("mail", 4) })
		time.Sleep(100 * time.Millisecond)
		if got := f.handoff.Applied(); got != held {
			t.Errorf("map %d counts as held after %d", got, held)
		}
		if problems := strings.Join(f.problems(), "\n"); !strings.Contains(problems, "no memory") {
			t.Errorf("the status says %q", problems)
		}
	})
}

// The interfaces that a node's file names are in effect when it is read, also of
// services that the cluster has not yet. What the file does not name any more
// stays where it is: the cluster may have it still.
func TestInterfacesFollowTheFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newReloadFixture(t)
		kernel := f.kernel.(*coordtest.ModelKernel)
		running := &coordinatorFixture{Coordinator: f.Coordinator, kernel: kernel, store: f.store.(*coordtest.Store)}
		defer running.begin(t)()
		name := func(service, ifname string) cluster.Definition {
			d := coordtest.Definition(service, 4)
			d.Interface = ifname
			d.Address = netip.PrefixFrom(netip.AddrFrom4([4]byte{192, 0, 2, byte(len(service))}), 24)
			return d
		}
		is := func(service, want string) {
			t.Helper()
			time.Sleep(50 * time.Millisecond) // less than to the next Tick, which is a map, too
			assert.Equal(t, want, kernel.Service(service).Interface, "the interface of %s", service)
		}
		reload := func(all ...cluster.Definition) {
			t.Helper()
			f.next.Services = all
			_, err := f.Reload()
			require.NoError(t, err)
		}
		time.Sleep(time.Second)
		is("web", "eth1")
		reload(name("web", "lan0"), name("mail", "lan1"))
		is("web", "lan0")
		running.store.Change(func() {
			h := running.store.History
			h.Must(cluster.Command{Define: &cluster.Define{Definition: name("mail", "eth7"), Seed: 7}})
		})
		is("mail", "lan1")
		reload(name("web", "lan0"))
		is("mail", "lan1")
	})
}

// A mistyped interface is told before it is everybody's.
func TestApplyTellsOfAnInterfaceThatIsNotThere(t *testing.T) {
	f := newReloadFixture(t)
	f.kernel.(*coordtest.ModelKernel).MissingInterface = "eht1"
	mail, web := coordtest.Definition("mail", 4), coordtest.Definition("web", 8)
	mail.Interface, web.Interface = "eht1", "eht1"
	f.next.Services = []cluster.Definition{mail, web} // web is there already
	p, err := f.server.PlanApply(t.Context(), api.ApplyRequest{})
	if err != nil || len(p.Unserved) != 1 || p.Unserved["mail"] != errNoNIC.Error() {
		t.Errorf("got %+v, %v", p, err)
	}
}
