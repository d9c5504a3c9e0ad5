package e2e

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// An idleClientSite has clients that only read.
type idleClientSite struct {
	*lab.Lab
	t   *testing.T
	vip netip.Addr
}

func newIdleClientSite(t *testing.T, nodes int, vip netip.Addr, change func(*lab.Service)) idleClientSite {
	s := web("sourceip-sourceport", "tcp/22")
	s.Address = vip.String()
	change(&s)
	return idleClientSite{newEmptyLab(t, lab.Options{Nodes: nodes, Services: map[string]lab.Service{"web": s}}), t, vip}
}

// publishTalk runs a node's server in a container.
func (s idleClientSite) publishTalk(n *lab.Node) {
	_, err := load.Serve(newContainer(s.t, n), load.Service{Name: n.Name, Talk: []string{":2222"}})
	require.NoError(s.t, err)
	shellBy(s.t, n.Namespace.Run, testenv.Tool(s.t, "nft")+` 'table inet engine {
		chain ports { type nat hook prerouting priority -100
			tcp dport 22 dnat ip to 172.17.0.2:2222
			tcp dport 22 dnat ip6 to [fd17::2]:2222
		}
		chain forward { type filter hook forward priority 0; ct state invalid drop; }
	}'`)
}

func (s idleClientSite) readers(from *lab.Namespace, count int) *load.Idle {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), formLimit)
	defer cancel()
	idle, err := load.OpenIdle(ctx, from, netip.AddrPortFrom(s.vip, talkPort), count)
	require.NoError(s.t, err)
	s.t.Cleanup(idle.Close)
	return idle
}

// awaitTold demands that all readers of a node are told.
func (s idleClientSite) awaitTold(idle *load.Idle, of *lab.Node, since time.Time) {
	s.t.Helper()
	lab.Eventually(s.t, moveLimit, "the clients of "+of.Name+" are told", func() error {
		count, resets := idle.Of(of.Name)
		if count == 0 || len(resets) < count {
			return fmt.Errorf("%d of %d are", len(resets), count)
		}
		s.t.Logf("%d clients were told within %v", count, slices.MaxFunc(resets, time.Time.Compare).Sub(since))
		return nil
	})
}

// awaitResets also demands that no others are.
func (s idleClientSite) awaitResets(idle *load.Idle, of *lab.Node, since time.Time) {
	s.t.Helper()
	s.awaitTold(idle, of, since)
	for _, other := range s.Names(of) {
		if _, resets := idle.Of(other); len(resets) > 0 {
			s.t.Errorf("%d connections of %s were reset", len(resets), other)
		}
	}
}

// The clients are behind a NAT that drops invalid packets.
func TestTheClientsOfAContainerAreToldK7(t *testing.T) {
	full := inFull(t)
	for name, change := range map[string]func(*lab.Service){
		"multicast":     usualService,
		"stealth":       func(s *lab.Service) { s.MACMode = "stealth" },
		"unicast":       func(s *lab.Service) { s.MACMode = "unicast" },
		"without grace": func(s *lab.Service) { s.Grace = "0s" },
		"active one":    func(s *lab.Service) { s.Active, s.Hash, s.Buckets, s.Drain = "one", "", 0, 0 },
	} {
		for _, vip := range []netip.Addr{serviceAddr, sixthAddr} {
			inCI := name == "multicast" && vip.Is4() || name == "active one" && vip.Is6()
			if !full && !inCI {
				continue
			}
			t.Run(name+" "+vip.String(), func(t *testing.T) {
				s := newIdleClientSite(t, 2, vip, change)
				for _, n := range s.Nodes {
					s.publishTalk(n)
				}
				router, err := s.AddRouter(1500)
				require.NoError(s.t, err)
				require.NoError(s.t, router.Masquerade())
				startAgents(t, s.Lab)
				awaitFirstMoves(t, s.Lab)
				idle, n := s.readers(router.Far, 40), s.Nodes[0]
				if count, _ := idle.Of(n.Name); count == 0 {
					n = s.Nodes[1]
				}
				began := time.Now()
				command(t, n, "out", "--now", "--wait")
				s.awaitResets(idle, n, began)
			})
		}
	}
}

// Without its entries, a node does not know the clients of a container, but the successors do. One active node has no
// successor, and goes by its sockets.
func TestClientsThatConntrackHasLostAreToldK5(t *testing.T) {
	full := inFull(t)
	for name, change := range map[string]func(*lab.Service){
		"multicast":  usualService,
		"xdp":        func(s *lab.Service) { s.MACMode, s.Grace = "stealth", "0s" },
		"active one": func(s *lab.Service) { s.Active, s.Hash, s.Buckets, s.Drain = "one", "", 0, 0 },
	} {
		for nodes, vip := range map[int]netip.Addr{2: serviceAddr, 3: sixthAddr} {
			inCI := name == "multicast" && nodes == 2
			if !full && !inCI {
				continue
			}
			t.Run(name+" "+vip.String(), func(t *testing.T) {
				s, shared := newIdleClientSite(t, nodes, vip, change), name != "active one"
				for _, n := range s.Nodes {
					n.Config.XDP = name == "xdp"
					if shared {
						s.publishTalk(n)
					} else {
						require.NoError(s.t, load.NewServers(load.Service{Talk: []string{":22"}}).Start(n))
					}
				}
				router, err := s.AddRouter(1500)
				require.NoError(s.t, err)
				require.NoError(s.t, router.Masquerade())
				startAgents(t, s.Lab)
				awaitFirstMoves(t, s.Lab)
				if shared {
					powerLossCluster{Lab: s.Lab, t: t}.awaitSuccessors()
				}
				idle := s.readers(router.Far, 60)
				n := s.Nodes[slices.IndexFunc(s.Nodes, func(n *lab.Node) bool {
					count, _ := idle.Of(n.Name)
					return count > 0
				})]
				require.NoError(s.t, site.FlushConntrack(n))
				began := time.Now()
				command(t, n, "out", "--now", "--wait")
				s.awaitResets(idle, n, began)
			})
		}
	}
}

// The first node has its server in a container.
func TestTheClientsOfARemovedServiceAreToldK10(t *testing.T) {
	full := inFull(t)
	for name, change := range map[string]func(*lab.Service){
		"multicast":  usualService,
		"unicast":    func(s *lab.Service) { s.MACMode = "unicast" },
		"active one": func(s *lab.Service) { s.Active, s.Hash, s.Buckets, s.Drain = "one", "", 0, 0 },
	} {
		for _, vip := range []netip.Addr{serviceAddr, sixthAddr} {
			inCI := name == "multicast" && vip.Is4()
			if !full && !inCI {
				continue
			}
			t.Run(name+" "+vip.String(), func(t *testing.T) {
				s := newIdleClientSite(t, 2, vip, change)
				s.publishTalk(s.Nodes[0])
				require.NoError(s.t, load.NewServers(load.Service{Talk: []string{":22"}}).Start(s.Nodes[1]))
				startAgents(t, s.Lab)
				awaitFirstMoves(t, s.Lab)
				idle := s.readers(s.Clients[0].Namespace, 40)
				command(t, s.Nodes[0], "service", "remove", "web", "--yes")
				for _, n := range s.Nodes {
					lab.Eventually(t, moveLimit, n.Name+" tells its clients, and removes the address", func() error {
						count, resets := idle.Of(n.Name)
						traces, err := n.Snapshot()
						if len(resets) < count || strings.Contains(traces, vip.String()+"/") {
							return fmt.Errorf("%d of %d are told, and it has %s", len(resets), count, traces)
						}
						return err
					})
				}
			})
		}
	}
}

// One node has no server, so its clients go to the next. Of two nodes, it is left without a quorum.
func TestRedirectedClientsAreToldOfADeathK8(t *testing.T) {
	full := inFull(t)
	for nodes, vip := range map[int]netip.Addr{3: serviceAddr, 2: sixthAddr} {
		if nodes == 2 && !full {
			continue
		}
		t.Run(vip.String(), func(t *testing.T) {
			s := newIdleClientSite(t, nodes, vip, func(s *lab.Service) {
				s.LocalClients, s.Grace, s.QuorumLoss, s.Ports = "redirect", "2s", "survive", []string{"tcp/22", "tcp/80"}
				s.Check = map[string]any{"tcp": "this-node:80", "interval": "100ms", "timeout": "10s"}
			})
			n, target := s.Nodes[0], s.Nodes[1]
			if vip.Is6() {
				n.Config.Listen = netip.AddrPortFrom(n.Port.IPv6, 7440).String()
				target.Config.Listen = netip.AddrPortFrom(target.Port.IPv6, 7440).String()
				n.Config.Peers = []string{n.Config.Listen, target.Config.Listen}
				target.Config.Peers = n.Config.Peers
			}
			servers := load.NewServers(load.Service{HTTP: []string{":80"}, Talk: []string{":22"}})
			require.NoError(s.t, servers.Start(s.Nodes...))
			startAgents(t, s.Lab)
			if nodes == 2 {
				singleVote(t, s.Lab)
				armed(t, s.Lab)
				target, n = leaderOf(t, s.Lab)
			}
			require.NoError(s.t, servers.Stop(n))
			awaitAnswers(t, n.Namespace, vip, load.HTTP, netip.AddrPortFrom(vip, webPort), target.Name)
			guests := s.readers(newContainer(t, n), 5)
			own, err := n.Dial(t.Context(), "tcp", netip.AddrPortFrom(vip, talkPort).String())
			require.NoError(s.t, err)
			defer own.Close()
			require.NoError(s.t, own.(*net.TCPConn).SetKeepAlive(false))

			began := time.Now()
			losesPower(t, s.Lab, target)
			s.awaitResets(guests, target, began)
			require.NoError(s.t, own.SetReadDeadline(time.Now().Add(moveLimit)))
			_, err = own.Read(make([]byte, 1))
			assert.ErrorIs(t, err, unix.ECONNABORTED, "the node's own program reads")
		})
	}
}
