package e2e

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

const (
	smallPath    = 1280 // bytes: the least that IPv6 allows
	downloadSize = 3 << 20
	perNode      = 4 // clients for each node
)

// The path to clients behind a router takes smaller packets than the segment. The router learns the
// cluster MAC, its ICMP error reaches the node that has the flow, and downloads arrive in both
// families. This also works after the router has forgotten the MAC.
func TestARouterWithASmallPathBehindIt(t *testing.T) {
	t.Parallel()
	four, six := web("sourceip", "tcp/80"), web("sourceip", "tcp/80")
	six.Address = sixthAddr.String() + "/64"
	l := newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"four": four, "six": six}})
	r, err := l.AddRouter(smallPath)
	require.NoError(t, err)
	for _, c := range []struct {
		service string
		target  netip.Addr
		source  func(i int) netip.Addr
		sources int
	}{
		{service: "four", target: serviceAddr, source: r.Source, sources: 1000},
		{service: "six", target: sixthAddr, source: func(i int) netip.Addr { return r.Sources6[i] }, sources: len(r.Sources6)},
	} {
		t.Run(c.service, func(t *testing.T) {
			service, owners := ask(t, l.Nodes[0]).service(c.service), ownersOf(t, l.Nodes[0], c.service)
			var sources []netip.Addr
			each := map[string]int{}
			for i := range c.sources {
				source := c.source(i)
				node := service.ownerOf(owners, netip.AddrPortFrom(source, 0), webPort)
				if each[node]++; each[node] <= perNode {
					sources = append(sources, source)
				}
			}
			before, err := r.ICMPErrors(c.target.Is6())
			require.NoError(t, err)
			p := load.Plan{
				Kind: load.HTTP, Target: netip.AddrPortFrom(c.target, webPort), Path: fmt.Sprintf("/slow?for=0s&bytes=%d", downloadSize),
				Sources: sources, Count: len(sources), Rate: 100, Timeout: formLimit,
			}
			download := func() {
				t.Helper()
				run, err := load.Start(r.Far, p)
				require.NoError(t, err)
				records, err := run.Wait()
				require.NoError(t, err)
				t.Log(records.Summary())
				noFailure(t, "downloads", records)
				for _, r := range records {
					if want := service.ownerOf(owners, r.Client, webPort); r.Node != want {
						t.Errorf("%s: answered by %s, not by %s", r.Client, r.Node, want)
					}
				}
			}
			download()
			after, err := r.ICMPErrors(c.target.Is6())
			require.NoError(t, err)
			if len(each) < len(l.Nodes) || after-before < len(sources) {
				t.Errorf("the router complained %d times to %d nodes about %d downloads", after-before, len(each), len(sources))
			}
			require.NoError(t, r.ForgetNeighbours())
			download()
		})
	}
}
