package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

const (
	// formLimit is the time limit for a new cluster to answer in every bucket, on a busy machine.
	// The benchmark measures the real time.
	formLimit = 20 * time.Second
	// moveLimit is the time limit for the moves after a command.
	moveLimit = 20 * time.Second
	// testLease is longer than the default, so that nodes keep their leases on a busy machine. The
	// benchmark uses short leases.
	testLease = time.Second
)

// The service address of the tests, and a second one.
var (
	serviceAddr = netip.AddrFrom4([4]byte{192, 168, 56, 20})
	secondAddr  = netip.AddrFrom4([4]byte{192, 168, 56, 21})
)

const (
	webPort  = 80
	echoPort = 7000
)

func web(hash string, ports ...string) lab.Service {
	return lab.Service{
		Address: serviceAddr.String() + "/24", Interface: "eth1", Hash: hash, Ports: ports, Buckets: 1024,
		Drain: lab.Duration(time.Hour), // longer than any test: no flow is cut
	}
}

// webAndEcho are an HTTP and a UDP service at one address.
func webAndEcho(hash string) map[string]lab.Service {
	return map[string]lab.Service{"web": web(hash, "tcp/80"), "echo": web(hash, "udp/7000")}
}

// newLab builds a lab with servers on all nodes. No agent runs.
func newLab(t *testing.T, o lab.Options) *lab.Lab {
	t.Helper()
	l := newEmptyLab(t, o)
	serveOn(t, l.Nodes...)
	return l
}

// newEmptyLab builds a lab without servers and agents.
func newEmptyLab(t *testing.T, o lab.Options) *lab.Lab {
	t.Helper()
	bin, err := binary()
	require.NoError(t, err)
	o.Bin = bin
	if o.Lease == 0 {
		o.Lease = *labLease
	}
	if o.Clients == 0 {
		o.Clients = 1
	}
	if o.Lease < testLease {
		takePlaces(t, heavyLab) // a short lease needs quiet neighbours
	} else {
		takePlaces(t, lightLab)
	}
	return lab.Start(t, o)
}

func serveOn(t *testing.T, nodes ...*lab.Node) {
	t.Helper()
	s := load.NewServers(load.Service{
		HTTP: []string{":80", ":8080"}, UDP: []string{":7000", ":7001"}, Talk: []string{":22"},
	})
	require.NoError(t, s.Start(nodes...))
}

// newCluster builds a lab whose agents answer in every bucket.
func newCluster(t *testing.T, o lab.Options) *lab.Lab {
	t.Helper()
	l := newLab(t, o)
	startAgents(t, l)
	return l
}

// startAgents starts all agents and waits until every bucket is answered.
func startAgents(t *testing.T, l *lab.Lab) {
	t.Helper()
	require.NoError(t, l.StartAll())
	t.Logf("from the start to every bucket answered: %v", whole(t, l, formLimit))
}

// whole waits until every agent is ready, and reports that all nodes are alive and that each bucket has
// one owner. The others may not notice that an agent was away.
func whole(t *testing.T, l *lab.Lab, limit time.Duration) time.Duration {
	t.Helper()
	return lab.Eventually(t, limit, "cluster is whole", func() error {
		for _, n := range l.Nodes {
			require.True(t, n.Running(), "the agent of %s has ended", n.Name)
			if err := n.AwaitReady(time.Millisecond); err != nil {
				return err
			}
		}
		return l.AllReport(t.Context(), lab.Whole)
	})
}

// awaitFirstMoves waits until a new cluster has shared its buckets: every node owns its part, and
// no former owner still has flows.
func awaitFirstMoves(t *testing.T, l *lab.Lab) {
	t.Helper()
	lab.Eventually(t, moveLimit, "the cluster's first moves are over", func() error {
		s, err := statusOf(l.Nodes[0])
		if err != nil {
			return err
		}
		for _, v := range s.Services {
			for _, n := range v.Nodes {
				if v.owned(n.Name) < v.Buckets/len(l.Nodes) {
					return fmt.Errorf("%s owns %d buckets of %s", n.Name, v.owned(n.Name), v.Name)
				}
				if n.Waiting+n.Inherit+n.Drain != "" {
					return fmt.Errorf("%s: %+v", v.Name, n)
				}
			}
		}
		return nil
	})
}

func ask(t *testing.T, n *lab.Node) status {
	t.Helper()
	s, err := printedStatus(n)
	require.NoError(t, err)
	return s
}

func ownersOf(t *testing.T, n *lab.Node, service string) []string {
	t.Helper()
	var owners []string
	lab.Eventually(t, moveLimit, "owner of each bucket", func() error { // buckets may be moving
		s, err := statusOf(n)
		if err == nil {
			owners, err = s.service(service).owners()
		}
		return err
	})
	return owners
}

func command(t *testing.T, n *lab.Node, args ...string) string {
	t.Helper()
	r, err := n.Run(args...)
	require.NoError(t, err)
	if r.Code != 0 {
		t.Fatalf("earshot %q on %s: exit status %d\n%s%s", args, n.Name, r.Code, r.Stdout, r.Stderr)
	}
	return r.Stdout
}

// watch starts a capture at the first client.
func watch(t *testing.T, l *lab.Lab) *load.Capture {
	t.Helper()
	w, err := load.StartCapture(l, l.Clients[0])
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, w.Close())
	})
	return w
}

func generate(t *testing.T, l *lab.Lab, p load.Plan) *load.Run {
	t.Helper()
	p.Elastic = true
	run, err := load.Start(l.Clients[0].Namespace, p)
	require.NoError(t, err)
	return run
}

// newConnections is the usual load: 500 new connections a second from 1,000 addresses.
func newConnections(l *lab.Lab) load.Plan {
	return load.Plan{
		Kind: load.HTTP, Target: netip.AddrPortFrom(serviceAddr, webPort),
		Sources: l.Clients[0].SourceList(1000), Rate: 500,
	}
}

// openConnections are 100 open connections with regular requests.
func openConnections(l *lab.Lab) load.Plan {
	p := newConnections(l)
	p.Kind, p.Count = load.KeepAlive, 100
	return p
}

// finish ends a generator and logs a summary of its requests.
func finish(t *testing.T, what string, run *load.Run) load.Records {
	t.Helper()
	records, err := run.Stop()
	require.NoError(t, err)
	t.Logf("%s: %v", what, records.Summary())
	return records
}

// noFailure demands that no request failed.
func noFailure(t *testing.T, what string, records load.Records) {
	t.Helper()
	failed := records.Failed()
	for _, r := range failed[:min(len(failed), 5)] {
		t.Errorf("%s: %s from %s at %s after %v: %s", what, r.Failure, r.Client, r.Start.Format(time.StampMilli), r.Latency, r.Detail)
	}
	if len(records) == 0 || len(failed) > 0 {
		t.Errorf("%s: %d of %d requests failed", what, len(failed), len(records))
	}
}

// answeredOnce demands that no question was answered twice on the wire (I1, I3).
func answeredOnce(t *testing.T, w *load.Capture, proto load.Proto) load.Answers {
	t.Helper()
	v, err := w.Answers(proto)
	require.NoError(t, err)
	for _, why := range append(v.Twice[:min(len(v.Twice), 5)], v.Mixed[:min(len(v.Mixed), 5)]...) {
		t.Error(why)
	}
	if v.Asked == 0 || len(v.Twice)+len(v.Mixed) > 0 {
		t.Errorf("%s: of %d questions %d answered twice, %d by several nodes", proto, v.Asked, len(v.Twice), len(v.Mixed))
	}
	return v
}

// runIn runs a program that must succeed, and returns its output. Spaces divide the arguments.
func runIn(t *testing.T, h lab.Host, format string, args ...any) string {
	t.Helper()
	words := strings.Fields(fmt.Sprintf(format, args...))
	r, err := h.Run(t.Context(), lab.Command{Path: words[0], Args: words[1:]})
	if err != nil || r.Code != 0 {
		t.Fatalf("%s: exit status %d, %v\n%s", strings.Join(words, " "), r.Code, err, r.Stderr)
	}
	return r.Stdout
}
