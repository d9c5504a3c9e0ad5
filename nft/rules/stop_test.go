package rules

import (
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

var stops = flag.Int("stops", 40, "how often the process that renews the lease is stopped")

// shortLease is the length of the leases of a renewer.
const shortLease = 100 * time.Millisecond

// A renewer is a process that renews the lease without a rest. It shares its memory with the test. All
// times are those of the kernel's monotonic clock, in nanoseconds.
type renewer struct {
	promised atomic.Int64 // no lease may run for longer
	excess   atomic.Int64 // the most by which one did, or less than 0
	renewals atomic.Int64
	failed   atomic.Int64
}

// envRenewer names the file of a renewer's memory, and envWay how it renews.
const (
	envRenewer = "EARSHOT_TEST_RENEWER"
	envWay     = "EARSHOT_TEST_RENEWER_WAY"
)

func shareRenewer(file string) (*renewer, error) {
	f, err := os.OpenFile(file, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if err := f.Truncate(4096); err != nil {
		return nil, err
	}
	memory, err := unix.Mmap(int(f.Fd()), 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, err
	}
	return (*renewer)(unsafe.Pointer(&memory[0])), nil
}

func monotonic() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // it cannot fail
	return time.Duration(now.Nano())
}

// run renews the lease until the process is killed.
func (r *renewer) run(outDevice string) error {
	ns, err := conn.CurrentNamespace()
	if err != nil {
		return err
	}
	tables, err := New(slog.New(slog.DiscardHandler), ns, shortLease, true)
	if err != nil {
		return err
	}
	if outDevice == "transactions" {
		tables.noPacketRenewal = errors.New("a test wants transactions")
	}
	// Most stops fall between two steps of a renewal.
	tables.pause = func(leasePoint) {
		for began := monotonic(); monotonic() < began+100*time.Microsecond; {
			continue
		}
	}
	tables.slots.pause = tables.pause
	for {
		before := monotonic()
		until := time.Now().Add(shortLease)
		after := monotonic()
		if after-before > 50*time.Microsecond {
			continue // stopped between the two clocks
		}
		r.promised.Store(int64(after + shortLease))
		if err := tables.Lease(until); err == nil {
			r.renewals.Add(1)
		} else if !errors.Is(err, spec.ErrLate) {
			r.failed.Add(1)
		}
		if now := monotonic(); now-before > 2*time.Millisecond { // it was stopped
			left, err := tables.LeaseLeft()
			if over := int64(now + left - after - shortLease); err == nil && left > 0 && over > r.excess.Load() {
				r.excess.Store(over)
			}
		}
	}
}

// A process that renews the lease is stopped at random points (rule P8). No lease outlasts its time by
// more than the margin that the protocol has for the kernel's timers.
func TestLeaseEndsInTimeWhileItsProcessIsStoppedP8(t *testing.T) {
	for _, outDevice := range []string{"packets", "transactions"} {
		t.Run(outDevice, func(t *testing.T) {
			w := nfttest.NewTestbed(t)
			tables := open(w)
			if outDevice == "packets" {
				needPacketRenewal(t, tables)
				tables.lengths = renewalLengths(shortLease)
			}
			write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})
			r, process := startRenewer(t, w, outDevice)
			margin := 2*tables.tick + time.Millisecond
			assertLeaseEndsInTime := func() {
				now := monotonic()
				if left := left(t, tables); left > 0 && now+left > time.Duration(r.promised.Load())+margin {
					t.Errorf("the lease outlasts its time by %v", now+left-time.Duration(r.promised.Load()))
				}
			}
			for range *stops {
				<-time.After(rand.N(8 * time.Millisecond))
				require.NoError(t, process.Signal(unix.SIGSTOP))
				assertLeaseEndsInTime()
				<-time.After(rand.N(shortLease * 3 / 2))
				assertLeaseEndsInTime()
				require.NoError(t, process.Signal(unix.SIGCONT))
			}
			if over := time.Duration(r.excess.Load()); over > margin {
				t.Errorf("a lease outlasted its time by %v", over)
			}
			nfttest.Eventually(t, "a renewal for each stop", func() bool { return r.renewals.Load() >= int64(*stops) })
			if failed := r.failed.Load(); failed > 0 {
				t.Errorf("%d renewals failed", failed)
			}
			t.Logf("%d stops, %d renewals, the longest lease ended %v before its time", *stops, r.renewals.Load(), -time.Duration(r.excess.Load()))
		})
	}
}

// startRenewer starts a renewer on the node, and waits for its first lease.
func startRenewer(t *testing.T, w *nfttest.Testbed, outDevice string) (*renewer, *os.Process) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "renewer")
	r, err := shareRenewer(file)
	require.NoError(t, err)
	r.excess.Store(-int64(time.Hour))
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), envRenewer+"="+file, envWay+"="+outDevice)
	cmd.Stderr = os.Stderr
	w.Node.Do(func() { require.NoError(t, cmd.Start()) })
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	nfttest.Eventually(t, "the first lease", func() bool { return r.renewals.Load() > 0 })
	return r, cmd.Process
}

// beRenewer is what such a process does.
func beRenewer(file string) int {
	r, err := shareRenewer(file)
	if err == nil {
		err = r.run(os.Getenv(envWay))
	}
	fmt.Fprintln(os.Stderr, "renew the lease:", err)
	return 1
}
