package rules

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// usual is the length of a lease in these tests.
const usual = 300 * time.Millisecond

func left(t *testing.T, tables *Tables) time.Duration {
	t.Helper()
	left, err := tables.LeaseLeft()
	require.NoError(t, err)
	return left
}

// eachWay runs a test with leases that packets renew, and with leases that transactions renew.
func eachWay(t *testing.T, test func(t *testing.T, tables *Tables)) {
	for _, packets := range []bool{true, false} {
		t.Run(map[bool]string{true: "packets", false: "transactions"}[packets], func(t *testing.T) {
			tables := open(nfttest.NewTestbed(t))
			write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})
			if packets {
				needPacketRenewal(t, tables)
			} else {
				tables.noPacketRenewal = errors.New("a test wants transactions")
			}
			require.NoError(t, tables.Lease(time.Now().Add(usual)))
			if problem := tables.LeaseProblem(); (problem == nil) != packets {
				t.Fatalf("problem %v", problem)
			}
			test(t, tables)
		})
	}
}

// A packet that is let in after the kernel's timer has run out would not be answered.
func TestVerdictsGoByTheKernelsLease(t *testing.T) {
	eachWay(t, func(t *testing.T, tables *Tables) {
		until := time.Now().Add(usual)
		require.NoError(t, tables.Lease(until))
		ends := *tables.ends.Load()
		if reserve := until.Sub(ends); reserve < leaseTolerance || reserve > usual/2 {
			t.Errorf("verdicts let in until %v before the lease's end", reserve)
		}
	})
}

// A process may be stopped anywhere in a renewal (rule P8). Neither the lease that it installs
// afterwards nor the one before may outlast its time.
func TestLeaseDoesNotGrowInAPauseP8(t *testing.T) {
	eachWay(t, func(t *testing.T, tables *Tables) {
		points := []leasePoint{leaseOpened, leaseComputed, leaseSent}
		if tables.noPacketRenewal != nil {
			points = []leasePoint{leaseComputed, leaseStaged, leaseChecked}
		}
		for _, point := range points {
			for _, stop := range []time.Duration{renewWindow + 4*time.Millisecond, usual / 4, usual + 10*time.Millisecond} {
				tables.stopOnce(point, stop)
				until := time.Now().Add(usual)
				err := tables.Lease(until)
				if over := time.Until(until); left(t, tables) > max(over, 0)+tables.tick { // a timer ends with a tick
					t.Errorf("stopped for %v at %d: the lease outlasts its time, %v of which is left", stop, point, over)
				}
				if err != nil && (stop < usual || !errors.Is(err, spec.ErrLate)) {
					t.Errorf("stopped for %v at %d: %v", stop, point, err)
				}
			}
		}
	})
}

// stopOnce stops the process when it next comes to a point.
func (t *Tables) stopOnce(point leasePoint, stop time.Duration) {
	stopped := false
	t.pause = func(at leasePoint) {
		if at == point && !stopped {
			stopped = true
			<-time.After(stop)
		}
	}
	t.slots.pause = t.pause
}

// A renewal that was sent before the process stopped may arrive when another process has opened a
// window. It is not for the first one.
func TestWindowIsForOneProcess(t *testing.T) {
	w := nfttest.NewTestbed(t)
	tables, other := open(w), open(w)
	needPacketRenewal(t, tables)
	write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})
	length := uint16(tables.lengths[0].Milliseconds())
	renew := func(opens, renews *Tables) time.Duration {
		require.NoError(t, opens.loopback.Send(portWindow))
		require.NoError(t, renews.loopback.Send(length))
		return left(t, tables)
	}
	if left := renew(other, tables); left != 0 {
		t.Errorf("a lease of %v through the window of another process", left)
	}
	nfttest.Eventually(t, "a lease through the process's own window", func() bool { return renew(tables, tables) > 0 })
}

// A lease for a restart is long. The first usual one of the next process ends it.
func TestUsualLeaseEndsALongOne(t *testing.T) {
	w := nfttest.NewTestbed(t)
	before := open(w)
	leased(t, before, ownAll())
	tables := open(w)
	if left := left(t, tables); left < 50*time.Minute {
		t.Fatalf("%v left, want nearly an hour", left)
	}
	require.NoError(t, tables.Lease(time.Now().Add(usual)))
	if left := left(t, tables); left == 0 || left > usual {
		t.Errorf("%v left, want up to %v", left, usual)
	}
}

func ExampleKernelLease_lengths() {
	fmt.Println(renewalLengths(300 * time.Millisecond)[:3], len(renewalLengths(60*time.Millisecond)))
	// Output: [255ms 240ms 225ms] 14
}
