package e2e

import (
	"bytes"
	"errors"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ethernet"
	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

func runOn(t *testing.T, n *lab.Node, line string) {
	t.Helper()
	words := strings.Fields(line)
	if r, err := n.Namespace.Run(t.Context(), lab.Command{Path: testenv.Tool(t, words[0]), Args: words[1:]}); err != nil || r.Code != 0 {
		t.Fatalf("%s: %v, %s", line, err, r.Stderr)
	}
}

// answerARPFromCache has a host answer all requests for the service's address with the MAC that was announced
// last. A Linux bridge does that too, but not for the sender 0.0.0.0.
func answerARPFromCache(t *testing.T, host *lab.Client, cached net.HardwareAddr) {
	t.Helper()
	var conn *packet.Conn
	require.NoError(t, host.Do(func() error {
		ifi, err := net.InterfaceByName(host.Port.Device)
		if err == nil {
			conn, err = packet.Listen(ifi, packet.Raw, unix.ETH_P_ARP, nil)
		}
		return err
	}))
	t.Cleanup(func() { conn.Close() })
	go func() {
		for buf := make([]byte, 1500); ; {
			n, _, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			var m arp.Packet
			switch {
			case m.UnmarshalBinary(buf[14:n]) != nil:
			case m.SenderIP == serviceAddr:
				cached = bytes.Clone(m.SenderHardwareAddr)
			case m.Operation == arp.OperationRequest && m.TargetIP == serviceAddr:
				reply, _ := arp.NewPacket(arp.OperationReply, cached, serviceAddr, m.SenderHardwareAddr, m.SenderIP)
				payload, _ := reply.MarshalBinary()
				frame, _ := (&ethernet.Frame{Destination: m.SenderHardwareAddr, Source: host.Port.MAC, EtherType: ethernet.EtherTypeARP, Payload: payload}).MarshalBinary()
				_, _ = conn.WriteTo(frame, &packet.Addr{HardwareAddr: m.SenderHardwareAddr})
			}
		}
	}()
}

// The voter dies while its link stays up, as a virtual machine does, and the switch goes on answering for it.
func TestTwoNodesBehindASwitchThatAnswersFromItsCacheS20(t *testing.T) {
	longTest(t)
	for _, vip := range []netip.Addr{serviceAddr, sixthAddr} {
		t.Run(vip.String(), func(t *testing.T) {
			service := relayedWeb()["web"]
			service.Address, service.QuorumLoss = vip.String(), "survive"
			l := newCluster(t, lab.Options{Nodes: 2, Services: map[string]lab.Service{"web": service}})
			singleVote(t, l)
			armed(t, l)
			voter, survivor := leaderOf(t, l)
			makeEntry(t, voter)
			plan := oneRequestEach(l, load.HTTP, webPort)
			plan.Count = 100
			if vip.Is4() {
				answerARPFromCache(t, l.Clients[0], voter.Port.MAC)
			} else {
				plan.Target, plan.Sources = netip.AddrPortFrom(vip, webPort), []netip.Addr{l.Clients[0].Port.IPv6}
			}
			allAnswered(t, l, plan)
			if vip.Is6() {
				runAtBridge(t, l, "ip", "neigh", "replace", vip.String(), "lladdr", voter.Port.MAC.String(), "dev", l.Service.Name)
				runAtBridge(t, l, "ip", "link", "set", "dev", voter.Port.SwitchPort(), "type", "bridge_slave", "neigh_suppress", "on")
			}
			died := time.Now()
			require.NoError(t, voter.Kill())
			survives(t, survivor)
			t.Logf("it took over after %v, at a lease of %v", time.Since(died), testLease)
			plan.Rate = 50 // for longer than a claim takes to yield
			allAnswered(t, l, plan)
			assert.NotContains(t, survivor.DebugLog(), "withdraws its claim", "it took the switch for its peer")
		})
	}
}

// The MTU goes up on one node after another. If the switch has it already, nothing happens. If not, a node gives
// up its buckets, and keeps its connections.
func TestRaisingTheMTUBreaksNothingU10(t *testing.T) {
	longTest(t)
	for name, switchFirst := range map[string]bool{"the switch first": true, "the nodes first": false} {
		t.Run(name, func(t *testing.T) {
			l := newCluster(t, lab.Options{Nodes: 3, Strict: true, Apart: true, Mature: "0s", Services: relayedWeb()})
			awaitFirstMoves(t, l)
			makeEntry(t, l.Nodes[0])
			raiseSwitch := func() {
				for _, n := range l.Nodes {
					runAtBridge(t, l, "ip", "link", "set", "dev", n.Port.SwitchPort(), "mtu", "9000")
				}
			}
			kept := openConnections(l)
			kept.Count = 30
			open := generate(t, l, kept)
			wait(t, open)
			// This takes longer than a verdict, and than the end of flows that follows it.
			slowly := oneRequestEach(l, load.HTTP, webPort)
			slowly.Count, slowly.Rate = 120, 30
			if switchFirst {
				raiseSwitch()
			}
			for _, n := range l.Nodes[:2] {
				runOn(t, n, "ip link set dev eth1 mtu 9000")
				allAnswered(t, l, slowly)
			}
			if switchFirst {
				neverGaveUp(t, l.Nodes...)
			} else {
				givesUp(t, l, l.Nodes[1], "relayed frames do not pass")
				raiseSwitch()
			}
			runOn(t, l.Nodes[2], "ip link set dev eth1 mtu 9000")
			whole(t, l, formLimit)
			noFailure(t, "open connections", finish(t, "open connections", open))
		})
	}
}

// Each node sends more than its link carries, so that a packet waits in its queue for over two leases.
func TestASaturatedLinkCostsNoLease(t *testing.T) {
	longTest(t)
	takePlaces(t, heavyLab)
	l := newCluster(t, lab.Options{Nodes: 3, Services: relayedWeb()})
	awaitFirstMoves(t, l)
	sink, err := l.Clients[0].ListenPacket("udp", ":9")
	require.NoError(t, err)
	defer sink.Close()
	var sent atomic.Int64
	for _, n := range l.Nodes {
		runOn(t, n, "tc qdisc add dev eth1 root handle 1: tbf rate 3mbit burst 16k limit 1m")
		runOn(t, n, "tc qdisc add dev eth1 parent 1:1 pfifo_fast")
		for range 8 { // each has some 90 packets in the queue
			conn, err := n.Dial(t.Context(), "udp", netip.AddrPortFrom(l.Clients[0].Port.Addr, 9).String())
			require.NoError(t, err)
			defer conn.Close()
			go func() {
				for data := make([]byte, 1400); ; sent.Add(1) {
					if _, err := conn.Write(data); errors.Is(err, net.ErrClosed) {
						return
					}
				}
			}()
		}
	}
	lab.Eventually(t, time.Minute, "the links have carried some ten seconds of traffic", func() error {
		if sent.Load() < 3*3200 {
			return errors.New("not yet")
		}
		return nil
	})
	neverGaveUp(t, l.Nodes...)
	for _, n := range l.Nodes {
		if lost := strings.Count(n.Log(), "lease lost"); lost > 0 {
			t.Errorf("%s lost its lease %d times", n.Name, lost)
		}
	}
}
