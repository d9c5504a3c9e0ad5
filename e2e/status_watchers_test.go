package e2e

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"earshot/e2e/lab"
)

// Whoever watches a node costs it no lease: clients that send nothing, 1000 scrapes a second, and the
// page in 100 tabs, all at once.
func TestWatchingCostsNoLease(t *testing.T) {
	t.Parallel()
	takePlaces(t, heavyLab)
	const (
		span, scrapers, perScraper, tabs, slow = 6 * time.Second, 20, 50, 100, 40
	)
	l := watchedCluster(t, 3)
	startAgents(t, l)
	address := l.Nodes[0].Port.Addr.String() + ":7441"
	from := l.Clients[0].Namespace
	ctx, cancel := context.WithTimeout(t.Context(), span)
	defer cancel()
	var scraped, shown, late atomic.Int64
	// every asks for a page again and again until the time is over.
	every := func(pause time.Duration, page string, count *atomic.Int64) func() error {
		return func() error {
			ticker := time.NewTicker(pause)
			defer ticker.Stop()
			for {
				status, _, err := get(ctx, from, "http://"+address+page)
				switch {
				case ctx.Err() != nil:
					return nil
				case err != nil:
					late.Add(1) // slow clients had all connections for too long
				case status != 200:
					return fmt.Errorf("%s: status %d", page, status)
				default:
					count.Add(1)
				}
				select {
				case <-ctx.Done():
					return nil
				case <-ticker.C:
				}
			}
		}
	}
	var watchers errgroup.Group
	for range slow {
		watchers.Go(func() error {
			conn, err := from.Dial(ctx, "tcp", address)
			if err != nil {
				return nil
			}
			defer conn.Close()
			_, err = fmt.Fprint(conn, "GET / HT")
			<-ctx.Done()
			return err
		})
	}
	stalls := lab.DetectStalls()
	defer stalls.Close()
	for range scrapers {
		watchers.Go(every(time.Second/perScraper, "/metrics", &scraped))
	}
	for range tabs {
		watchers.Go(every(1500*time.Millisecond, "/", &shown))
	}
	if err := watchers.Wait(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
	t.Logf("%d scrapes and %d pages in %v, %d late", scraped.Load(), shown.Load(), span, late.Load())
	if scraped.Load() == 0 || shown.Load() == 0 {
		t.Error("nobody saw anything")
	}
	losses := map[string]string{}
	for _, n := range l.Nodes {
		lab.Eventually(t, moveLimit, "metrics of "+n.Name, func() error {
			_, text, err := get(t.Context(), from, "http://"+n.Port.Addr.String()+":7441/metrics")
			if lost := regexp.MustCompile(`(?m)^earshot_lease_losses_total (\d+)$`).FindStringSubmatch(text); lost != nil {
				losses[n.Name] = lost[1]
				return nil
			}
			return fmt.Errorf("no count of losses: %w", err)
		})
	}
	t.Logf("leases that ended: %v", losses)
	stall := stalls.Close()
	othersKeptTheirs := losses["n2"] == "0" && losses["n3"] == "0"
	if losses["n1"] != "0" && (othersKeptTheirs || !stall.Threatens(*labLease)) {
		t.Errorf("the node that was watched lost its lease; the machine's longest stall was %v", stall.Length())
	}
}
