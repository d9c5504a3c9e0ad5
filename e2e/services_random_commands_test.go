package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// Random changes of other services of its address cost web no client, and each undo restores the services. The
// simulation gives many more: see TestSequencesOfCommands.
func TestRandomCommandsOnTheRealKernel(t *testing.T) {
	longTest(t)
	for seed, mode := range []string{"multicast", "stealth", "unicast"} {
		t.Run(mode, func(t *testing.T) {
			l := newLab(t, lab.Options{Nodes: 3, Mature: "0s"})
			startWithoutServices(t, l)
			addService(t, l.Nodes[0], "web", "80", "mac_mode="+mode)
			awaitStatus(t, l.Nodes[0], "all serve", settledOn("web", "n1", "n2", "n3"))
			plan := newConnections(l)
			plan.Rate = 50
			run, random := generate(t, l, plan), rand.New(rand.NewPCG(uint64(seed), 0))
			oneOf := func(all ...string) string { return all[random.IntN(len(all))] }
			for range 6 {
				n, name := l.Nodes[random.IntN(len(l.Nodes))], oneOf("api", "zone")
				before := command(t, n, "service", "export")
				words := []string{"service", "set", name, oneOf("hash=sourcenet", "buckets=64", "nodes=n1,n2", "other_ports=closed", "mac_mode=unicast", "seed=7")}
				if !strings.Contains(before, name+":") {
					words = []string{"service", "add", serviceAddr.String(), map[string]string{"api": "8080", "zone": "udp/7000"}[name], "--name", name, "--check", "none"}
				} else if random.IntN(3) == 0 {
					words = []string{"service", "remove", name}
				}
				var done struct {
					Undo []string
					More [][]string `json:"undo_more"`
				}
				t.Log(words)
				require.NoError(t, json.Unmarshal([]byte(command(t, n, append(words, "--yes", "--json")...)), &done))
				if done.Undo == nil {
					continue
				}
				require.NoError(t, run.AwaitMore(25, moveLimit))
				for _, undo := range append([][]string{done.Undo}, done.More...) {
					command(t, n, append(undo[1:], "--yes")...)
				}
				if after := command(t, n, "service", "export"); after != before {
					t.Fatalf("after the undo the services are\n%s\nand not\n%s", after, before)
				}
				command(t, n, append(words, "--yes")...)
				awaitStatus(t, l.Nodes[0], "web is at rest", owners("web", "n1", "n2", "n3"))
			}
			records := finish(t, "web", run)
			noFailure(t, "web", records)
			t.Logf("%d of %d connections took over 0.9 s", len(records.Slower(900*time.Millisecond)), len(records))
		})
	}
}

// ESP has no ports. It goes to the node of the service that names it, and not to that of the address's main one.
func TestESPFollowsItsService(t *testing.T) {
	t.Parallel()
	ike := web("sourceip", "udp/7000", "esp")
	ike.Buckets = 7
	l := newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"a": web("sourcenet", "tcp/80"), "ike": ike}})
	awaitFirstMoves(t, l)
	var mu sync.Mutex
	got := map[netip.Addr]string{}
	for _, n := range l.Nodes {
		conn, err := n.Namespace.ListenPacket("ip4:50", "0.0.0.0")
		require.NoError(t, err)
		t.Cleanup(func() { conn.Close() })
		go func() {
			for buf := make([]byte, 100); ; {
				_, from, err := conn.ReadFrom(buf)
				if err != nil {
					return
				}
				mu.Lock()
				if client := netip.MustParseAddr(from.String()); !strings.Contains(got[client], n.Name) {
					got[client] += n.Name
				}
				mu.Unlock()
			}
		}()
	}
	want := nodesOf(t, l, load.UDP, echoPort)
	lab.Eventually(t, moveLimit, "ESP reaches the node of IKE, and no other", func() error {
		for client := range want {
			conn, err := l.Clients[0].Namespace.ListenPacket("ip4:50", client.String())
			require.NoError(t, err)
			_, err = conn.WriteTo([]byte("spi-seq-data"), &net.IPAddr{IP: serviceAddr.AsSlice()})
			require.NoError(t, err)
			require.NoError(t, conn.Close())
		}
		mu.Lock()
		defer mu.Unlock()
		if !maps.Equal(got, want) {
			return fmt.Errorf("ESP reaches %v, and IKE %v", got, want)
		}
		return nil
	})
}
