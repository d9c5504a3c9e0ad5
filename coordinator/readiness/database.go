package readiness

import (
	"fmt"
	"slices"
	"time"

	"earshot/coordinator/leader/role"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness/health"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cluster"
)

// Where the database decides, a check says primary, replica or unknown. The leader gets that answer, and what the node remembers of its past roles.

// Memory is what this node remembers of its roles.
func (n *Node) Memory() *role.Memory { return n.cfg.Memory }

// listens is true unless the server of a database is known to be gone.
func (n *Node) listens(service string) bool {
	v := n.stored.listeners.Verdicts()[service]
	return v.State != health.Failing || v.Alive
}

// answerOf turns a check's verdict into the role of the database.
func (n *Node) answerOf(v cluster.Service, verdict health.Verdict) role.Answer {
	switch {
	case verdict.State == health.Passing:
		return role.Primary
	case verdict.Implied && n.cfg.Memory.Of(v.Name).MayRecover(slices.Contains(v.Barred, n.cfg.Node)):
		return role.Unknown
	case verdict.Replica && (!verdict.FromFile || n.listens(v.Name)): // a file outlasts its server
		return role.Replica
	}
	return role.Unknown
}

const barredBefore = "its database was barred before the cluster was recovered or restored, and may lack writes: " +
	"make it a replica, or run `earshot in` for this node if it has the right data"

// failBarred has a primary fail its check while only this node knows of its bar.
func (n *Node) failBarred(st *cluster.State, verdicts map[string]health.Verdict) {
	for name, verdict := range verdicts {
		if st.Services[name].FollowsPrimary() && verdict.State != health.Failing && n.cfg.Memory.Of(name).Barred {
			verdicts[name] = health.Verdict{State: health.Failing, Reason: barredBefore}
		}
	}
}

// Excused reports that this node fails a check only because its database has another role (rule O4). byCheck is the second
// result of NotReady.
func (n *Node) Excused(st *cluster.State, service string, byCheck map[string]bool) bool {
	v := st.Services[service]
	if _, fails := byCheck[service]; !fails || st.RejectsFlows(service) || v.RoleBy != cluster.RoleByDatabase {
		return fails && v.OneActive() && v.RoleBy == "" && !st.RejectsFlows(service)
	}
	_, verdicts, _, _ := n.verdicts()
	return (verdicts[service].Alive || verdicts[service].State == health.Unknown) && n.listens(service)
}

// WithDatabases adds to this node's roles whether each database is a primary or a replica, and what it has been.
func (n *Node) WithDatabases(roles map[string]protocol.Role) map[string]protocol.Role {
	current := n.cfg.Leased != nil && n.cfg.Leased() // before the state is read: a lease needs the newest map (rule P3)
	if current {
		n.forgetDatabases()
	}
	if len(roles) == 0 {
		return nil
	}
	st, verdicts, _, _ := n.verdicts()
	measured := n.Measure()
	for name, r := range roles {
		v := st.Services[name]
		if !v.FollowsPrimary() {
			continue
		}
		if _, checked := verdicts[name]; !checked && !v.Checked() { // every node can serve, and none is a second primary
			r.Passes = 1
			roles[name] = r
			continue
		}
		answer := n.answerOf(v, verdicts[name])
		if current {
			n.remember(st, v, answer, verdicts[name].Alive && n.listens(name))
		}
		record := n.cfg.Memory.Of(name)
		r.ReplicaIn, r.NeverReplica, r.Trusted = record.ReplicaIn, record.ReplicaIn == 0, record.Trusted
		r.Replica = answer == role.Replica && current // only then does the record have it
		if answer == role.Primary {
			r.Passes = measured[name].Passes
		}
		roles[name] = r
	}
	return roles
}

// remember adds an answer to the node's record. The state must be the newest.
func (n *Node) remember(st *cluster.State, v cluster.Service, answer role.Answer, alive bool) {
	facts := role.Logged(st, v, n.cfg.Node, false)
	n.cfg.Memory.Change(v.Name, func(r *role.Record) {
		r.Barred = r.Barred && !facts.Barred && answer != role.Replica
		switch {
		case answer == role.Primary:
			r.NotePrimary(facts, time.Now())
		case answer == role.Replica:
			r.NoteReplica(facts, role.Tenure(v))
		case !alive:
			r.NoteDown()
		}
	})
}

// forgetDatabases drops the past of services that are gone, or whose role the database does not decide.
func (n *Node) forgetDatabases() {
	for name := range n.cfg.Memory.All() {
		v := n.cfg.Store.State().Services[name]
		if v.FollowsPrimary() {
			continue
		}
		n.cfg.Memory.Change(name, func(r *role.Record) {
			*r = role.Record{ClaimedAt: r.ClaimedAt, StartFailed: r.StartFailed && v.HasOwnRole()}
		})
	}
}

// barWarning says why this node's database gets no clients, and where the newer data is.
func (n *Node) barWarning(st *cluster.State, v cluster.Service) []warning.Warning {
	if !slices.Contains(v.Barred, n.cfg.Node) {
		return nil
	}
	_, verdicts, _, _ := n.verdicts()
	data := newerData(st, v)
	var w warning.Warning
	switch n.answerOf(v, verdicts[v.Name]) {
	case role.Primary:
		w = warning.SecondPrimary.Of(v.Name, "its database is a second primary of %s, and gets no clients: %s", v.Name, data)
	case role.Replica:
		w = warning.Barred.Of(v.Name, "it cannot take %s over until its database has been a replica beside the primary: %s", v.Name, data)
	default:
		w = warning.Barred.Of(v.Name, "it cannot take %s over until its health check shows a replica: %s", v.Name, data)
	}
	return []warning.Warning{w}
}

// newerData says which copy has had the clients last.
func newerData(st *cluster.State, v cluster.Service) string {
	incumbent := v.Map.At(0).Owner
	switch {
	case incumbent == "":
		return "the node with the newer data has left the cluster"
	case st.Index >= role.Tenure(v)+cluster.RecoveryGap: // the lost log may have had a failover
		return fmt.Sprintf("%s was active last, but after `earshot recover` either copy may have writes that the other lacks", incumbent)
	case st.Survives() && st.Claimable(v): // the log may lack a claim
		return fmt.Sprintf("%s was active last, but with quorum_loss: survive either copy may have writes that the other lacks", incumbent)
	}
	return incumbent + " has the newer data, unless it lagged when it was promoted"
}
