package readiness

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/leader/role"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// Trial is what a node finds when it tries a definition that the cluster does not have yet.
type Trial struct {
	// Fails is why the node could not serve. Unknown is why the trial has no result.
	Fails   string `json:"fails,omitempty"`
	Unknown string `json:"unknown,omitempty"`
	// NoServer: a check fails because the server is not there. WrongAnswer: it fails although it is.
	NoServer    bool `json:"no_server,omitempty"`
	WrongAnswer bool `json:"wrong_answer,omitempty"`
	// StandsBy: there is no result, because the server runs only on the active node.
	StandsBy bool `json:"stands_by,omitempty"`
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
	from, own, lead := n.stored.origins.Counts(d), n.stored.file.Own[d.Name], cmp.Or(d.Follows, d.Name)
	by := cluster.Service{Definition: d}
	if d.Follows != "" {
		by = n.cfg.Store.State().Services[lead]
	}
	standsBy := n.stored.startedByHook(by) && role.ActiveNode(n.cfg.Store.State(), lead) != n.cfg.Node
	n.stored.mu.Unlock()
	t.OwnChecks = from.Checks == FromFile && (from.InFile.LocalCheck != d.LocalCheck || !slices.Equal(from.InFile.Checks, d.Checks))
	switch {
	case t.Fails != "":
	case standsBy && (d.Checked() || len(own.Checks) > 0):
		t.Unknown, t.StandsBy = "its server runs only while it is active", true
	case from.Checks == FromFile:
		t.Fails, t.Unknown, t.NoServer = n.awaitVerdict(ctx, d.Name)
		t.NoServer = t.NoServer || t.Fails != "" && from.InFile.LocalCheck && nothingListens(ctx, d)
		t.WrongAnswer = t.Fails != "" && !t.NoServer
	case from.Checks == FromNowhere:
		t.Fails = cause.LocalCheckText
	default:
		t.Fails, t.Unknown, t.NoServer = n.tryStored(ctx, d, d.Checks, own.Checks, hasAddress)
		t.WrongAnswer = t.Fails != "" && !t.NoServer
		t.FallbackFails, _, _ = n.tryStored(ctx, d, d.FallbackChecks, own.FallbackChecks, hasAddress)
	}
	if t.Fails == "" && t.Unknown == "" {
		t.Unknown = doubt
	}
	return t
}

// awaitVerdict is for checks of the file, which run already. After a reload they need a moment.
func (n *Node) awaitVerdict(ctx context.Context, service string) (fails, unknown string, noServer bool) {
	if n.cfg.Health == nil {
		return "", "", false
	}
	var v health.Verdict
	if !protocol.Await(ctx, 50*time.Millisecond, func() (done bool) {
		v, done = n.cfg.Health.Verdicts()[service]
		return !done || v.State != health.Unknown
	}) {
		return "", noResult, false
	}
	return v.Reason, "", v.State == health.Failing && !v.Alive
}

func (n *Node) tryStored(ctx context.Context, d cluster.Definition, checks []cluster.Check, own []health.Spec, hasAddress bool) (fails, unknown string, noServer bool) {
	st := n.cfg.Store.State()
	specs, why := n.stored.runnable(st, checks)
	if why != "" {
		return why, "", false
	}
	for _, s := range append(specs, onNode(own, st.Nodes[n.cfg.Node])...) {
		if vip, err := netip.ParseAddr(s.Server()); err == nil && vip == d.Address.Addr() && !hasAddress {
			unknown = fmt.Sprintf("a health check of %s cannot run before the node has that address", vip)
			continue
		}
		switch err := s.TryAt(ctx, located(d), n.cfg.Programs); {
		case err == nil:
		case ctx.Err() != nil:
			return "", noResult, false
		case mayWait(ctx, s, d):
			unknown = fmt.Sprintf("its server must listen on %s at %s as soon as the node has that address", s.Target, d.Address.Addr())
		default:
			return err.Error(), "", health.FoundNoServer(err) || s.Server() == "" && s.Kind != "socket" && nothingListens(ctx, d)
		}
	}
	return "", unknown, false
}

// nothingListens reports that a service's port has no server. A check by a program does not tell that.
func nothingListens(ctx context.Context, d cluster.Definition) bool {
	return slices.ContainsFunc(listenerCheck(d), func(s health.Spec) bool { return health.FoundNoServer(s.TryAt(ctx, asStandby(d), nil)) })
}

// asStandby locates the checks of a node that does not have the virtual IP.
func asStandby(d cluster.Definition) health.Service {
	s := located(d)
	s.OneActive = true
	return s
}

// mayWait reports whether a socket check of equal peers may fail only because this node does not have their address yet.
func mayWait(ctx context.Context, s health.Spec, d cluster.Definition) bool {
	return s.Kind == "socket" && !d.OneActive() && s.TryAt(ctx, asStandby(d), nil) == nil
}
