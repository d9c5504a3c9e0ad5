package iface

import (
	"context"
	"net/netip"
	"time"

	"earshot/nft/spec"
)

// lifeAfterLease is how long a virtual IP outlasts the longest lease of a kernel whose agent is gone. Only the rules
// keep such an address silent. If somebody flushed them then, nobody would write them again, and the node would serve
// every client.
const lifeAfterLease = 30 * time.Second

// Renew keeps the virtual IPs alive until ctx ends. An address that cannot be renewed ends after its life, and counts
// as removed by others.
func (s *Addresses) Renew(ctx context.Context) {
	due := time.NewTicker(min(s.life, lifeAfterLease) / 6) // what is left when the agent dies is what its connections get
	defer due.Stop()
	for {
		s.renewAll()
		select {
		case <-ctx.Done():
			return
		case <-due.C:
		}
	}
}

func (s *Addresses) renewAll() {
	s.mu.Lock() // so that no address comes back that is just being removed
	defer s.mu.Unlock()
	s.renew(s.placed)
}

// renew gives these addresses their whole life again. The caller has the lock.
func (s *Addresses) renew(which map[netip.Addr]spec.Place) {
	if len(which) == 0 {
		return
	}
	all, _ := s.list() // the next time may work
	for _, a := range all {
		if at, placed := which[a.ip]; !placed || at.Interface != a.ifname || !a.shared() {
			continue
		}
		if a.ip.Is6() {
			_ = s.assign6(a.LinkIndex, a.ip, s.seconds(), true)
		} else {
			_ = s.assign(s.request4(a.LinkIndex, a.ip, a.peer(), uint8(a.Scope)), true)
		}
	}
}

// seconds is the life of an address as the kernel takes it.
func (s *Addresses) seconds() uint32 { return uint32(s.life / time.Second) }
