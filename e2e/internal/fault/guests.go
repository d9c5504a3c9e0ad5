package fault

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
)

const visitEvery = 100 * time.Millisecond

// Hypervisors has each node on a host of its own, beside a guest that uses the virtual IP. The hosts lose their uplinks.
func Hypervisors(ctx context.Context, s *site.Site, nodes ...*lab.Node) (End, error) {
	return withGuests(func(ports []*lab.Port) Fault {
		var local, outward strings.Builder
		for i, port := range ports {
			const pair = "iifname %[1]q oifname %[2]q accept; iifname %[2]q oifname %[1]q accept; "
			fmt.Fprintf(&local, pair, port.SwitchPort(), nodes[i].Port.SwitchPort())
			fmt.Fprintf(&outward, "iifname %[1]q drop; oifname %[1]q drop; ", port.SwitchPort())
		}
		return inSwitch(local.String() + outward.String() + blocked)
	})(ctx, s, nodes...)
}

// Ban is a node's firewall that drops some hosts, which keep trying.
func Ban() Fault {
	return withGuests(func([]*lab.Port) Fault {
		return InFirewall(fmt.Sprintf("ip saddr 192.168.56.%d/29 drop;", firstGuest))
	})
}

// firstGuest is the last byte of the first guest's address.
const firstGuest = 240

// withGuests plugs one more client for each node into the switch, for as long as a fault lasts.
func withGuests(around func([]*lab.Port) Fault) Fault {
	return func(ctx context.Context, s *site.Site, nodes ...*lab.Node) (End, error) {
		var visitors sync.WaitGroup
		visits, leave := context.WithCancel(ctx)
		var hosts []*lab.Namespace
		var ports []*lab.Port
		remove := func() error {
			leave()
			visitors.Wait()
			// A guest that is unplugged with an open connection would keep a later drain open.
			err := lab.Wait(ctx, visitEvery)
			for i, host := range hosts {
				err = errors.Join(err, ports[i].Detach())
				host.Close()
			}
			return err
		}
		for i := range nodes {
			guest, port, err := addGuest(ctx, s, i)
			if err != nil {
				return remove, err
			}
			hosts = append(hosts, guest)
			ports = append(ports, port)
			visitors.Go(func() { visit(visits, guest, netip.AddrPortFrom(s.Address, s.Port)) })
		}
		end, err := around(ports)(ctx, s, nodes...)
		return func() error { return errors.Join(end(), remove()) }, err
	}
}

func addGuest(ctx context.Context, s *site.Site, i int) (*lab.Namespace, *lab.Port, error) {
	guest, err := lab.NewNamespace(fmt.Sprint("g", i))
	if err != nil {
		return nil, nil, err
	}
	port := s.Service.BarePort(guest.Name, byte(firstGuest+i))
	if err := port.Attach(guest); err != nil {
		guest.Close()
		return nil, nil, err
	}
	const script = "address add %s/24 dev %[3]s\naddress add %[2]s/64 dev %[3]s nodad\nlink set %[3]s up"
	if err := lab.IP(ctx, guest, fmt.Sprintf(script, port.Addr, port.IPv6, port.Device)); err != nil {
		guest.Close()
		return nil, nil, err
	}
	return guest, port, nil
}

// visit opens short connections until ctx ends. Their fate is no result.
func visit(ctx context.Context, guest *lab.Namespace, service netip.AddrPort) {
	for lab.Wait(ctx, visitEvery) == nil {
		attempt, cancel := context.WithTimeout(ctx, visitEvery)
		c, err := guest.Dial(attempt, "tcp", service.String())
		cancel()
		if err == nil {
			c.Close()
		}
	}
}
