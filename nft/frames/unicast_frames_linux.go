package frames

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"earshot/nft/frames/rawsock"
	"earshot/nft/spec"
)

// A bad cable loses frames to any MAC, and a filter or a limit on multicast only those to the cluster MAC. So an exchange
// also has frames to each node's own MAC. They are many, to show a small loss, and only once in each network.

const (
	unicastFrames = 100
	unicastEvery  = 8 * time.Millisecond
)

// exchangeUnicast sends such frames to each node whose broadcast it hears, and counts theirs. It has a socket of its own, in
// which no client's frame takes their place. After an error it knows nothing, and the test of the address reports why.
func (t *Tester) exchangeUnicast(ctx context.Context, q spec.TestRequest, a spec.Address) map[string]spec.TestCounts {
	var ifi *net.Interface
	var conn *packet.Conn
	err := t.taps.ns.Do(func() (err error) {
		ifi, err = net.InterfaceByName(a.Interface)
		if err != nil {
			return err
		}
		conn, err = rawsock.Listen(ifi, unix.ETH_P_ALL, rawsock.AllOf(append(toAddress(a.Addr), testFields(a.Addr)...)...))
		return err
	})
	if err != nil {
		return nil
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, q.Window)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) })()

	var sending sync.WaitGroup
	peers := map[string]*unicastPeer{}
	buf := make([]byte, 2048)
	for {
		n, _, err := conn.ReadFrom(buf)
		if err != nil {
			break
		}
		f, err := parseTest(buf[:n])
		if err != nil || f.nonce != q.Nonce || f.node == q.Node || peers[f.node] == nil && len(peers) >= maxNodes {
			continue
		}
		peer := peers[f.node]
		if peer == nil {
			peer = &unicastPeer{mac: append(net.HardwareAddr{}, buf[6:12]...)}
			peers[f.node] = peer
			sending.Go(func() { peer.send(ctx, conn, ifi, a, testFrame{kind: toNode, nonce: q.Nonce, node: q.Node}) })
		}
		if f.kind == toNode && net.HardwareAddr(buf[:6]).String() == ifi.HardwareAddr.String() { // a switch may flood the others
			peer.hear(f.number)
		}
	}
	cancel()
	sending.Wait()
	counts := map[string]spec.TestCounts{}
	for name, p := range peers {
		counts[name] = spec.TestCounts{Unicast: p.heard, UnicastSpan: p.span(), UnicastSent: p.sent}
	}
	return counts
}

// A unicastPeer counts the frames from and to one node.
type unicastPeer struct {
	mac         net.HardwareAddr
	sent, heard int
	first, last byte
}

func (p *unicastPeer) send(ctx context.Context, conn *packet.Conn, ifi *net.Interface, a spec.Address, f testFrame) {
	for range unicastFrames {
		frame := f.frame(ifi.HardwareAddr, a.Addr, a)
		frame.Destination = p.mac
		if send(conn, frame) == nil {
			p.sent++
			f.number++
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(unicastEvery):
		}
	}
}

func (p *unicastPeer) hear(number byte) {
	if p.heard == 0 {
		p.first = number
	}
	p.heard++
	p.first, p.last = min(p.first, number), max(p.last, number)
}

func (p *unicastPeer) span() int {
	if p.heard == 0 {
		return 0
	}
	return int(p.last-p.first) + 1
}
