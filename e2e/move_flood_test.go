package e2e

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/hashmode"
	"earshot/nft/nfttest"
)

var floodRate = flag.Int("moves.flood", 8000, "spoofed packets per second at buckets that move, half of them SYNs")

const (
	floodFrames = 20_000
	// floodHeld is the least number of queued packets for a useful test.
	floodHeld = 2000
	// agentMost is the limit for an agent's memory in KiB. It normally needs 30 MiB, and less than
	// that again for a full queue of 60,000 packets.
	agentMost = 200 << 10
)

// Datagrams and SYNs with false sources arrive in buckets that move. Real clients are answered once
// and keep their flows, and the agents need little memory. Packets that find no room in the queue
// only delay their clients.
func TestAFloodAtMovingBuckets(t *testing.T) {
	aloneTest(t)
	undisturbed(t, func(t *testing.T) *clientMix {
		c := startManualMove(t)
		frames := c.spoofed()
		ctx, stop := context.WithCancel(t.Context())
		sent := make(chan int)
		go func() { sent <- flood(ctx, t, c.lab.Clients[1], *floodRate, frames) }()
		c.wait()
		c.handOver()
		sharesBecome(t, c.third, c.next.Name, func(own int) bool { return own >= 341 })
		for range 3 {
			c.wait()
		}
		use, err := c.next.QueueUse(heldQueue)
		require.NoError(c.t, err)
		stop()
		t.Logf("%d packets of the flood; the new owner's queue was given %d and had no room for %d", <-sent, use.Given, use.Lost)
		if use.Given < floodHeld {
			t.Errorf("only %d packets were queued, so the test shows nothing", use.Given)
		}
		for _, n := range c.lab.Nodes {
			most, err := peakMemory(n)
			require.NoError(c.t, err)
			t.Logf("the agent of %s had %d KiB at most", n.Name, most)
			if most > agentMost {
				t.Errorf("the agent of %s had %d KiB at most, more than %d", n.Name, most, agentMost)
			}
		}
		c.wait()
		return c.clientMix
	}, func(t *testing.T, r clientResults) {
		r.keptTheirNodes(t)
		noFailure(t, newTCP, r.records[newTCP])
	})
}

// spoofed returns datagrams and SYNs to the moving buckets, from addresses that no real client
// uses.
func (c manualMove) spoofed() [][]byte {
	c.t.Helper()
	st := ask(c.t, c.third)
	moving, err := hashmode.ParseSet(handMoved, 1024)
	require.NoError(c.t, err)
	flooder := c.lab.Clients[1]
	mac, err := net.ParseMAC(st.service("web").MAC)
	require.NoError(c.t, err)
	var frames [][]byte
	for len(frames) < floodFrames {
		p := nfttest.Packet{Protocol: nfttest.TCP, Flags: nfttest.SYN, Seq: rand.Uint32()}
		service, port := "web", uint16(webPort)
		if len(frames)%2 == 1 {
			p = nfttest.Packet{Protocol: nfttest.UDP, Payload: make([]byte, 64)}
			service, port = "echo", onceAPort
		}
		p.From = netip.AddrPortFrom(flooder.Source(rand.IntN(1<<16)), uint16(1024+rand.IntN(60_000)))
		p.To = netip.AddrPortFrom(serviceAddr, port)
		spec := hashmode.Spec{Mode: hashmode.SourceIPSourcePort, Buckets: 1024, Seed: st.service(service).Seed}
		if moving.Has(spec.Bucket(p.From, port)) {
			frames = append(frames, p.Frames(flooder.Port.MAC, mac)[0])
		}
	}
	return frames
}

// flood sends the frames again and again until ctx ends, and returns their number.
func flood(ctx context.Context, t *testing.T, flooder *lab.Client, rate int, frames [][]byte) (sent int) {
	var conn *packet.Conn
	err := flooder.Do(func() error {
		ifi, err := net.InterfaceByName(flooder.Port.Device)
		if err == nil {
			conn, err = packet.Listen(ifi, packet.Raw, unix.ETH_P_LOOPBACK, nil)
		}
		return err
	})
	if err != nil {
		t.Error(err)
		return 0
	}
	defer conn.Close()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	refused := 0
	for start := time.Now(); ; {
		select {
		case <-ctx.Done():
			if refused > sent/10 {
				t.Errorf("%d of %d frames were not sent", refused, sent)
			}
			return sent
		case <-tick.C:
		}
		most := sent + max(rate/100, 1) // after a pause, do not send all missed frames at once
		for due := int(time.Since(start).Seconds() * float64(rate)); sent < min(due, most); sent++ {
			f := frames[sent%len(frames)]
			if _, err := conn.WriteTo(f, &packet.Addr{HardwareAddr: net.HardwareAddr(f[:6])}); err != nil {
				refused++
			}
		}
	}
}

// peakMemory is the largest memory use of a node's agent so far, in KiB.
func peakMemory(n *lab.Node) (int, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Agent().Pid()))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		var most int
		if _, err := fmt.Sscanf(line, "VmHWM: %d kB", &most); err == nil {
			return most, nil
		}
	}
	return 0, errors.New("no VmHWM in /proc/PID/status")
}
