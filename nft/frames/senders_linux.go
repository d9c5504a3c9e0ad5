package frames

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"slices"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"earshot/internal/supervisor"
	"earshot/nft/frames/rawsock"
	"earshot/nft/frames/route"
	"earshot/nft/spec"
)

// Senders names a router or host for each address that sends its frames to this node's own MAC. It listens until
// ctx ends, or until each address has one.
func (t *Tester) Senders(ctx context.Context, to []spec.Address) ([]spec.RelayUser, error) {
	found := make([]spec.RelayUser, len(to))
	var listening errgroup.Group
	for i, a := range to {
		listening.Go(func() error {
			return t.taps.ns.Do(func() (err error) {
				found[i], err = firstSender(ctx, a)
				return err
			})
		})
	}
	err := listening.Wait()
	return slices.DeleteFunc(found, func(s spec.RelayUser) bool { return !s.To.IsValid() }), err
}

func firstSender(ctx context.Context, a spec.Address) (spec.RelayUser, error) {
	entries, err := findEntries(a.Interface)
	if err != nil {
		return spec.RelayUser{}, err
	}
	relay := a.Relay()
	own := spec.Address{Addr: a.Addr, MAC: relay.Self[:]}
	ctx, done := context.WithCancel(ctx)
	defer done()
	heard := make(chan spec.NodeMAC, len(entries))
	for _, entry := range entries {
		conn, err := rawsock.Listen(entry, unix.ETH_P_ALL, clientFilter(own))
		if err != nil {
			return spec.RelayUser{}, err
		}
		context.AfterFunc(ctx, func() { conn.Close() })
		go func() {
			_ = supervisor.Do("network check", func() {
				mac, found := firstClientMAC(conn, relay)
				if found {
					heard <- mac
				}
			})
		}()
	}
	select {
	case <-ctx.Done():
		return spec.RelayUser{}, nil
	case mac := <-heard:
		return spec.RelayUser{To: a.Addr, MAC: mac, Own: neighbourAt(entries[0].Index, mac[:], a.Addr.Is6())}, nil
	}
}

// firstClientMAC reads until a frame comes that no node has relayed.
func firstClientMAC(conn *packet.Conn, relay spec.Relay) (spec.NodeMAC, bool) {
	var head [14]byte
	for {
		n, _, err := conn.ReadFrom(head[:])
		if err != nil {
			return spec.NodeMAC{}, false
		}
		if source := head[6:12]; n >= 12 && !relay.IsNode(source) {
			return spec.NodeMAC(source), true
		}
	}
}

// neighbourAt is an address that the kernel knows at a MAC, or the zero value.
func neighbourAt(index int, mac net.HardwareAddr, v6 bool) (at netip.Addr) {
	_ = route.WithHandle(func(h *netlink.Handle) error { // the MAC alone names the sender, too
		all, err := h.NeighList(index, netlink.FAMILY_ALL)
		for _, n := range all {
			if ip, is := netip.AddrFromSlice(n.IP); is && bytes.Equal(n.HardwareAddr, mac) && ip.Unmap().Is6() == v6 {
				at = ip.Unmap()
			}
		}
		return err
	})
	return at
}
