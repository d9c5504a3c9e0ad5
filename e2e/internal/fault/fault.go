// Package fault has what can happen to the nodes of a site. The duel, the matrix and nemesis decide whom a fault hits,
// and for how long. A site has one fault at a time.
package fault

import (
	"context"
	"errors"

	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
)

// A Fault begins on some nodes. It returns its End, also beside an error.
type Fault func(ctx context.Context, s *site.Site, nodes ...*lab.Node) (End, error)

// An End repairs a fault.
type End func() error

func nothingToRepair() error { return nil }

// A change is one half of a fault, on one node.
type change func(context.Context, *site.Site, *lab.Node) error

// onEach makes a fault that changes one node after another.
func onEach(begin, end change) Fault {
	return func(ctx context.Context, s *site.Site, nodes ...*lab.Node) (End, error) {
		all := func(c change) error { return site.Each(nodes, func(n *lab.Node) error { return c(ctx, s, n) }) }
		return func() error { return all(end) }, all(begin)
	}
}

// once makes a fault that has nothing to repair.
func once(c change) Fault {
	return onEach(c, func(context.Context, *site.Site, *lab.Node) error { return nil })
}

// both begins two faults in their order, and ends them in the opposite one.
func both(first, second Fault) Fault {
	return func(ctx context.Context, s *site.Site, nodes ...*lab.Node) (End, error) {
		endFirst, firstErr := first(ctx, s, nodes...)
		endSecond, secondErr := second(ctx, s, nodes...)
		return func() error { return errors.Join(endSecond(), endFirst()) }, errors.Join(firstErr, secondErr)
	}
}
