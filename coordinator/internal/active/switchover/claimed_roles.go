package switchover

import (
	"time"

	"earshot/coordinator/internal/role"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// A claimant cannot write its roles to the log. It keeps them until the log has them or its peer serves, also while
// the claim has lapsed or no agent runs (rule O12).

// ClaimsRole reports whether a claim makes this node the active one.
func (a *Controller) ClaimsRole(claimed *cluster.State, since time.Time, service string) bool {
	lead := claimed.Lead(service)
	notReady, _ := a.Readiness.NotReady()
	ready := notReady[lead.Name] == "" && (notReady[service] == "" || lead.EarshotDecides())
	if lead.RoleBy == "" {
		return ready
	}
	facts := role.Logged(claimed, lead, a.Node, false)
	if ready {
		facts.Answer = role.Primary
	}
	st := a.Store.State()
	leaderDecides := st.Index > claimed.Index && st.ClaimEntered(a.Node)
	switch {
	case facts.Incumbent == role.Self, a.memory().Of(lead.Name).Holds(lead):
		facts.Incumbent = role.Self
	case leaderDecides:
		return false
	case lead.Grace > 0 && time.Since(protocol.Latest(since, a.CutOff(lead.Name))) < lead.Grace:
		facts.Incumbent = role.InGrace
	default:
		facts.Incumbent = role.Gone
	}
	return role.Decide(facts).MayServe()
}

func (s *Controller) memory() *role.Memory { return s.Readiness.Memory() }

// claimable reports whether a claim can take this service's own role from the peer.
func claimable(st *cluster.State, v cluster.Service, node string) bool {
	return st.OfTwo(node) && st.Claimable(v) && v.HasOwnRole() && v.Map.At(0).Owner != ""
}

// noteClaimed remembers a role that a claim has opened.
func (t turn) noteClaimed(service string) {
	v := t.state.Services[service]
	if claimable(t.state, v, t.node) && v.Map.At(0).Owner != t.node {
		t.ready.Memory().Change(service, func(r *role.Record) { r.ClaimedAt = t.state.Index })
	}
}

// SettleClaims forgets the claimed roles that the kernel's map has moved, or that no leader could enter.
func (a *Controller) SettleClaims(st *cluster.State) {
	for name, r := range a.memory().All() {
		if r.ClaimedAt == 0 {
			continue
		}
		newest := a.newest() // a starting agent applies old states first
		moved := st.Index > r.ClaimedAt && !r.Holds(st.Services[name])
		if moved || !claimable(newest, newest.Services[name], a.Node) {
			a.forgetClaim(name)
		}
	}
}

func (a *Controller) forgetClaim(service string) {
	a.memory().Change(service, func(r *role.Record) { r.ClaimedAt = 0 })
	a.Applier.Reapply()
}

// ClaimedRoles names the services whose role this node has taken without the log.
func (n *Controller) ClaimedRoles() (services []string) {
	for name, r := range n.memory().All() {
		if r.ClaimedAt > 0 {
			services = append(services, name)
		}
	}
	return services
}

// YieldRoles gives them up, because the peer serves.
func (n *Controller) YieldRoles() {
	for _, name := range n.ClaimedRoles() {
		n.forgetClaim(name)
	}
}

// InheritClaim goes on with the roles that the claim of the process before has left open.
func (a *Controller) InheritClaim() error {
	st := a.newest()
	open, err := a.Applier.OpenBuckets(st.ServiceNames())
	if err != nil {
		return err
	}
	a.inherited = map[string]uint64{}
	for name, v := range st.Services {
		if v.OneActive() && v.RoleBy != "" && !open[name].Empty() {
			a.inherited[name] = st.Index
		}
	}
	return nil
}

// CutRoles ends the connections of each role that a silent peer may have taken, while this node was without a lease for
// so long (rule O11). A role with fence needs no cut: only the log can move it, or give it back.
func (n *Controller) CutRoles(lapse time.Duration) {
	st := n.Applier.Served()
	n.cutPosts(st, func(lead cluster.Service) bool { return st.Claimable(lead) && lapse > lead.Grace })
}

// DoubtRoles closes each role that the peer may have taken while this node had no link for so long. The switch may have
// failed for both nodes, so the connections are reset only if the peer stays silent for the grace (rule O11). 0 ends the doubt.
func (n *Controller) DoubtRoles(unplugged time.Duration) {
	st := n.Applier.Served()
	ps := &n.posts
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for name, p := range ps.all {
		lead := st.Lead(name)
		mayBeTaken := st.Claimable(lead) && unplugged > lead.Grace && p.stage == serving
		doubted := unplugged > 0 && (p.doubted || mayBeTaken)
		if doubted != p.doubted {
			p.doubted = doubted
			n.Applier.Reapply()
		}
	}
}

// doubted names the services whose role waits for the peer.
func (ps *posts) doubted() (services []string) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for name, p := range ps.all {
		if p.doubted {
			services = append(services, name)
		}
	}
	return services
}

// Doubts reports whether a role waits for the peer.
func (a *Controller) Doubts() bool { return len(a.posts.doubted()) > 0 }

// endDoubts cuts the roles whose peer has stayed silent, although clients have reached this node for the grace.
func (a *Controller) endDoubts(st *cluster.State) {
	for _, name := range a.posts.doubted() {
		lead := st.Lead(name)
		if time.Since(a.CutOff(lead.Name)) < lead.Grace {
			continue
		}
		a.posts.mu.Lock()
		a.posts.all[name].outdated = true
		a.posts.mu.Unlock()
	}
}

// CutRole ends the connections of a role that the peer has served.
func (n *Controller) CutRole(service string) {
	n.cutPosts(n.Applier.Served(), func(lead cluster.Service) bool { return lead.Name == service })
}

func (n *Controller) cutPosts(st *cluster.State, outdated func(lead cluster.Service) bool) {
	ps := &n.posts
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for name, p := range ps.all {
		if outdated(st.Lead(name)) {
			p.outdated = true
			n.Applier.Reapply()
		}
	}
}
