package fault

import (
	"context"

	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
)

// These change how the whole network treats multicast, whichever nodes they are given.

// Snooping is a switch that snoops by MAC and drops groups without a member, beside firewalls that drop its queries.
func Snooping(querier bool) Fault {
	firewalls := onEach(
		func(ctx context.Context, _ *site.Site, n *lab.Node) error { _, err := n.DropQueries(ctx); return err },
		func(ctx context.Context, _ *site.Site, n *lab.Node) error {
			return lab.Nft(ctx, n.Namespace, "table inet queries; delete table inet queries")
		})
	return both(firewalls, func(ctx context.Context, s *site.Site, _ ...*lab.Node) (End, error) {
		return s.Service.SnoopByMAC(ctx, querier)
	})
}

// BridgeQuerier is a querier that comes to a Linux bridge.
func BridgeQuerier(_ context.Context, s *site.Site, _ ...*lab.Node) (End, error) {
	return s.Service.SnoopByAddress()
}

// NoFlooding is a switch that drops the frames to all groups.
func NoFlooding(ctx context.Context, s *site.Site, _ ...*lab.Node) (End, error) {
	return s.Service.StopFlooding(ctx)
}

// MulticastLimit is storm control.
func MulticastLimit(perSecond int) Fault {
	return func(ctx context.Context, s *site.Site, _ ...*lab.Node) (End, error) {
		return s.Service.LimitMulticast(ctx, perSecond)
	}
}

// StrictRouter is a gateway that follows RFC 1812.
func StrictRouter(ctx context.Context, s *site.Site, _ ...*lab.Node) (End, error) {
	return s.Gateway.FollowRFC1812(ctx)
}
