package e2e

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/lease"
	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// clientResults are the results of a clientMix.
type clientResults struct {
	lab      *lab.Lab
	wire     *load.Capture
	at       netip.Addr
	records  map[string]load.Records
	tcp, udp load.Answers
}

// brief reports whether clients of this kind open new flows all the time, so that ports are used
// again.
func brief(what string) bool { return what == newTCP || what == newUDP }

const (
	newTCP = "new connections"
	newUDP = "single datagrams"
)

// stop stops all clients and logs their results. No question may have been answered twice (I1).
func (c *clientMix) stop() clientResults {
	c.t.Helper()
	r := clientResults{lab: c.lab, wire: c.capture, at: c.at, records: map[string]load.Records{}}
	for _, what := range slices.Sorted(maps.Keys(c.open)) {
		r.records[what] = finish(c.t, what, c.open[what])
	}
	r.records[newTCP], r.records[newUDP] = finish(c.t, newTCP, c.news), finish(c.t, newUDP, c.once)
	r.tcp, r.udp = c.verdict(load.TCP), c.verdict(load.Datagram)
	late := 0
	for _, records := range r.records {
		late += len(records.Slower(lateAfter))
	}
	c.t.Logf("%d answers later than %v; on the wire %d connections, %d with more than one SYN; %d datagrams, %d not answered",
		late, lateAfter, r.tcp.Asked, len(r.tcp.Repeated), r.udp.Asked, r.udp.Unanswered)
	// The times on the wire leave out how long clients waited for their own processor.
	c.t.Logf("on the wire: SYNs %s; datagrams %s", r.tcp.Waited(lateAfter), r.udp.Waited(lateAfter))
	return r
}

func (c *clientMix) verdict(proto load.Proto) load.Answers {
	c.t.Helper()
	v, err := c.capture.Answers(proto)
	require.NoError(c.t, err)
	listErrors(c.t, string(proto)+" answered twice", v.Twice)
	assert.NotZero(c.t, v.Asked, "%s: nothing was asked", proto)
	return v
}

// listErrors reports the first few errors of a list.
func listErrors(t *testing.T, what string, list []string) {
	t.Helper()
	if len(list) > 0 {
		t.Errorf("%s: %d, as\n  %s", what, len(list), strings.Join(list[:min(len(list), 5)], "\n  "))
	}
}

// unharmed demands that no request failed, no flow changed its node, and no SYN was repeated.
func (r clientResults) unharmed(t *testing.T) {
	t.Helper()
	for what, records := range r.records {
		noFailure(t, what, records)
	}
	r.keptTheirNodes(t)
	listErrors(t, "SYNs sent again", r.tcp.Repeated)
	if r.tcp.Unanswered+r.udp.Unanswered > 0 {
		t.Errorf("%d SYNs and %d datagrams were not answered", r.tcp.Unanswered, r.udp.Unanswered)
	}
}

// keptTheirNodes demands that no flow changed its node, and that no open flow of a living node
// failed.
func (r clientResults) keptTheirNodes(t *testing.T, dead ...string) {
	t.Helper()
	ofDead := func(why string) bool {
		return slices.ContainsFunc(dead, func(name string) bool { return strings.Contains(why, name) })
	}
	listErrors(t, "TCP answered by several nodes", slices.DeleteFunc(slices.Clone(r.tcp.Mixed), ofDead))
	listErrors(t, "UDP answered by several nodes", slices.DeleteFunc(slices.Clone(r.udp.Mixed), ofDead))
	for what, records := range r.records {
		if brief(what) {
			continue
		}
		listErrors(t, what+" moved", slices.DeleteFunc(records.Moved(), ofDead))
		listErrors(t, what+" broken", r.broken(records, dead))
	}
	listErrors(t, newTCP+" broken", r.cut(dead))
}

// broken returns the failures of open flows whose node lives.
func (r clientResults) broken(records load.Records, dead []string) []string {
	node := map[netip.AddrPort]string{}
	for _, r := range records {
		if r.Node != "" && node[r.Client] == "" {
			node[r.Client] = r.Node
		}
	}
	var list []string
	for _, r := range records.Failed() {
		if !slices.Contains(dead, node[r.Client]) {
			list = append(list, fmt.Sprintf("%s with %s: %s", r.Client, node[r.Client], r.Detail))
		}
	}
	return list
}

// cut returns the new connections that were refused or reset, or that failed after a living node
// had accepted them. A timeout of a connection that nobody accepted does not count.
func (r clientResults) cut(dead []string) []string {
	var list []string
	for _, record := range r.records[newTCP].Failed() {
		who, answered := r.wire.Answerer(load.TCP, record.Client, netip.AddrPortFrom(r.at, webPort))
		if answered && !slices.Contains(dead, who) || !answered && record.Failure != load.Timeout {
			list = append(list, fmt.Sprintf("%s accepted by %q: %s", record.Client, who, record.Detail))
		}
	}
	return list
}

// leasesLostBy counts the leases that nodes have lost.
func leasesLostBy(l *lab.Lab) int {
	n := 0
	for _, node := range l.Nodes {
		n += leasesLost(node)
	}
	return n
}

func leasesLost(n *lab.Node) int { return strings.Count(n.Log(), lease.LogLost) }

// undisturbed runs a story in which no node may lose its lease, and judges what the clients have noticed.
func undisturbed(t *testing.T, story func(t *testing.T) *clientMix, judge func(*testing.T, clientResults)) {
	takePlaces(t, heavyLab)
	lab.RepeatIfStalled(t, *labLease, func() (err error) {
		t.Run("try", func(t *testing.T) { // so its lab ends before the next try
			c := story(t)
			results := c.stop()
			err = c.keptLeases()
			if err == nil {
				judge(t, results)
			}
		})
		return err
	})
}

// keptLeases returns an error if a node has lost its lease, other than the story's victim.
func (c *clientMix) keptLeases() (err error) {
	for _, n := range c.lab.Nodes {
		if lost := leasesLost(n); lost > 0 && n != c.victim {
			err = errors.Join(err, fmt.Errorf("%s lost its lease %d times. Its log:\n%s", n.Name, lost, n.Log()))
		}
	}
	return err
}
