package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// In these cases no successor knows the clients, or it does not get their buckets.
func TestAContainersSocketsNameTheClientsThatConntrackHasLostK11(t *testing.T) {
	full := inFull(t)
	unicast := func(s *lab.Service) { s.MACMode = "unicast" }
	oneActive := func(s *lab.Service) { s.Active, s.Hash, s.Buckets, s.Drain = "one", "", 0, 0 }
	number := 200
	for name, c := range map[string]struct {
		change  func(*lab.Service)
		command string // none for a shutdown
	}{
		"unicast":                   {unicast, "out --wait"},
		"active one":                {oneActive, "out --wait"},
		"unicast shuts down":        {unicast, ""},
		"the active one shuts down": {oneActive, ""},
		"move":                      {func(s *lab.Service) { s.Buckets = 64 }, "move web 0-63 OTHER"},
		"removal":                   {usualService, "service remove web --yes"},
	} {
		for _, vip := range []netip.Addr{serviceAddr, sixthAddr} {
			inCI := name == "unicast" && vip.Is4()
			if !full && !inCI {
				continue
			}
			t.Run(name+" "+vip.String(), func(t *testing.T) {
				s := newIdleClientSite(t, 3, vip, c.change)
				for _, n := range s.Nodes {
					number++
					s.publishTalkAsDocker(n, number)
				}
				router, err := s.AddRouter(1500)
				require.NoError(s.t, err)
				require.NoError(s.t, router.Masquerade())
				startAgents(t, s.Lab)
				awaitFirstMoves(t, s.Lab)
				idle := s.readers(router.Far, 60)
				n := s.Nodes[slices.IndexFunc(s.Nodes, func(n *lab.Node) bool {
					count, _ := idle.Of(n.Name)
					return count > 0
				})]
				require.NoError(s.t, site.FlushConntrack(n))
				began := time.Now()
				if c.command == "" {
					require.NoError(s.t, n.ShutDown())
				} else {
					command(t, n, strings.Fields(strings.ReplaceAll(c.command, "OTHER", s.Names(n)[0]))...)
				}
				s.awaitTold(idle, n, began)
			})
		}
	}
}

// publishTalkAsDocker makes a container that has a process, and gets the node's own packets, too. All agents see
// that process, so the container's addresses end in a number of its own.
func (s idleClientSite) publishTalkAsDocker(n *lab.Node, number int) {
	container := newContainer(s.t, n)
	inhabit(s.t, container)
	scriptIn(s.t, container, fmt.Sprintf("ip address add 172.17.0.%d/24 dev eth0; ip address add fd17::%[1]d/64 dev eth0 nodad", number))
	_, err := load.Serve(container, load.Service{Name: n.Name, Talk: []string{":2222"}})
	require.NoError(s.t, err)
	for _, hook := range []string{"prerouting", "output"} {
		scriptIn(s.t, n.Namespace, fmt.Sprintf(`nft 'table inet engine {
			chain %s { type nat hook %[1]s priority -100
				fib daddr type local tcp dport 22 dnat ip to 172.17.0.%[2]d:2222
				fib daddr type local tcp dport 22 dnat ip6 to [fd17::%[2]d]:2222
			}
		}'`, hook, number))
	}
}
