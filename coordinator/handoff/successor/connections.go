package successor

import (
	"iter"
	"net/netip"

	"earshot/nft/spec"
)

// generation is how many connections a node remembers at least. It remembers twice as many at most, in 4.5 MiB.
const generation = 50_000

// A flow names a connection or the sender of a datagram. It has no pointer, so the garbage collector skips the tables.
type flow struct {
	client                 [16]byte
	clientPort, serverPort uint16
	layout                 uint16
}

func flowOf(layout uint16, f spec.Flow) flow {
	return flow{f.Client.Addr().As16(), f.Client.Port(), f.Server.Port(), layout}
}

// to is the connection to a virtual IP.
func (f flow) to(server netip.Addr) spec.Flow {
	client := netip.AddrFrom16(f.client)
	if server.Is4() {
		client = client.Unmap()
	}
	return spec.Flow{Protocol: spec.TCP, Client: netip.AddrPortFrom(client, f.clientPort), Server: netip.AddrPortFrom(server, f.serverPort)}
}

// An opening is what is known from a flow's first packet.
type opening struct {
	seq    uint32
	bucket uint16
	owner  uint16 // the number of the tenure of the bucket's owner
}

// connections has the connections whose SYN was seen, and neither FIN nor RST. Some have ended unseen: the server has
// reset them, or their SYN was spoofed. So the older half is forgotten whenever the newer half is full.
type connections struct {
	newer, older map[flow]opening
}

func (c *connections) add(f flow, o opening) {
	delete(c.older, f)
	if c.newer == nil {
		c.newer = map[flow]opening{}
	}
	c.newer[f] = o
	if len(c.newer) >= generation {
		clear(c.older) // a flood makes no garbage
		c.newer, c.older = c.older, c.newer
	}
}

func (c *connections) remove(f flow) {
	delete(c.newer, f)
	delete(c.older, f)
}

// take removes the connection that a SYN opens. It reports false if the client has ended it, or has sent another SYN.
func (c *connections) take(f flow, seq uint32) bool {
	o, open := c.newer[f]
	if !open {
		o, open = c.older[f]
	}
	if !open || o.seq != seq {
		return false
	}
	c.remove(f)
	return true
}

// all yields all connections. The caller may remove some meanwhile.
func (c *connections) all() iter.Seq2[flow, opening] {
	return func(yield func(flow, opening) bool) {
		for _, half := range []map[flow]opening{c.newer, c.older} {
			for f, o := range half {
				if !yield(f, o) {
					return
				}
			}
		}
	}
}

// An interner gives each value a small number.
type interner[T comparable] struct {
	all     []T
	byValue map[T]uint16
}

func (n *interner[T]) of(value T) uint16 {
	number, known := n.byValue[value]
	if !known {
		if n.byValue == nil {
			n.byValue = map[T]uint16{}
		}
		number = uint16(len(n.all))
		n.all = append(n.all, value)
		n.byValue[value] = number
	}
	return number
}
