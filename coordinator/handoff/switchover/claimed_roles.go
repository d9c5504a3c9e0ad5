package switchover

import (
	"time"

	"earshot/coordinator/leader/role"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// A claimant cannot write its roles to the log. So it saves them on its own disk, until the log has them or its peer
// serves. They outlast the claim and the agent (O12).

// ClaimsRole reports whether a claim makes this node the active node of a service. claimed is the state by which the
// node claims, and since is when the claim began.
func (c *Controller) ClaimsRole(claimed *cluster.State, since time.Time, service string) bool {
	lead := claimed.Lead(service)
	notReady := c.Readiness.NotReadyToClaim()
	ready := notReady[lead.Name] == "" && (notReady[service] == "" || lead.EarshotDecides())
	if lead.RoleBy == "" {
		return ready
	}
	facts := role.Logged(claimed, lead, c.Node, false)
	if ready {
		facts.Answer = role.Primary
	}
	st := c.Store.State()
	leaderDecides := st.Index > claimed.Index && st.ClaimEntered(c.Node)
	switch {
	case facts.Incumbent == role.Self, c.memory().Of(lead.Name).Holds(lead):
		facts.Incumbent = role.Self
	case leaderDecides:
		return false
	case lead.Grace > 0 && time.Since(protocol.Latest(since, c.CutOff(lead.Name))) < lead.Grace:
		facts.Incumbent = role.InGrace
	default:
		facts.Incumbent = role.Gone
	}
	return role.Decide(facts).MayServe()
}

func (c *Controller) memory() *role.Memory { return c.Readiness.Memory() }

// claimable reports whether a claim can take this service's own role from the peer.
func claimable(st *cluster.State, v cluster.Service, node string) bool {
	return st.OfTwo(node) && st.Claimable(v) && v.HasOwnRole() && v.Map.At(0).Owner != ""
}

// noteClaimed remembers a role that a claim has opened.
func (in applyInput) noteClaimed(service string) {
	v := in.state.Services[service]
	if claimable(in.state, v, in.node) && v.Map.At(0).Owner != in.node {
		in.ready.Memory().Change(service, func(r *role.Record) { r.ClaimedAt = in.state.Index })
	}
}

// SettleClaims forgets the claimed roles that the log has moved by the kernel's map st, or that no leader could commit.
func (c *Controller) SettleClaims(st *cluster.State) {
	for name, r := range c.memory().All() {
		if r.ClaimedAt == 0 {
			continue
		}
		newest := c.Newest() // a starting agent applies old states first
		moved := st.Index > r.ClaimedAt && !r.Holds(st.Services[name])
		if moved || !claimable(newest, newest.Services[name], c.Node) {
			c.forgetClaim(name)
		}
	}
}

func (c *Controller) forgetClaim(service string) {
	c.memory().Change(service, func(r *role.Record) { r.ClaimedAt = 0 })
	c.Applier.Reapply()
}

// ClaimedRoles names the services whose role this node has taken without the log.
func (c *Controller) ClaimedRoles() (services []string) {
	for name, r := range c.memory().All() {
		if r.ClaimedAt > 0 {
			services = append(services, name)
		}
	}
	return services
}

// YieldRoles gives up the claimed roles, because the peer serves. That includes the connections that the previous
// agent's claim has left: a later claim must not go on with them (I8).
func (c *Controller) YieldRoles() {
	for _, name := range c.ClaimedRoles() {
		c.table.mu.Lock()
		delete(c.inherited, name)
		c.table.mu.Unlock()
		c.forgetClaim(name)
	}
}

// InheritClaim adopts the roles that the previous agent's claim has left open in the kernel, so that their connections
// go on.
func (c *Controller) InheritClaim() error {
	st := c.Newest()
	open, err := c.Applier.OpenBuckets(st.ServiceNames())
	if err != nil {
		return err
	}
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	c.inherited = map[string]uint64{}
	for name, v := range st.Services {
		if v.OneActive() && v.RoleBy != "" && !open[name].Empty() {
			c.inherited[name] = st.Index
		}
	}
	return nil
}

// CutRoles resets the connections of each role that a silent peer may have taken (O11). lapse is the time for which
// this node had no lease. A role with `quorum_loss: fence` needs no cut, because only the log can move it.
func (c *Controller) CutRoles(lapse time.Duration) {
	st := c.Applier.Served()
	c.markOutdated(st, func(lead cluster.Service) bool { return st.Claimable(lead) && lapse > lead.Grace })
}

// DoubtRoles suspends each role that the peer may have taken (O11). unplugged is the time for which this node had no
// link, and 0 ends the doubt. The switch may have failed for both nodes, so the connections are reset only if the peer
// stays silent for the grace.
func (c *Controller) DoubtRoles(unplugged time.Duration) {
	st := c.Applier.Served()
	table := &c.table
	table.mu.Lock()
	defer table.mu.Unlock()
	for name, r := range table.all {
		lead := st.Lead(name)
		mayBeTaken := st.Claimable(lead) && unplugged > lead.Grace && r.stage == serving
		doubted := unplugged > 0 && (r.doubted || mayBeTaken)
		if doubted != r.doubted {
			r.doubted = doubted
			c.Applier.Reapply()
		}
	}
}

// doubted names the services whose role waits for the peer.
func (table *roleTable) doubted() (services []string) {
	table.mu.Lock()
	defer table.mu.Unlock()
	for name, r := range table.all {
		if r.doubted {
			services = append(services, name)
		}
	}
	return services
}

// Doubts reports whether a role waits for the peer.
func (c *Controller) Doubts() bool { return len(c.table.doubted()) > 0 }

// endDoubts cuts the roles whose peer has stayed silent, although clients have reached this node for the grace.
func (c *Controller) endDoubts(st *cluster.State) {
	for _, name := range c.table.doubted() {
		lead := st.Lead(name)
		if time.Since(c.CutOff(lead.Name)) < lead.Grace {
			continue
		}
		c.table.mu.Lock()
		if r := c.table.all[name]; r != nil {
			r.outdated = true
		}
		c.table.mu.Unlock()
	}
}

// CutRole resets the connections of a role that the peer has served (O11).
func (c *Controller) CutRole(service string) {
	c.markOutdated(c.Applier.Served(), func(lead cluster.Service) bool { return lead.Name == service })
}

func (c *Controller) markOutdated(st *cluster.State, outdated func(lead cluster.Service) bool) {
	table := &c.table
	table.mu.Lock()
	defer table.mu.Unlock()
	for name, r := range table.all {
		if outdated(st.Lead(name)) {
			r.outdated = true
			c.Applier.Reapply()
		}
	}
}
