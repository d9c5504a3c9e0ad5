package load

import (
	"net/netip"
	"sync"

	"earshot/e2e/lab"
)

// The kernel picks UDP source ports at random, so it repeats one now and then. Such a datagram belongs to an old flow,
// and a draining node rightly answers it. These ports are below the kernel's own range, and each is used once.
const firstFreshPort, freshPorts = 21000, 9000

// A portPool counts the fresh ports that each host has used.
type portPool struct {
	mu   sync.Mutex
	used map[*lab.Namespace]int
}

var sourcePorts = portPool{used: map[*lab.Namespace]int{}}

// reserve returns the first of count ports. For an endless or a long run it returns 0, and the kernel chooses.
func (p *portPool) reserve(host *lab.Namespace, count int) uint16 {
	p.mu.Lock()
	defer p.mu.Unlock()
	used := p.used[host]
	if count == 0 || used+count > freshPorts {
		return 0
	}
	p.used[host] += count
	return uint16(firstFreshPort + used)
}

// clientAt returns the address to which a client binds. With port 0, the kernel chooses.
func (p Plan) clientAt(source netip.Addr, number int) netip.AddrPort {
	if p.FirstPort == 0 {
		return netip.AddrPortFrom(source, 0)
	}
	return netip.AddrPortFrom(source, p.FirstPort+uint16(number))
}
