package frames

import (
	"errors"
	"net"
	"reflect"
	"slices"
	"sync"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"earshot/nft/frames/rawsock"
	"earshot/nft/frames/route"
	"earshot/nft/spec"
)

// addressesPerFilter keeps a socket's filter below the memory that the kernel allows for it.
const addressesPerFilter = 8

// clientWatch sees whether any client reaches this node.
type clientWatch struct {
	mu       sync.Mutex
	to       []spec.Address
	counters []counter
}

// WatchClients reports whether a client's frame to one of the addresses has come since the last call. The first
// call opens sockets that see every frame before the rules do. A call without addresses closes them.
func (t *Tester) WatchClients(to []spec.Address) (heard bool, err error) {
	w := &t.clients
	w.mu.Lock()
	defer w.mu.Unlock()
	changed := len(to) != len(w.to) || len(to) > 0 && !reflect.DeepEqual(to, w.to)
	if changed || slices.ContainsFunc(w.counters, t.wasRemade) {
		w.close()
		if len(to) == 0 {
			return false, nil
		}
		err = t.taps.ns.Do(func() error { return w.open(to) })
	}
	for _, c := range w.counters {
		got, failed := c.got()
		heard = heard || got
		err = errors.Join(err, failed)
	}
	if err != nil {
		w.close() // the next call tries again
	}
	return heard, err
}

// wasRemade reports whether another interface has replaced the interface of a counter.
func (t *Tester) wasRemade(c counter) bool {
	if !c.orphaned() {
		return false
	}
	err := t.taps.ns.Do(func() error {
		_, err := route.FindLink(c.in.ifname)
		return err
	})
	return err == nil
}

// open fails only if no interface can be watched.
func (w *clientWatch) open(to []spec.Address) (err error) {
	byInterface := map[string][]spec.Address{}
	for _, a := range to {
		byInterface[a.Interface] = append(byInterface[a.Interface], a)
	}
	for ifname, all := range byInterface {
		entries, missing := findEntries(ifname)
		if missing != nil {
			err = missing
			continue
		}
		for some := range slices.Chunk(all, addressesPerFilter) {
			var filter []bpf.Instruction
			for _, a := range some { // each takes the place of the instruction that refuses
				filter = append(filter[:max(len(filter)-1, 0)], eitherMACFilter(a)...)
			}
			for _, entry := range entries {
				c, failed := newCounter(entry, network{ifname: ifname}, unix.ETH_P_ALL, filter)
				if failed != nil {
					return failed
				}
				w.counters = append(w.counters, c)
			}
		}
	}
	if len(w.counters) == 0 {
		return err
	}
	w.to = to
	return nil
}

// eitherMACFilter is clientFilter for the cluster MAC and for the node's own, which clients get while it serves alone.
func eitherMACFilter(a spec.Address) []bpf.Instruction {
	filter := clientFilter(a)
	toHost := withoutTests(a.Addr, rawsock.AllOf(append(toAddress(a.Addr), rawsock.ToHost())...))
	return append(filter[:len(filter)-1], toHost...)
}

// findEntries returns an interface and, of a bridge, the ports that are up. With br_netfilter, the rules drop a
// frame before it reaches the bridge's own interface.
func findEntries(ifname string) ([]*net.Interface, error) {
	link, err := route.FindLink(ifname)
	if err != nil {
		return nil, err
	}
	entries := []*net.Interface{link.Interface}
	if !link.Bridge {
		return entries, nil
	}
	err = route.WithHandle(func(h *netlink.Handle) error {
		all, err := h.LinkList()
		for _, l := range all {
			if a := l.Attrs(); a.MasterIndex == link.Index && a.Flags&net.FlagUp != 0 {
				entries = append(entries, &net.Interface{Index: a.Index, Name: a.Name})
			}
		}
		return err
	})
	return entries, err
}

// close does not wait: the kernel takes some milliseconds for each socket.
func (w *clientWatch) close() {
	for _, c := range w.counters {
		go c.conn.Close()
	}
	w.to, w.counters = nil, nil
}
