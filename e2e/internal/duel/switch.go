package duel

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"earshot/e2e/lab"
)

// In these rows no machine fails. All ports keep their carrier and forward nothing, as in spanning tree.

// SwitchReboot blocks all ports. Then they open one after another, the victim's first.
func SwitchReboot(d, apart time.Duration) Disturbance {
	return lasting("the switch reboots", d, func(ctx context.Context, r *round) error {
		err := errors.Join(r.blockPorts(ctx, ""), lab.Wait(ctx, d))
		n := r.victim
		for i := range r.Nodes {
			if i > 0 {
				err = errors.Join(err, lab.Wait(ctx, apart))
			}
			err = errors.Join(err, nft(ctx, r.Service, fmt.Sprintf("delete element bridge duel blocked { %q }", n.Port.SwitchPort())))
			n = r.After(n)
		}
		return errors.Join(err, nft(ctx, r.Service, "delete table bridge duel"))
	})
}

// Hypervisors has each node on a host of its own, beside a guest that uses the virtual IP. All hosts lose their uplinks.
func Hypervisors(d time.Duration) Disturbance {
	cut := lasting("three hypervisors with guests lose their uplinks", d, func(ctx context.Context, r *round) (err error) {
		var guests sync.WaitGroup
		visits, leave := context.WithCancel(ctx)
		var local, outward strings.Builder
		var hosts []*lab.Namespace
		var ports []*lab.Port
		// A guest that is unplugged with an open connection would keep a drain open in the next rows.
		defer func() {
			leave()
			guests.Wait()
			err = errors.Join(err, lab.Wait(ctx, busyEvery))
			for _, port := range ports {
				err = errors.Join(err, port.Detach())
			}
			for _, host := range hosts {
				host.Close()
			}
		}()
		for i, n := range r.Nodes {
			guest, port, failed := r.addGuest(ctx, i)
			if failed != nil {
				return failed
			}
			hosts = append(hosts, guest)
			ports = append(ports, port)
			guests.Go(func() { r.visit(visits, guest) })
			fmt.Fprintf(&local, "iifname %[1]q oifname %[2]q accept; iifname %[2]q oifname %[1]q accept; ", port.SwitchPort(), n.Port.SwitchPort())
			fmt.Fprintf(&outward, "iifname %[1]q drop; oifname %[1]q drop; ", port.SwitchPort())
		}
		return errors.Join(r.blockPorts(ctx, local.String()+outward.String()), lab.Wait(ctx, d), nft(ctx, r.Service, "delete table bridge duel"))
	})
	cut.Nodes = 3
	return cut
}

// blockPorts blocks those of all nodes. Some rules come before that.
func (r *round) blockPorts(ctx context.Context, first string) error {
	var ports []string
	for _, n := range r.Nodes {
		ports = append(ports, fmt.Sprintf("%q", n.Port.SwitchPort()))
	}
	const table = `table bridge duel { set blocked { type ifname; elements = { %s }; }
chain frames { type filter hook forward priority 0; %s iifname @blocked drop; oifname @blocked drop; }; }`
	return nft(ctx, r.Service, fmt.Sprintf(table, strings.Join(ports, ", "), first))
}

// addGuest plugs another client into the switch.
func (r *round) addGuest(ctx context.Context, i int) (*lab.Namespace, *lab.Port, error) {
	guest, err := lab.NewNamespace(fmt.Sprint("g", i))
	if err != nil {
		return nil, nil, err
	}
	port := r.Service.BarePort(guest.Name, byte(240+i))
	err = port.Attach(guest)
	if err == nil {
		const script = "address add %s/24 dev %[3]s\naddress add %[2]s/64 dev %[3]s nodad\nlink set %[3]s up"
		err = ip(ctx, guest, fmt.Sprintf(script, port.Addr, port.IPv6, port.Device))
	}
	if err != nil {
		guest.Close()
		return nil, nil, err
	}
	return guest, port, nil
}

// visit opens short connections until ctx ends. Their fate is no result.
func (r *round) visit(ctx context.Context, guest *lab.Namespace) {
	for lab.Wait(ctx, busyEvery) == nil {
		attempt, cancel := context.WithTimeout(ctx, busyEvery)
		c, err := guest.Dial(attempt, "tcp", netip.AddrPortFrom(r.Address, port).String())
		cancel()
		if err == nil {
			c.Close()
		}
	}
}
