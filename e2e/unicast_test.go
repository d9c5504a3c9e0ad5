package e2e

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// unicastServices are web for IPv4 and six for IPv6, each with TCP and UDP.
func unicastServices() map[string]lab.Service {
	four := web("sourceip-sourceport", "tcp/80", "udp/7000")
	four.MACMode, four.Buckets = "unicast", 96
	six := four
	six.Address = sixthAddr.String() + "/64"
	return map[string]lab.Service{"web": four, "six": six}
}

// bothFamilies returns a plan for each of unicastServices. sources are the IPv6 clients; by default there is one.
func bothFamilies(l *lab.Lab, p load.Plan, sources ...netip.Addr) map[string]load.Plan {
	if len(sources) == 0 {
		sources = []netip.Addr{l.Clients[0].Port.IPv6}
	}
	six := p
	six.Target, six.Sources = netip.AddrPortFrom(sixthAddr, p.Target.Port()), sources
	return map[string]load.Plan{"web": p, "six": six}
}

// entryOf waits until a node names the entry of web.
func entryOf(t *testing.T, l *lab.Lab, asked *lab.Node) (entry *lab.Node) {
	t.Helper()
	lab.Eventually(t, moveLimit, "an entry node", func() error {
		s, err := asked.API.Status(t.Context())
		for _, v := range s.Services {
			if v.Name == "web" {
				entry = l.Node(v.Entry)
			}
		}
		if err == nil && entry == nil {
			err = errors.New("the status names none")
		}
		return err
	})
	return entry
}

// On a switch that carries no cluster MAC, every node serves its clients: TCP and fragmented UDP, in both
// families. That goes on when the entry node is taken out.
func TestUnicastServesWhereNoClusterMACWorks(t *testing.T) {
	t.Parallel()
	const lease = 2 * time.Second
	l := newCluster(t, lab.Options{Nodes: 3, Strict: true, Lease: lease, Services: unicastServices()})
	awaitFirstMoves(t, l)
	servedBy := func(nodes []string) {
		t.Helper()
		for kind, port := range map[load.Kind]uint16{load.HTTP: webPort, load.UDP: echoPort} {
			p := oneRequestEach(l, kind, port)
			p.Count, p.Rate, p.Timeout = 60, 300, 2*time.Second
			if kind == load.UDP {
				p.Size = datagramLen
			}
			for name, p := range bothFamilies(l, p) {
				lab.RepeatIfStalled(t, lease, func() error {
					lab.Eventually(t, formLimit, "the nodes serve", func() error {
						return l.AllReport(t.Context(), func(s api.Status, _ ...string) error { return lab.Whole(s, nodes...) })
					})
					records, err := generate(t, l, p).Wait()
					if s := records.Summary(); err == nil && (len(s.Failures) > 0 || len(s.Nodes) != len(nodes) || s.Doubles > 0) {
						err = fmt.Errorf("%s clients of %s: %v", kind, name, s)
					}
					return err
				})
			}
		}
	}
	servedBy(l.Names())
	entry := entryOf(t, l, l.Nodes[0])
	command(t, entry, "out", entry.Name)
	shareBecomes(t, entry, entry.Name, func(own int) bool { return own == 0 })
	servedBy(l.Names(entry))
	if entryOf(t, l, entry) == entry {
		t.Errorf("%s is out, and still the entry", entry.Name)
	}
}

// repeatedSYNs is how often a host's kernel has sent a SYN again.
func repeatedSYNs(t *testing.T, host *lab.Namespace) (count int) {
	t.Helper()
	err := host.Do(func() error {
		text, err := os.ReadFile("/proc/thread-self/net/netstat")
		if err != nil {
			return err
		}
		lines := strings.Split(string(text), "\n") // names, then values
		count, err = strconv.Atoi(strings.Fields(lines[1])[slices.Index(strings.Fields(lines[0]), "TCPSynRetrans")])
		return err
	})
	require.NoError(t, err)
	return count
}

// loadRuns are the load generators of a test, by name.
type loadRuns map[string]*load.Run

func startLoadRuns(t *testing.T, l *lab.Lab, p load.Plan, sources6 ...netip.Addr) loadRuns {
	t.Helper()
	runs := loadRuns{}
	for name, p := range bothFamilies(l, p, sources6...) {
		runs[name] = generate(t, l, p)
	}
	return runs
}

// await waits for so many more requests of each generator.
func (runs loadRuns) await(t *testing.T, more int) {
	t.Helper()
	for _, run := range runs {
		require.NoError(t, run.AwaitMore(more, 5*time.Minute))
	}
}

// end demands that no request failed, and returns their number.
func (runs loadRuns) end(t *testing.T, what string) (requests int) {
	t.Helper()
	for name, run := range runs {
		records := finish(t, what+" of "+name, run)
		noFailure(t, what+" of "+name, records)
		for _, r := range records.Slower(time.Second) {
			t.Logf("%s: %s at %s was answered by %s after %v", name, r.Client, r.Start.Format(time.StampMilli), r.Node, r.Latency)
		}
		requests += len(records)
	}
	return requests
}

// Every node goes out and in, restarts its agent and reboots, and the services change their mode in both
// directions. None of 20,000 new connections fails or needs a second SYN. Open ones end only with their machine.
func TestPlannedWorkInUnicastFailsNoConnection(t *testing.T) {
	longTest(t)
	takePlaces(t, heavyLab)
	const connections, between = 20_000, 300
	l := newCluster(t, lab.Options{Nodes: 3, Strict: true, Lease: 2 * time.Second, Mature: "0s", Services: unicastServices()})
	awaitFirstMoves(t, l)
	w, plan := watch(t, l), newConnections(l)
	plan.Rate = 150
	// A single client would use a port again while the former owner remembers its last connection.
	sources6, err := l.Clients[0].OwnIPv6(l, len(plan.Sources))
	require.NoError(t, err)
	news := startLoadRuns(t, l, plan, sources6...)
	news.await(t, between)
	repeated := repeatedSYNs(t, l.Clients[0].Namespace)
	step := func(what string, do ...func() error) {
		t.Helper()
		for _, f := range do {
			require.NoError(t, f(), what)
			news.await(t, between)
		}
		whole(t, l, formLimit)
		if now := repeatedSYNs(t, l.Clients[0].Namespace); now != repeated {
			t.Errorf("%s: clients sent %d SYNs again", what, now-repeated)
			repeated = now
		}
	}
	run := func(n *lab.Node, args ...string) func() error {
		return func() error { _, err := n.Command(args...); return err }
	}
	stay := openConnections(l)
	stay.Count = 30
	open := startLoadRuns(t, l, stay)
	for _, n := range l.Nodes {
		makeEntry(t, n)
		step("out and in of "+n.Name, run(n, "out", n.Name), run(n, "in", n.Name))
		step("restart of "+n.Name, n.Stop, n.Start)
	}
	require.NoError(t, l.Service.SetStrict(false))
	for i, mode := range []string{"multicast", "unicast", "multicast", "unicast"} {
		step("change to "+mode, func() error { return changeMode(l, l.Nodes[i%len(l.Nodes)], mode) })
	}
	open.end(t, "open connections")
	require.NoError(t, l.Service.SetStrict(true))
	for _, n := range l.Nodes {
		makeEntry(t, n)
		step("reboot of "+n.Name,
			func() error { return errors.Join(n.ShutDown(), n.Port.Unplug(), n.Flush()) },
			func() error { return errors.Join(n.Port.Replug(), n.Start()) })
	}
	news.await(t, max(0, connections-news["web"].Count()-news["six"].Count())/2+1)
	t.Logf("%d new connections", news.end(t, "new connections"))
	answeredOnce(t, w, load.TCP)
}

// changeMode writes another mac_mode into all files, and applies it on one node.
func changeMode(l *lab.Lab, operator *lab.Node, mode string) error {
	for _, n := range l.Nodes {
		n.Config.Services = maps.Clone(n.Config.Services)
		for name, s := range n.Config.Services {
			s.MACMode = mode
			n.Config.Services[name] = s
		}
		if err := n.WriteConfig(); err != nil {
			return err
		}
	}
	_, err := operator.Command("apply", "--yes")
	return err
}

// The entry node loses its power. All clients wait, and then the other nodes answer them. The benchmark
// measures how long that takes. This failover has the default lease, so the test runs alone.
func TestClientsFollowWhenTheEntryDies(t *testing.T) {
	const lease = 300 * time.Millisecond
	l := newCluster(t, lab.Options{Nodes: 3, Lease: lease, Strict: true, Mature: "0s", Services: unicastServices()})
	entry := followersOf(t, l)[0]
	makeEntry(t, entry)
	command(t, entry, "move", "six", "0", entry.Name)
	awaitFirstMoves(t, l)
	p := newConnections(l)
	p.Kind, p.Target, p.Rate, p.Timeout = load.UDP, netip.AddrPortFrom(serviceAddr, echoPort), 200, 500*time.Millisecond
	news := startLoadRuns(t, l, p)
	news.await(t, 200)
	died := time.Now()
	require.NoError(t, errors.Join(entry.Port.Unplug(), entry.Kill()))
	for name, run := range news {
		var last time.Time
		// A client that hears no announcement keeps the dead MAC for half a minute.
		lab.Eventually(t, 10*testLease, "answers for "+name, func() error {
			lost := run.Records().Since(died).Failed()
			if len(lost) == 0 {
				return errors.New("no request has failed yet")
			}
			last = slices.MaxFunc(lost, func(a, b load.Record) int { return a.Start.Compare(b.Start) }).Start
			if len(run.Records().Since(last.Add(2*p.Timeout))) < 100 {
				return errors.New("requests still fail")
			}
			return nil
		})
		t.Logf("%s: the last request that failed began %.2f leases after the power loss", name, float64(last.Sub(died))/float64(lease))
		finish(t, name, run)
	}
}

// A router's ICMP errors reach the node that has the flow, whichever node is the entry.
func TestPathMTUDiscoveryInUnicast(t *testing.T) {
	longTest(t)
	l := newCluster(t, lab.Options{Nodes: 3, Strict: true, Services: unicastServices()})
	r, err := l.AddRouter(smallPath)
	require.NoError(t, err)
	for target, sources := range map[netip.Addr][]netip.Addr{serviceAddr: (&lab.Client{Sources: r.Sources}).SourceList(24), sixthAddr: r.Sources6[:24]} {
		run, err := load.Start(r.Far, load.Plan{
			Kind: load.HTTP, Target: netip.AddrPortFrom(target, webPort), Path: "/slow?for=0s&bytes=100000",
			Sources: sources, Count: len(sources), Rate: 100, Timeout: formLimit,
		})
		require.NoError(t, err)
		records, err := run.Wait()
		complaints, countErr := r.ICMPErrors(target.Is6())
		if err := errors.Join(err, countErr); err != nil || complaints < len(sources) {
			t.Errorf("%s: the router sent %d ICMP errors: %v", target, complaints, err)
		}
		noFailure(t, "downloads from "+target.String(), records)
	}
}
