package nft

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

func all16() hashmode.Set { return hashmode.Range(0, 15) }

func ownAll() spec.Service { return nfttest.Web(false, all16(), hashmode.Set{}, hashmode.Set{}) }

func (f *planeFixture) left(p *Plane) time.Duration {
	f.T.Helper()
	left, err := p.LeaseLeft()
	require.NoError(f.T, err)
	return left
}

func TestLeaseIsReplacedByAShorterOne(t *testing.T) {
	f := newPlaneFixture(t)
	p := f.plane()
	require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}}))
	require.NoError(t, p.Lease(time.Now().Add(10*time.Second)))
	require.NoError(t, p.Lease(time.Now().Add(100*time.Millisecond)))
	if left := f.left(p); left == 0 || left > 100*time.Millisecond {
		t.Fatalf("%v left", left)
	}
	nfttest.Eventually(t, "expiry", func() bool { return f.left(p) == 0 })
}

func TestLateLeaseIsRefused(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	require.ErrorIs(t, p.Lease(time.Now().Add(time.Second)), spec.ErrNoTable, "lease without rules")
	require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}}))
	require.ErrorIs(t, p.Lease(time.Now()), spec.ErrLate, "lease of the past")
	require.NoError(t, p.Lease(time.Now().Add(time.Hour)))
	endLease(t, p)
	require.NoError(t, p.Lease(time.Now().Add(time.Hour)))
	require.NotZero(t, f.left(p), "no lease after one that has ended")
}

// A restart lease follows a lease that runs, and no other: meanwhile another node may answer.
func TestALeaseIsExtendedOnlyWhileItRunsS2(t *testing.T) {
	f := newPlaneFixture(t)
	p := f.plane()
	require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}}))
	for _, length := range []time.Duration{250 * time.Millisecond, 2 * time.Second} { // by packets, and by transactions
		require.NoError(t, p.Lease(time.Now().Add(length)))
		require.NoError(t, p.Extend(time.Now().Add(10*time.Second)))
		if left := f.left(p); left < 9*time.Second {
			t.Errorf("after %v: %v left", length, left)
		}
		endLease(t, p)
		if err := p.Extend(time.Now().Add(10 * time.Second)); !errors.Is(err, spec.ErrLate) || f.left(p) != 0 {
			t.Errorf("extended without a lease: %v, %v left", err, f.left(p))
		}
		require.NoError(t, p.Lease(time.Now().Add(200*time.Millisecond)))
		nfttest.Eventually(t, "expiry", func() bool { return f.left(p) == 0 })
		if err := p.Extend(time.Now().Add(10 * time.Second)); !errors.Is(err, spec.ErrLate) || f.left(p) != 0 {
			t.Errorf("extended after its end: %v, %v left", err, f.left(p))
		}
	}
}

// Without a lease the node is silent: it takes no packets, and sends no ARP and no answers (rule
// P18).
func TestExpiredLeaseSilencesTheNodeP18(t *testing.T) { nfttest.EachIP(t, expiredLeaseSilences) }

func expiredLeaseSilences(t *testing.T, v6 bool) {
	service := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
	f := newPlaneFixture(t)
	p := f.plane()
	o := f.Observer()
	require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{service}}))
	wire := f.listen(v6)
	client := nfttest.ClientOf(v6, service.Hash, 3, 0)
	loud := func() (answers []string) {
		o.Passed(nfttest.Echo(client, service.Address, 1, 1))
		f.Probe(service.Address)
		f.speak(v6)
		return wire.answers()
	}
	require.Empty(t, loud(), "answers without a lease")
	require.NoError(t, p.Lease(time.Now().Add(10*time.Second)))
	require.Equal(t, "[echo mac own]", fmt.Sprint(loud()), "answers under a lease")
	require.NoError(t, p.Lease(time.Now().Add(100*time.Millisecond)))
	nfttest.Eventually(t, "expiry", func() bool { return f.left(p) == 0 })
	require.Empty(t, loud(), "answers after the lease")
	require.Zero(t, o.Passed(nfttest.TCPTo80(client, nfttest.SYN)), "a SYN passed without a lease")
	// At ingress, fragments pass on every node.
	require.Zero(t, o.Passed(packets(client, client)["fragments"]), "fragments passed without a lease")
}

// Packets pass for as long as the lease says, and no longer.
func TestLeasePassesPacketsUntilItExpires(t *testing.T) {
	f := newPlaneFixture(t)
	p := f.plane()
	o := f.Observer()
	require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}}))
	client := nfttest.ClientOf(false, ownAll().Hash, 3, 0)
	for range 3 {
		until := time.Now().Add(200 * time.Millisecond)
		require.NoError(t, p.Lease(until))
		// Sent after begun: when the last was dropped, the lease had ended.
		begun := time.Now()
		for o.Passed(nfttest.UDPTo(client, 4711)) == 1 {
			if over := begun.Sub(until); over > 0 {
				t.Fatalf("a packet passed %v after the lease's end", over)
			}
			begun = time.Now()
		}
		if early := time.Until(until); early > 30*time.Millisecond {
			t.Errorf("the lease ended %v early", early)
		}
	}
}

func BenchmarkLease(b *testing.B) {
	w := benchPlane(b)
	for b.Loop() {
		require.NoError(b, w.Lease(time.Now().Add(time.Minute)))
	}
}

func BenchmarkApply(b *testing.B) {
	p := newPlaneFixture(b).plane()
	index := uint64(0)
	require.NoError(b, p.Apply(spec.Ruleset{Services: []spec.Service{big(0, 511)}}))
	for b.Loop() {
		index++
		first := hashmode.Bucket(index%2) * 512
		require.NoError(b, p.Apply(spec.Ruleset{Index: index, Services: []spec.Service{big(first, first+511)}}))
	}
}

// One bucket of a large service moves, beside others that stay.
func BenchmarkApplyOneBucket(b *testing.B) {
	for _, services := range []int{1, 5, 50} {
		b.Run(fmt.Sprint(services), func(b *testing.B) {
			p := newPlaneFixture(b).plane()
			var all []spec.Service
			for addr := nfttest.SharedIP(false); len(all) < services; addr = addr.Next() {
				s := big(0, hashmode.MaxBuckets/3)
				s.Name, s.Address, s.MAC, s.Hash.Buckets = fmt.Sprint("web", len(all)), addr, spec.DefaultMAC(addr), hashmode.MaxBuckets
				all = append(all, s)
			}
			third := all[0].Own
			index := uint64(1)
			require.NoError(b, p.Apply(spec.Ruleset{Index: index, QueuePackets: true, Services: all}))
			for b.Loop() {
				index++
				moving := hashmode.NewSet(hashmode.Bucket(index % 1000))
				all[0].Own, all[0].Draining = third.Minus(moving), moving
				require.NoError(b, p.Apply(spec.Ruleset{Index: index, QueuePackets: true, Services: all}))
			}
		})
	}
}

func BenchmarkApplyUnchanged(b *testing.B) {
	p := benchPlane(b)
	for b.Loop() {
		require.NoError(b, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{big(0, 511)}}))
	}
}

func BenchmarkApplyAfterResync(b *testing.B) {
	p := benchPlane(b)
	for b.Loop() {
		p.Resync()
		require.NoError(b, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{big(0, 511)}}))
	}
}

// A renewal does not wait for a map.
func TestLeaseBesideApply(t *testing.T) {
	f := newPlaneFixture(t)
	p := f.plane()
	require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{big(0, 511)}}))
	stop := make(chan struct{})
	var applying sync.WaitGroup
	applying.Go(func() {
		for index := uint64(2); ; index++ {
			select {
			case <-stop:
				return
			default:
			}
			first := hashmode.Bucket(index%2) * 512
			assert.NoError(t, p.Apply(spec.Ruleset{Index: index, Services: []spec.Service{big(first, first+511)}}))
		}
	})
	defer applying.Wait()
	defer close(stop)
	var longest time.Duration
	for range 200 {
		start := time.Now()
		require.NoError(t, p.Lease(start.Add(time.Second)))
		longest = max(longest, time.Since(start))
	}
	t.Logf("longest renewal %v", longest)
}

// The agent of a new cluster may write an older map, but not while a lease runs.
func TestForgetMapIndex(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	require.NoError(t, p.ForgetMapIndex())
	leased(t, p, 9, ownAll())
	require.ErrorIs(t, p.ForgetMapIndex(), spec.ErrLeased)
	endLease(t, p)
	require.NoError(t, p.ForgetMapIndex())
	require.NoError(t, p.Apply(spec.Ruleset{Index: 2, Services: []spec.Service{ownAll()}}))
	if index, ok, err := p.MapIndex(); index != 2 || !ok || err != nil {
		t.Fatalf("held %d, %v, %v", index, ok, err)
	}
}

// A scrape of the metrics reads the counters of all rules.
func BenchmarkPackets(b *testing.B) {
	p := benchPlane(b)
	for b.Loop() {
		_, err := p.Packets()
		require.NoError(b, err)
	}
}
