//go:build kernels

package e2e

// The tests with the build tag "kernels" run in the guests of `make kernels`, which lists them in
// internal/kernels/plan.go. They need modules that not every machine has, and one of them unloads
// modules. Their load is small, because emulation is slow.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// guestLease is the product's default. A guest's clock counts instructions, so a busy host costs no
// lease.
func guestLease() time.Duration {
	if runtime.GOARCH == "arm" {
		return time.Second // as docs/config.md says for slow machines: three agents share one 32-bit CPU
	}
	return 300 * time.Millisecond
}

// inGuest ends a test that was started on a real machine.
func inGuest(t *testing.T) {
	t.Helper()
	require.True(t, testenv.InGuest(), "this test changes the kernel that it runs on: start it with make kernels")
}

// guestLab builds a lab with servers on all nodes. No agent runs.
func guestLab(t *testing.T, nodes int, services map[string]lab.Service) *lab.Lab {
	t.Helper()
	inGuest(t)
	return newLab(t, lab.Options{Nodes: nodes, Services: services, Lease: guestLease(), Mature: "0s"})
}

// guestService has the TCP and the UDP server at one address.
func guestService(address netip.Addr) lab.Service {
	s := web("sourceip-sourceport", "tcp/80", "udp/7000")
	s.Address, s.Buckets = address.String()+"/24", 24
	if address.Is6() {
		s.Address = address.String() + "/64"
	}
	return s
}

// startAndShare starts all agents, and waits until they share the buckets.
func startAndShare(t *testing.T, l *lab.Lab) {
	t.Helper()
	require.NoError(t, l.StartAll())
	awaitEqualShares(t, l.Nodes...)
}

// awaitEqualShares waits until these nodes are ready, have leases, and own equal shares of all buckets. It
// asks seldom and by the control socket, because starting `earshot status` costs a guest much more.
func awaitEqualShares(t *testing.T, nodes ...*lab.Node) {
	t.Helper()
	for _, n := range nodes {
		require.NoError(t, n.AwaitReady(formLimit))
	}
	ctx, cancel := context.WithTimeout(t.Context(), formLimit)
	defer cancel()
	for _, asked := range nodes {
		for err := equalShares(ctx, asked, nodes); err != nil; err = equalShares(ctx, asked, nodes) {
			require.NoError(t, lab.Wait(ctx, 100*time.Millisecond), "after %v, %s says: %v", formLimit, asked.Name, err)
		}
	}
}

func equalShares(ctx context.Context, asked *lab.Node, nodes []*lab.Node) error {
	answer, err := asked.API.Status(context.WithoutCancel(ctx))
	if err != nil {
		return err
	}
	text, err := json.Marshal(answer)
	var s status
	if err := errors.Join(err, json.Unmarshal(text, &s)); err != nil {
		return err
	}
	if !s.Cluster.Quorum || len(s.Services) != len(asked.Config.Services) {
		return fmt.Errorf("no quorum, or not all services: %+v", s)
	}
	if len(s.Nodes) == 3 && slices.ContainsFunc(s.Nodes, func(n nodeStatus) bool { return !n.Voter }) {
		return fmt.Errorf("not all of three nodes vote: %+v", s.Nodes)
	}
	for _, v := range s.Services {
		if _, err := v.owners(); err != nil {
			return err
		}
		for _, n := range nodes {
			if v.owned(n.Name) != v.Buckets/len(nodes) || s.node(n.Name).LeaseMS <= 0 {
				return fmt.Errorf("%s owns %d buckets of %s: %+v", n.Name, v.owned(n.Name), v.Name, s.node(n.Name))
			}
		}
	}
	return nil
}

// lightLoad is 50 new flows a second, by HTTP or UDP.
func lightLoad(l *lab.Lab, kind load.Kind, address netip.Addr) load.Plan {
	p := load.Plan{Kind: kind, Target: netip.AddrPortFrom(address, webPort), Sources: l.Clients[0].SourceList(250), Rate: 50}
	if kind == load.UDP || kind == load.Flow {
		p.Target = netip.AddrPortFrom(address, echoPort)
	}
	switch {
	case address.Is6():
		p.Sources = []netip.Addr{l.Clients[0].Port.IPv6}
	case !l.Service.Prefix.Contains(address):
		p.Sources = []netip.Addr{inVLAN(l.Clients[0].Port.Addr, address.As4()[2])}
	}
	return p
}

// assertServedBy demands that each of 60 new flows, of TCP and of UDP, is answered once, and that exactly
// these nodes answer. By chance one of three would get none in 1 of 10^10 runs.
func assertServedBy(t *testing.T, l *lab.Lab, address netip.Addr, nodes ...*lab.Node) {
	t.Helper()
	for _, kind := range []load.Kind{load.HTTP, load.UDP} {
		p := lightLoad(l, kind, address)
		p.Count, p.Rate = 60, 500
		s := allAnswered(t, l, p).Summary()
		right := s.Doubles == 0 && len(s.Nodes) == len(nodes)
		var names []string
		for _, n := range nodes {
			right, names = right && s.Nodes[n.Name] > 0, append(names, n.Name)
		}
		if !right {
			t.Errorf("%s to %s: want single answers from %s, got %v", kind, address, names, s)
		}
	}
}

// awaitFlows waits until a generator has finished 25 more requests.
func awaitFlows(t *testing.T, run *load.Run) {
	t.Helper()
	require.NoError(t, run.AwaitMore(25, moveLimit))
}

// inVLAN is the address in 192.168.<id>.0/24 with the same last byte.
func inVLAN(a netip.Addr, id byte) netip.Addr {
	b := a.As4()
	b[2] = id
	return netip.AddrFrom4(b)
}

// complains reports whether a warning or a failure of the check has all these words.
func (c checkReport) complains(words ...string) bool {
	return slices.ContainsFunc(c.Findings, func(f finding) bool {
		text := f.What + " " + f.Mend + " " + f.Note
		return (f.Severity == "warn" || f.Severity == "fail") &&
			!slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) })
	})
}
