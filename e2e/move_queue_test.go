package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// heldQueue is the number of the queue for packets of moving buckets.
const heldQueue = 7440

// awaitWarning waits until a node's status has a warning with these words, or has none.
func awaitWarning(t *testing.T, n *lab.Node, words string, wanted bool) {
	t.Helper()
	lab.Eventually(t, moveLimit, fmt.Sprintf("the status has a warning with %q: %v", words, wanted), func() error {
		text := strings.Join(strings.Fields(command(t, n, "status")), " ")
		if strings.Contains(text, words) != wanted {
			return errors.New(text)
		}
		return nil
	})
}

// Another program reads the queue of the node to which buckets move, and accepts all packets. The
// status and `earshot check` report it with the next step. The node accepts no flow without asking
// the former owner, so TCP is delayed, but no flow breaks. When the other program ends, all is as
// before.
func TestAnotherProgramHasTheQueue(t *testing.T) {
	longTest(t)
	undisturbed(t, func(t *testing.T) *clientMix {
		c := startManualMove(t)
		require.NoError(c.t, c.next.Stop())
		reader, err := c.next.ReadQueue(heldQueue)
		require.NoError(c.t, err)
		defer reader.Close()
		require.NoError(c.t, c.next.Start())
		whole(t, c.lab, formLimit)
		words := c.next.Name + ": it cannot queue packets, so new connections are delayed while clients move: read the packet queue: bind queue 7440: the queue is taken by"
		awaitWarning(t, c.third, words, true)
		assertCheckReportsLostQueue(t, c.third, c.next.Name)
		assertCheckReportsLostQueue(t, c.next, c.next.Name)
		c.handOver()
		sharesBecome(t, c.third, c.next.Name, func(own int) bool { return own >= 341 })
		c.wait()
		require.NoError(c.t, reader.Close())
		if n := reader.Accepted(); n > 0 {
			t.Errorf("the other program was given %d packets, and let them in", n)
		}
		awaitWarning(t, c.third, words, false)
		// Datagrams without a flow are answered again, so packets are queued and asked about.
		p := load.Plan{
			Kind: load.UDP, Target: netip.AddrPortFrom(serviceAddr, onceAPort), Sources: c.lab.Clients[0].SourceList(1000),
			Rate: 200, Count: 1000, Linger: 1,
		}
		records, err := generate(t, c.lab, p).Wait()
		require.NoError(c.t, err)
		noFailure(t, "datagrams after it has gone", records)
		return c.clientMix
	}, func(t *testing.T, r clientResults) {
		r.keptTheirNodes(t)
		noFailure(t, newTCP, r.records[newTCP])
		if r.tcp.Unanswered > 0 {
			t.Errorf("%d SYNs were not answered", r.tcp.Unanswered)
		}
	})
}

// assertCheckReportsLostQueue demands that `earshot check` on one node reports the lost queue of another, with the
// next step.
func assertCheckReportsLostQueue(t *testing.T, n *lab.Node, about string) {
	t.Helper()
	found, _ := runCheck(t, n)
	for _, f := range found.Findings {
		if f.Severity == "warn" && f.Node == about && strings.Contains(f.What, "the queue is taken") && strings.Contains(f.What, "end that program") {
			return
		}
	}
	t.Errorf("check on %s says nothing of the queue of %s: %+v", n.Name, about, found.Findings)
}
