package nft

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/nftables"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// countingNew makes a service count its new flows.
func countingNew(s spec.Service) spec.Service {
	s.CountNew = true
	return s
}

// counts returns the counters of a service that are not zero.
func counts(t *testing.T, p *Plane, s spec.Service) map[hashmode.Bucket]uint64 {
	t.Helper()
	all, err := p.NewFlows([]spec.Service{s})
	require.NoError(t, err)
	require.NotNil(t, all[s.Name], "service %s is not counted", s.Name)
	maps.DeleteFunc(all[s.Name], func(_ hashmode.Bucket, n uint64) bool { return n == 0 })
	return all[s.Name]
}

func assertCounts(t *testing.T, when string, p *Plane, s spec.Service, want map[hashmode.Bucket]uint64) {
	t.Helper()
	if got := counts(t, p, s); !maps.Equal(got, want) {
		t.Errorf("%s: counted %v, want %v", when, got, want)
	}
}

// bucketOf returns the bucket of a client's connection.
func bucketOf(s spec.Service, c net.Conn) hashmode.Bucket {
	return s.Hash.Bucket(netip.MustParseAddrPort(c.LocalAddr().String()), 80)
}

// Each connection counts once, however short it is. Datagrams count by flow.
func TestNewFlowsAreCounted(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		service := countingNew(nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{}))
		leased(t, p, 1, service)
		target := netip.AddrPortFrom(service.Address, 80).String()
		f.echo(target)
		want := map[hashmode.Bucket]uint64{}
		for range 20 {
			c := f.dial("tcp", target)
			require.NoError(t, talk(c))
			require.NoError(t, c.Close())
			want[bucketOf(service, c)]++
		}
		for range 5 {
			c := f.dial("udp", target)
			for range 4 {
				require.NoError(t, talk(c))
			}
			want[bucketOf(service, c)]++
		}
		silent := f.dial("udp", target) // to conntrack, new still with every packet
		for range 3 {
			_, err := silent.Write([]byte(oneWay))
			require.NoError(t, err)
		}
		require.NoError(t, talk(silent)) // so that all of them have come
		want[bucketOf(service, silent)]++
		assertCounts(t, "all", p, service, want)
	})
}

// Only flows that the verdicts let in are counted.
func TestOnlyFlowsHereAreCounted(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		service := countingNew(nfttest.Web(v6, hashmode.Range(0, 7), hashmode.Range(8, 9), hashmode.Range(10, 11)))
		leased(t, p, 1, service)
		f.echo(netip.AddrPortFrom(service.Address, 80).String()) // a SYN that is refused begins a flow each time
		o := f.Observer()
		for b := range all16().All() {
			client := nfttest.ClientOf(v6, service.Hash, b, 0)
			o.Passed(nfttest.TCPTo80(client, nfttest.SYN))
			o.Passed(nfttest.TCPTo80(client, nfttest.SYN)) // sent again
			o.Passed(nfttest.UDPTo(nfttest.ClientOf(v6, service.Hash, b, 1), 80))
			o.Passed(nfttest.TCPTo80(nfttest.ClientOf(v6, service.Hash, b, 2), nfttest.ACK))
			o.Passed(nfttest.UDPTo(nfttest.ClientOf(v6, service.Hash, b, 3), 81))                        // not the service's
			o.Passed(nfttest.TCPTo80(nfttest.ClientOf(v6, service.Hash, b, 4), nfttest.SYN|nfttest.FIN)) // invalid
		}
		want := map[hashmode.Bucket]uint64{}
		for b := range hashmode.Range(0, 7).All() {
			want[b] = 3 // the ACK, too: it is answered
		}
		for b := range hashmode.Range(8, 9).All() {
			want[b] = 2
		}
		assertCounts(t, "each", p, service, want)
	})
}

// A queued packet counts when it passes, and not before.
func TestQueuedPacketsAreCountedWhenPassed(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	k := f.Keep(p)
	service := countingNew(holding(nfttest.Web(false, hashmode.Set{}, hashmode.Set{}, hashmode.Set{})))
	leasedQueue(t, p, service)
	o := f.Observer()
	o.Send(nfttest.TCPTo80(nfttest.ClientOf(false, service.Hash, 12, 0), nfttest.SYN))
	held := k.Wait(1)
	assertCounts(t, "held", p, service, map[hashmode.Bucket]uint64{})
	k.Decide(spec.Pass, held...)
	assertCounts(t, "passed", p, service, map[hashmode.Bucket]uint64{12: 1})
	o.Send(nfttest.TCPTo80(nfttest.ClientOf(false, service.Hash, 13, 0), nfttest.SYN))
	k.Decide(spec.Drop, k.Wait(1)...)
	assertCounts(t, "dropped", p, service, map[hashmode.Bucket]uint64{12: 1})
}

// Changes of the map, of other services and repairs leave the counters alone, and the counters
// never look like somebody else's change. A bucket that comes back starts from zero.
func TestCountersSurviveMapChangesAndRepairs(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	service := countingNew(nfttest.Web(false, hashmode.Range(0, 7), hashmode.Set{}, hashmode.Set{}))
	leased(t, p, 1, service)
	o := f.Observer()
	for b := range hashmode.Range(2, 3).All() {
		o.Passed(nfttest.UDPTo(nfttest.ClientOf(false, service.Hash, b, 0), 80))
	}
	both := map[hashmode.Bucket]uint64{2: 1, 3: 1}
	assertCounts(t, "at first", p, service, both)
	apply := func(when string, index uint64, want map[hashmode.Bucket]uint64, services ...spec.Service) {
		t.Helper()
		require.NoError(t, p.Apply(spec.Ruleset{Index: index, Services: services}))
		require.NoError(t, p.Barrier()) // nothing is being closed any more
		f.assertKernelHas(spec.Ruleset{Index: index, Services: services})
		assertCounts(t, when, p, service, want)
		if n := p.Repairs(); n != 0 {
			t.Errorf("%s: %d repairs", when, n)
		}
	}
	taken := service
	taken.Own, taken.TakenOver = hashmode.Range(0, 2), hashmode.Range(3, 4)
	apply("another map", 2, both, taken)
	p.Resync()
	apply("a look", 3, both, taken)
	apply("another service", 4, both, taken, other())
	p.Resync()
	apply("a service less", 5, both, service)
	gone := service
	gone.Own, gone.Draining = hashmode.Range(0, 2), hashmode.Range(3, 3)
	apply("a bucket given away", 6, map[hashmode.Bucket]uint64{2: 1}, gone)
	apply("and back", 7, map[hashmode.Bucket]uint64{2: 1}, service)
	uncounted := service
	uncounted.CountNew = false
	require.NoError(t, p.Apply(spec.Ruleset{Index: 8, Services: []spec.Service{uncounted}}))
	f.assertKernelHas(spec.Ruleset{Index: 8, Services: []spec.Service{uncounted}})
	if all, err := p.NewFlows([]spec.Service{service, uncounted}); err != nil || len(all) != 0 {
		t.Errorf("not counted: %v, %v", all, err)
	}
}

// The next process reads the same counters.
func TestCountersOutliveTheProcess(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	service := countingNew(nfttest.Web(false, hashmode.Range(0, 7), hashmode.Set{}, hashmode.Set{}))
	leased(t, f.plane(), 1, service)
	f.Observer().Passed(nfttest.UDPTo(nfttest.ClientOf(false, service.Hash, 3, 0), 80))
	p := f.plane()
	assertCounts(t, "before Apply", p, service, map[hashmode.Bucket]uint64{3: 1})
	require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{service}}))
	assertCounts(t, "after Apply", p, service, map[hashmode.Bucket]uint64{3: 1})
}

// Without our tables there is nothing to read, which is no error. After the repair, the counters
// start from zero.
func TestCountersAfterFlush(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	service := countingNew(nfttest.Web(false, hashmode.Range(0, 7), hashmode.Set{}, hashmode.Set{}))
	leased(t, p, 1, service)
	o := f.Observer()
	o.Passed(nfttest.UDPTo(nfttest.ClientOf(false, service.Hash, 3, 0), 80))
	f.change(func(c *nftables.Conn) { c.DelTable(inet()) })
	if all, err := p.NewFlows([]spec.Service{service}); err != nil || len(all) != 0 {
		t.Errorf("no rules: %v, %v", all, err)
	}
	p.Resync()
	require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{service}}))
	assertCounts(t, "repaired", p, service, map[hashmode.Bucket]uint64{})
}

// nft lists the number of flows of each bucket.
func TestNFTListsTheCounters(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	service := countingNew(nfttest.Web(false, hashmode.Range(0, 7), hashmode.Set{}, hashmode.Set{}))
	leased(t, p, 1, service)
	f.Observer().Passed(nfttest.UDPTo(nfttest.ClientOf(false, service.Hash, 3, 0), 80))
	list := f.List()
	for _, want := range []string{
		" 3 counter packets 1 ", " 4 counter packets 0 ",
		fmt.Sprintf("ct state new jhash ip saddr . th sport mod 16 seed 0x%x @web_new accept comment \"counted in the set\"", service.Hash.Seed),
	} {
		if !strings.Contains(list, want) {
			t.Errorf("the listing has no %q:\n%s", want, list)
		}
	}
}
