package main

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/kernelwatch"
)

func TestAGapCountsFromTheEndOfItsOutage(t *testing.T) {
	c := &campaign{o: options{lease: 300 * time.Millisecond, leases: 3}}
	c.beginOutage(10 * time.Second)
	c.beginOutage(11 * time.Second) // a further fault
	c.endOutage(12*time.Second, 2*time.Second)
	c.endOutage(20*time.Second, 5*time.Second) // a repair after the claim excuses nothing
	c.beginOutage(30 * time.Second)
	want := []kernelwatch.Interval{{From: 10 * time.Second, To: 12 * time.Second}, {From: 30 * time.Second, To: kernelwatch.Never}}
	if got := c.excused(); !slices.Equal(got, want) {
		t.Errorf("excused are %v, want %v", got, want)
	}
	for from, want := range map[kernelwatch.Moment]time.Duration{
		9 * time.Second:          c.o.bound(),
		12 * time.Second:         2 * time.Second,
		12500 * time.Millisecond: 1500 * time.Millisecond,
		13500 * time.Millisecond: c.o.bound(),
		20 * time.Second:         c.o.bound(),
	} {
		if got := c.gapBound(from); got != want {
			t.Errorf("a gap from %v on may last %v, want %v", from, got, want)
		}
	}
}

func TestTheBoundsOfALostQuorumAtTheDefaultLease(t *testing.T) {
	two, three := options{nodes: 2, lease: 300 * time.Millisecond}, options{nodes: 3, lease: 300 * time.Millisecond}
	got := []time.Duration{three.claimBound(), three.repairBound(faultKind{}), three.repairBound(faultKind{restartsAll: true}), two.bootBound(), three.bootBound()}
	want := []time.Duration{2350 * time.Millisecond, 2350 * time.Millisecond, 3350 * time.Millisecond, 2 * time.Second, 3350 * time.Millisecond}
	if !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

// The check of gaps finds a cluster that stays silent after the repair, and a last node that does not claim.
func TestChecksFindALongOutage(t *testing.T) {
	if testing.Short() {
		t.Skip("a long test: run it with make stories")
	}
	c := startCampaign(t, testOptions(t, 1)) // without -last-node, no node claims
	long := 4 * c.o.claimBound()             // stalls of the machine raise the bound
	resumed := make(chan error, 1)
	for name, inject := range map[string]func(*injection) error{
		"late after the repair": func(a *injection) error {
			time.AfterFunc(long, func() { resumed <- errors.Join(a.Nodes[0].Resume(), a.Nodes[1].Resume()) })
			return errors.Join(a.Nodes[0].Pause(), a.Nodes[1].Pause())
		},
		"no claim": func(a *injection) error {
			err := errors.Join(a.Nodes[0].Pause(), a.Nodes[1].Pause(), a.leaveAlone(long, long, a.o.claimBound()))
			resumed <- errors.Join(a.Nodes[0].Resume(), a.Nodes[1].Resume())
			return err
		},
	} {
		err := c.inject(faultKind{name: name, losesQuorum: true, byHand: true, inject: inject})
		assert.ErrorIs(t, err, errViolation, name)
		assert.ErrorContains(t, err, "no node accepts new flows", name)
		require.NoError(t, <-resumed)
	}
}

// startCampaign starts one that ends with the test.
func startCampaign(t *testing.T, o options) *campaign {
	t.Helper()
	c, err := newCampaign(context.Background(), o, io.Discard)
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, c.close())
	})
	return c
}

func TestADeadManagementNetworkStopsOnlyTheFencedService(t *testing.T) {
	const s = time.Second
	c := &campaign{o: options{lease: s, leases: 3}, fencings: []outage{{kernelwatch.Interval{From: 10 * s, To: 20 * s}, 5 * s}}}
	assert.Equal(t, 14*s, c.gapBoundOf(writer, 11*s), "during the fault")
	assert.Equal(t, 3*s, c.gapBoundOf(writer, 9*s), "before it")
	assert.Equal(t, 3*s, c.gapBoundOf(writer, 30*s), "after it")
	assert.Equal(t, 3*s, c.gapBoundOf(web, 11*s), "a service that survives")
}
