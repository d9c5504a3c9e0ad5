package blocked

import (
	"context"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"earshot/internal/obstacle"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A slowFirewall is open, and takes its time to say so.
type slowFirewall struct{ takes time.Duration }

func (slowFirewall) Watch(ctx context.Context, _ func()) { <-ctx.Done() }
func (slowFirewall) HasServer(obstacle.Port) bool        { return true }

func (f slowFirewall) Obstacles(ctx context.Context, _ obstacle.Query) ([]obstacle.Obstacle, time.Duration, error) {
	select {
	case <-ctx.Done():
	case <-time.After(f.takes):
	}
	return nil, 0, nil
}

func TestTheFirstLeaseWaitsForTheFirstReadingF1(t *testing.T) {
	for _, takes := range []time.Duration{30 * time.Millisecond, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			var state atomic.Pointer[cluster.State]
			var judged atomic.Bool
			state.Store(&cluster.State{})
			dns := spec.Address{Addr: netip.MustParseAddr("192.0.2.20"), Services: []spec.Service{{Name: "dns"}}}
			m := New(Config{
				State: state.Load, Firewall: slowFirewall{takes}, Judged: func() { judged.Store(true) },
				Addresses: func(st *cluster.State) []spec.Address { return []spec.Address{dns}[:len(st.Services)] },
			})
			go m.Run(t.Context()) //nolint:errcheck // it has none
			time.Sleep(5 * time.Second)
			if m.Pending() || judged.Load() {
				t.Fatal("there is a reading without services")
			}
			state.Store(&cluster.State{Index: 1, Services: map[string]cluster.Service{"dns": {Definition: cluster.Definition{Ports: []string{"udp/53"}}}}})
			began := time.Now()
			for m.Pending() {
				time.Sleep(time.Millisecond)
				synctest.Wait()
			}
			waited := time.Since(began)
			if waited != min(takes, firstReadingLimit) || judged.Load() != (waited == takes) {
				t.Errorf("a reading of %v: waited %v, judged: %t", takes, waited, judged.Load())
			}
		})
	}
}

// A request from before the replay would bring a lease after it.
func TestTheFirstLeaseWaitsForTheServicesInTheLogF1(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := &cluster.State{}
		m := New(Config{
			State: func() *cluster.State { return st }, Replays: func(st *cluster.State) bool { return st.Index < 2 },
			Judged: func() { t.Error("the verdict on an old state counts") },
		})
		if !m.Pending() {
			t.Error("the node does not wait for its log")
		}
		time.Sleep(firstReadingLimit)
		if m.Pending() {
			t.Error("a node without a leader waits for ever")
		}
		m.state = &cluster.State{Index: 1, Services: map[string]cluster.Service{"dns": {}}}
		m.endFirstReading()
		st = &cluster.State{Index: 2, Services: m.state.Services}
		if !m.Pending() {
			t.Error("the replay has used up the time of the reading")
		}
	})
}
