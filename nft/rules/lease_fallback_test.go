package rules

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// setLoopback sets lo of the node up or down.
func setLoopback(t *testing.T, w *nfttest.Testbed, set func(netlink.Link) error) {
	t.Helper()
	w.Node.Do(func() {
		lo, err := netlink.LinkByName("lo")
		require.NoError(t, err)
		require.NoError(t, set(lo))
	})
}

// dropFirst drops all packets that leave, before Earshot's rules see them. The later one of two chains
// with the same priority is the first that a packet meets.
func dropFirst(t *testing.T, w *nfttest.Testbed) (remove func()) {
	t.Helper()
	other := &nftables.Table{Name: "other", Family: inet}
	change := func(f func(*nftables.Conn)) {
		t.Helper()
		w.Node.Do(func() {
			c, err := nftables.New()
			require.NoError(t, err)
			f(c)
			require.NoError(t, c.Flush())
		})
	}
	change(func(c *nftables.Conn) {
		c.AddTable(other)
		ch := chain{name: "output", hook: &hook{num: *nftables.ChainHookOutput, priority: first}}
		addChain(c, other, ch)
		addRule(c, other, ch, when(toLoopback(), drop()))
	})
	return func() { change(func(c *nftables.Conn) { c.DelTable(other) }) }
}

// Where packets cannot renew the lease, transactions do, and the reason is told. Packets do it again
// as soon as they can.
func TestLeaseWhilePacketsCannotRenewIt(t *testing.T) {
	for name, tc := range map[string]struct {
		prevent func(t *testing.T, w *nfttest.Testbed) (allow func())
		problem string
	}{
		"lo is down": {func(t *testing.T, w *nfttest.Testbed) func() {
			setLoopback(t, w, netlink.LinkSetDown)
			return func() { setLoopback(t, w, netlink.LinkSetUp) }
		}, "network is "},
		"another firewall is first": {dropFirst, "rules of another program"},
	} {
		t.Run(name, func(t *testing.T) {
			w := nfttest.NewTestbed(t)
			tables := open(w)
			needPacketRenewal(t, tables)
			write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})
			renew := func() string {
				t.Helper()
				tables.verifiedAt = time.Time{} // as if a second had passed
				require.NoError(t, tables.Lease(time.Now().Add(usual)))
				assert.NotZero(t, left(t, tables), "no lease")
				if err := tables.LeaseIncident(); err != nil {
					return err.Error()
				}
				return ""
			}
			require.Empty(t, renew(), "at first")
			allow := tc.prevent(t, w)
			nfttest.Eventually(t, "the end of the lease before", func() bool { return left(t, tables) == 0 })
			if problem := renew(); !strings.Contains(problem, tc.problem) || tc.problem == "" {
				t.Errorf("problem %q, want %q", problem, tc.problem)
			}
			allow()
			assert.Empty(t, renew(), "packets could renew the lease again")
		})
	}
}

// With long ticks, the window would not be open for any certain time. Packets renew no lease then, and
// no rules wait for them.
func TestLeaseOnAKernelWithLongTicks(t *testing.T) {
	w := nfttest.NewTestbed(t)
	tables := open(w)
	tables.KernelLease.begin(w.Node.Conn(), 10*time.Millisecond, nil)
	write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})
	tables.usual = time.Minute // so it does not run out on a busy machine
	require.NoError(t, tables.Lease(time.Now().Add(tables.usual)))
	if left(t, tables) == 0 || tables.LeaseProblem() == nil || strings.Contains(w.List(), "renewal") {
		t.Errorf("%v left, problem %v, rules\n%s", left(t, tables), tables.LeaseProblem(), w.List())
	}
	assert.NoError(t, tables.LeaseIncident(), "the status would warn for ever")
	if f := tables.probeRenewal(); f.Severity != spec.Warn || f.Fix == "" || errors.Is(f.Err, errors.ErrUnsupported) {
		t.Errorf("finding %+v", f)
	}
}

// Before Linux 5.16, check says once and in plain words what the kernel lacks. The status does not warn.
func TestLeaseOnAnOldKernel(t *testing.T) {
	w := nfttest.NewTestbed(t)
	tables := open(w)
	lacking := renewalFeature()
	lacking.name, lacking.uses.chains[len(lacking.uses.chains)-1].hook.num = "a hook that no kernel has", 99
	tables.KernelLease.begin(w.Node.Conn(), tables.tick, tables.missing(lacking))
	write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})
	tables.usual = time.Minute // a longer lease would be no problem on any kernel
	require.NoError(t, tables.Lease(time.Now().Add(tables.usual)))
	if left(t, tables) == 0 || tables.LeaseProblem() == nil || tables.LeaseIncident() != nil || strings.Contains(tables.noPacketRenewal.Error(), "\n") {
		t.Errorf("%v left, incident %v, cause %q", left(t, tables), tables.LeaseIncident(), tables.noPacketRenewal)
	}
	if f := tables.probeRenewal(); f.Severity != spec.Warn || !strings.Contains(f.Fix, "Linux 5.16") || strings.Contains(f.Text(), "netlink") {
		t.Errorf("finding %+v", f)
	}
}
