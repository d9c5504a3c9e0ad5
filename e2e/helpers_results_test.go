package e2e

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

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
	p := clientResults{lab: c.lab, wire: c.capture, at: c.at, records: map[string]load.Records{}}
	for _, what := range slices.Sorted(maps.Keys(c.open)) {
		p.records[what] = finish(c.t, what, c.open[what])
	}
	p.records[newTCP], p.records[newUDP] = finish(c.t, newTCP, c.news), finish(c.t, newUDP, c.once)
	p.tcp, p.udp = c.verdict(load.TCP), c.verdict(load.Datagram)
	late := 0
	for _, records := range p.records {
		late += len(records.Slower(lateAfter))
	}
	c.t.Logf("%d answers later than %v; on the wire %d connections, %d with more than one SYN; %d datagrams, %d not answered",
		late, lateAfter, p.tcp.Asked, len(p.tcp.Repeated), p.udp.Asked, p.udp.Unanswered)
	// The times on the wire leave out how long clients waited for their own processor.
	c.t.Logf("on the wire: SYNs %s; datagrams %s", p.tcp.Waited(lateAfter), p.udp.Waited(lateAfter))
	return p
}

func (c *clientMix) verdict(proto load.Proto) load.Answers {
	c.t.Helper()
	v, err := c.capture.Answers(proto)
	require.NoError(c.t, err)
	listErrors(c.t, string(proto)+" answered twice", v.Twice)
	if v.Asked == 0 {
		c.t.Errorf("%s: nothing was asked", proto)
	}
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
func (p clientResults) unharmed(t *testing.T) {
	t.Helper()
	for what, records := range p.records {
		noFailure(t, what, records)
	}
	p.keptTheirNodes(t)
	listErrors(t, "SYNs sent again", p.tcp.Repeated)
	if p.tcp.Unanswered+p.udp.Unanswered > 0 {
		t.Errorf("%d SYNs and %d datagrams were not answered", p.tcp.Unanswered, p.udp.Unanswered)
	}
}

// keptTheirNodes demands that no flow changed its node, and that no open flow of a living node
// failed.
func (p clientResults) keptTheirNodes(t *testing.T, dead ...string) {
	t.Helper()
	ofDead := func(why string) bool {
		return slices.ContainsFunc(dead, func(name string) bool { return strings.Contains(why, name) })
	}
	listErrors(t, "TCP answered by several nodes", slices.DeleteFunc(slices.Clone(p.tcp.Mixed), ofDead))
	listErrors(t, "UDP answered by several nodes", slices.DeleteFunc(slices.Clone(p.udp.Mixed), ofDead))
	for what, records := range p.records {
		if brief(what) {
			continue
		}
		listErrors(t, what+" moved", slices.DeleteFunc(records.Moved(), ofDead))
		listErrors(t, what+" broken", p.broken(records, dead))
	}
	listErrors(t, newTCP+" broken", p.cut(dead))
}

// broken returns the failures of open flows whose node lives.
func (p clientResults) broken(records load.Records, dead []string) []string {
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
func (p clientResults) cut(dead []string) []string {
	var list []string
	for _, r := range p.records[newTCP].Failed() {
		who, answered := p.wire.Answerer(load.TCP, r.Client, netip.AddrPortFrom(p.at, webPort))
		if answered && !slices.Contains(dead, who) || !answered && r.Failure != load.Timeout {
			list = append(list, fmt.Sprintf("%s accepted by %q: %s", r.Client, who, r.Detail))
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
