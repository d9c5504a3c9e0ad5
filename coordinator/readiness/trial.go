package readiness

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/health"
	"earshot/coordinator/internal/active"
	"earshot/coordinator/internal/origin"
	"earshot/coordinator/protocol"
	"earshot/internal/cause"
	"earshot/raftstore/cluster"
)

// Trial is what a node finds when it tries a definition that the cluster does not have yet.
type Trial struct {
	// Fails is why the node could not serve. Unknown is why the trial has no result.
	Fails   string `json:"fails,omitempty"`
	Unknown string `json:"unknown,omitempty"`
	// FallbackFails is why it could not stand in while all nodes fail.
	FallbackFails string `json:"fallback_fails,omitempty"`
	// OwnChecks: the node goes by other health checks, which are in its config file.
	OwnChecks bool `json:"own_checks,omitempty"`
}

const noResult = "its health check gives no result in time"

// Try runs the health checks that this node would have for a definition, once. It changes nothing. hasAddress says
// whether the virtual IP is on this node.
func (n *Node) Try(ctx context.Context, d cluster.Definition, hasAddress bool) (t Trial) {
	n.mu.Lock()
	found := n.found[d.Name]
	t.Fails = found.first(func(c cause.Cause) bool { return c != cause.Role }).Text
	// One active node needs no flooding and no relay, so that change may be the cure.
	doubt := ""
	if was, known := n.cfg.Store.State().Services[d.Name]; t.Fails != "" && known && !was.OneActive() && d.OneActive() {
		fault, _, _ := strings.Cut(t.Fails, ": ") // the advice behind it is for active: all
		doubt = "while all nodes are active, " + fault
		t.Fails = found.first(func(c cause.Cause) bool { return c == cause.Link || c == cause.Route || c == cause.MTU }).Text
	}
	n.mu.Unlock()
	n.stored.mu.Lock()
	from, lead := n.stored.origins.Counts(d), cmp.Or(d.Follows, d.Name)
	by := cluster.Service{Definition: d}
	if d.Follows != "" {
		by = n.cfg.Store.State().Services[lead]
	}
	standsBy := n.stored.startedByHook(by) && active.Node(n.cfg.Store.State(), lead) != n.cfg.Node
	n.stored.mu.Unlock()
	t.OwnChecks = from.Checks == origin.File && (from.InFile.LocalCheck != d.LocalCheck || !slices.Equal(from.InFile.Checks, d.Checks))
	switch {
	case t.Fails != "":
	case standsBy && d.Checked():
		t.Unknown = "its server runs only while it is active"
	case from.Checks == origin.File:
		t.Fails, t.Unknown = n.awaitVerdict(ctx, d.Name)
	case from.Checks == origin.Nowhere:
		t.Fails = cause.LocalCheckText
	default:
		t.Fails, t.Unknown = n.tryStored(ctx, d, d.Checks, hasAddress)
		t.FallbackFails, _ = n.tryStored(ctx, d, d.FallbackChecks, hasAddress)
	}
	if t.Fails == "" && t.Unknown == "" {
		t.Unknown = doubt
	}
	return t
}

// awaitVerdict is for checks of the file, which run already. After a reload they need a moment.
func (n *Node) awaitVerdict(ctx context.Context, service string) (fails, unknown string) {
	if n.cfg.Health == nil {
		return "", ""
	}
	var v health.Verdict
	if !protocol.Await(ctx, 50*time.Millisecond, func() (done bool) {
		v, done = n.cfg.Health.Verdicts()[service]
		return !done || v.State != health.Unknown
	}) {
		return "", noResult
	}
	return v.Reason, ""
}

func (n *Node) tryStored(ctx context.Context, d cluster.Definition, checks []cluster.Check, hasAddress bool) (fails, unknown string) {
	specs, why := n.stored.runnable(n.cfg.Store.State(), checks)
	if why != "" {
		return why, ""
	}
	for _, s := range specs {
		if vip, err := netip.ParseAddr(s.Server()); err == nil && vip == d.Address.Addr() && !hasAddress {
			unknown = fmt.Sprintf("a health check of %s cannot run before the node has that address", vip)
			continue
		}
		switch err := s.TryAt(ctx, located(d)); {
		case err == nil:
		case ctx.Err() != nil:
			return "", noResult
		case mayWait(ctx, s, d):
			unknown = fmt.Sprintf("its server must listen on %s at %s as soon as the node has that address", s.Target, d.Address.Addr())
		default:
			return err.Error(), ""
		}
	}
	return "", unknown
}

// mayWait reports whether a socket check of equal peers may fail only because this node does not have their address yet.
func mayWait(ctx context.Context, s health.Spec, d cluster.Definition) bool {
	asStandby := located(d)
	asStandby.OneActive = true
	return s.Kind == "socket" && !d.OneActive() && s.TryAt(ctx, asStandby) == nil
}
