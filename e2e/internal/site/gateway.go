package site

import (
	"context"
	"errors"
	"fmt"

	"earshot/e2e/lab"
)

// AddGateway gives the nodes a router. Only their default route leads to the clients behind it.
func (s *Site) AddGateway(ctx context.Context) (err error) {
	s.Gateway, err = s.AddRouter(1500)
	if err != nil {
		return err
	}
	// Replies may come by a second uplink.
	err = errors.Join(s.Gateway.Sysctl("net/ipv4/conf/all/rp_filter", "0"), s.Gateway.Sysctl("net/ipv4/conf/default/rp_filter", "0"))
	return errors.Join(err, Each(s.Nodes, func(n *lab.Node) error {
		return errors.Join(lab.IP(ctx, n.Namespace, "route del "+s.Gateway.Sources.String()), s.AddDefaultRoute(ctx, n))
	}))
}

// AddDefaultRoute leads a node to the gateway. A route without a metric takes precedence.
func (s *Site) AddDefaultRoute(ctx context.Context, n *lab.Node) error {
	return lab.IP(ctx, n.Namespace, fmt.Sprintf("route add default via %s metric 100", s.Gateway.Port.Addr))
}
