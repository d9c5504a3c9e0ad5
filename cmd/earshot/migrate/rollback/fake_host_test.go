package rollback

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"earshot/cmd/earshot/migrate/cutover"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

var errHost = errors.New("the host fails")

// A holder is who answers ARP for an address.
type holder int

const (
	nobody holder = iota
	clusterNodes
	otherKeepalived
)

// fakeHost is the machine and its cluster. It records each step with its time, in whole seconds.
type fakeHost struct {
	mu    sync.Mutex
	began time.Time
	steps []string
	// failsUntil is, by the first words of a step, how long it fails.
	failsUntil map[string]time.Duration
	committed  bool
	// holderAt tells who has the addresses after some time.
	holderAt func(time.Duration) holder
	// takesAfter is when the local keepalived has the addresses.
	takesAfter    time.Duration
	announcements int
}

func (h *fakeHost) do(format string, args ...any) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	step, age := fmt.Sprintf(format, args...), time.Since(h.began)
	for prefix, until := range h.failsUntil {
		if strings.HasPrefix(step, prefix) && age < until {
			return errHost
		}
	}
	if age >= time.Second {
		step = fmt.Sprintf("%v: %s", age.Truncate(time.Second), step)
	}
	h.steps = append(h.steps, step)
	return nil
}

func (h *fakeHost) Withdraw(context.Context) bool { return h.do("withdraw") == nil && h.committed }

func (h *fakeHost) Unpin(_ context.Context, served, preempted []netip.Addr) error {
	return h.do("unpin served=%v preempted=%v", served, preempted)
}

func (h *fakeHost) RestoreShares(_ context.Context, before cutover.Shares) error {
	return h.do("restore %d pin", len(before.Pins))
}

func (h *fakeHost) agentCtl(_ context.Context, args ...string) error {
	return h.do("%s agent", strings.Join(args, " "))
}

func (h *fakeHost) disableAgent(context.Context) error     { return h.do("disable agent") }
func (h *fakeHost) startKeepalived(context.Context) error  { return h.do("start keepalived") }
func (h *fakeHost) stopKeepalived(context.Context) error   { return h.do("stop keepalived") }
func (h *fakeHost) enableKeepalived(context.Context) error { return h.do("enable keepalived") }
func (h *fakeHost) maskKeepalived(context.Context) error   { return h.do("mask keepalived") }
func (h *fakeHost) unmaskKeepalived(context.Context) error { return h.do("unmask keepalived") }
func (h *fakeHost) Flush() ([]string, error)               { return nil, h.do("flush") }

func (h *fakeHost) dropResets(addresses []netip.Addr) error {
	return h.do("drop resets of %v", addresses)
}

func (h *fakeHost) holder() holder {
	if h.holderAt == nil {
		return nobody
	}
	return h.holderAt(time.Since(h.began))
}

func (h *fakeHost) WhoHas(string, netip.Addr) (net.HardwareAddr, error) {
	return map[holder]net.HardwareAddr{clusterNodes: service(ipA).HardwareAddr(), otherKeepalived: {2, 0, 0, 0, 0, 9}}[h.holder()], nil
}

func (h *fakeHost) Probe([]cluster.Definition) []spec.Finding {
	if h.holder() == otherKeepalived {
		return []spec.Finding{{Err: spec.ErrAddressInUse}}
	}
	return []spec.Finding{{Err: spec.ErrNoInterface}}
}

func (h *fakeHost) newStandIn(d cluster.Definition, life time.Duration) (standInAddress, error) {
	return fakeStandIn{h, d.Address.Addr()}, h.do("stand in for %s, at most %v", d.Address.Addr(), life)
}

// fakeStandIn stands in for one address. Its fakeHost records the steps.
type fakeStandIn struct {
	*fakeHost
	address netip.Addr
}

func (s fakeStandIn) Announce() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.announcements++
	return nil
}

func (s fakeStandIn) Relieved() bool { return time.Since(s.began) >= s.takesAfter }

func (s fakeStandIn) Close() error { return s.do("end the stand-in for %s", s.address) }
