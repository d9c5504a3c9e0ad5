package e2e

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// loadLimit is the time limit for the load to become even: some rounds of 10 s.
const loadLimit = 3 * time.Minute

// A few proxies with many connections all belong to one node, and the service is balanced by load.
// Buckets move, a few at a time, until each node has its part of the new connections. No connection
// breaks.
func TestSkewedLoadEvensOut(t *testing.T) { skewedLoad(t, 500, 240) }

// The same with short connections only, so that next to none is open at any time. There are few of
// them, so that this is also true on a busy machine.
func TestSkewedLoadOfShortConnectionsEvensOut(t *testing.T) { skewedLoad(t, 25, 0) }

// skewedLoad starts so many connections a second, and keeps so many open.
func skewedLoad(t *testing.T, rate, stay int) {
	longTest(t)
	takePlaces(t, heavyLab)
	service := web("sourceip", "tcp/80")
	service.Balance = "load"
	l := newLab(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": service}})
	for _, n := range l.Nodes {
		n.Config.Mature = "1s"
	}
	require.NoError(t, l.StartAll())
	whole(t, l, formLimit)
	awaitFormed(t, l)
	v := ask(t, l.Nodes[0]).service("web")
	owners := ownersOf(t, l.Nodes[0], "web")
	var proxies []netip.Addr
	buckets := map[int]bool{}
	for _, source := range l.Clients[0].SourceList(1000) {
		b := int(v.spec().Bucket(netip.AddrPortFrom(source, 1), webPort))
		if owners[b] == "n1" && !buckets[b] && len(proxies) < 12 {
			proxies, buckets[b] = append(proxies, source), true
		}
	}
	if len(proxies) < 12 {
		t.Fatalf("%d proxies", len(proxies))
	}
	w := watch(t, l)
	var open *load.Run
	if stay > 0 {
		p := openConnections(l)
		p.Sources, p.Count = proxies, stay
		open = generate(t, l, p)
	}
	p := newConnections(l)
	p.Sources, p.Rate = proxies, rate
	news := generate(t, l, p)
	took := lab.Eventually(t, loadLimit, "the proxies are spread", func() error {
		now, err := ask(t, l.Nodes[0]).service("web").owners()
		if err != nil {
			return err
		}
		count := map[string]int{}
		for b := range buckets {
			count[now[b]]++
		}
		for _, n := range l.Nodes {
			// All nodes share one run queue here. So on a busy machine the moves may end at 6, 3
			// and 3.
			if count[n.Name] < 3 || count[n.Name] > 6 {
				return fmt.Errorf("proxies %v", count)
			}
		}
		return nil
	})
	t.Logf("spread after %v", took)
	moved := 0
	for b, owner := range ownersOf(t, l.Nodes[0], "web") {
		if owner != owners[b] {
			moved++
		}
	}
	if rounds := int(took/(10*time.Second)) + 1; moved > rounds*1024/64 {
		t.Errorf("%d buckets moved in %v", moved, took)
	}
	before := news.Count()
	const after = 250
	require.NoError(t, news.Await(before+after, time.Minute))
	share := map[string]int{}
	for _, r := range news.Records()[before:] {
		share[r.Node]++
	}
	for _, n := range l.Nodes {
		if share[n.Name] < after/6 {
			t.Errorf("new connections after that: %v", share)
			break
		}
	}
	noFailure(t, "new connections", finish(t, "new connections", news))
	if open != nil {
		noFailure(t, "open connections", finish(t, "open connections", open))
	}
	answeredOnce(t, w, load.TCP)
}
