package status

import (
	"slices"

	"earshot/coordinator/api"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cluster"
)

// This file has the status beside a keepalived: while the virtual IPs move between the two, and when it runs by accident.

// mayBeKeepalived reports that keepalived may have a service's address, so that a missing owner is no outage.
func mayBeKeepalived(st *cluster.State, service string) bool {
	stage, _ := cluster.MigrationIn(st, service)
	return stage == cluster.MigrationPending || stage == cluster.MigrationWithdrawn
}

// withMigration says that a migration or a rollback is under way. While keepalived may serve, the advice of any other
// warning would be wrong.
func withMigration(s api.Status, st *cluster.State) api.Status {
	switch stage, first := latestStage(st); stage {
	case cluster.MigrationPending:
		return withOnly(s, st, warning.Migrating.New("a migration from keepalived is under way"))
	case cluster.MigrationWithdrawn:
		return withOnly(s, st, warning.RollbackUnfinished.New("a rollback to keepalived is under way, without failover: run %s on each node", leaveCommand))
	case cluster.MigrationDraining:
		w := warning.RollbackWaits.New("a rollback to keepalived is under way on %s", first)
		s.Warnings = append(slices.Clone(s.Warnings), w.Text)
		s.Details = append(slices.Clone(s.Details), w)
		if s.Cluster.Survivor == "" {
			s = withNextStep(s, w.Text+": start that node, or run "+leaveCommand+" here")
		}
	}
	return s
}

const leaveCommand = "`earshot leave --to /etc/keepalived/keepalived.conf`"

// withNextStep replaces the advice of a node without a leader, which may be to recover the cluster.
func withNextStep(s api.Status, next string) api.Status {
	if s.Cluster.Trouble != nil {
		trouble := *s.Cluster.Trouble
		trouble.Next = next
		s.Cluster.Trouble = &trouble
	}
	return s
}

// latestStage is the furthest stage of any service. A command changes all of them at once.
func latestStage(st *cluster.State) (latest cluster.MigrationStage, first string) {
	for name := range st.Services {
		if stage, node := cluster.MigrationIn(st, name); stage > latest {
			latest, first = stage, node
		}
	}
	return latest, first
}

// withOnly leaves a status one warning. The verdict stays for a service that the cluster serves for a test.
func withOnly(s api.Status, st *cluster.State, w warning.Warning) api.Status {
	s.Warnings, s.Details = []string{w.Text}, []warning.Warning{w}
	s.Services = slices.Clone(s.Services)
	for i, v := range s.Services {
		stage, _ := cluster.MigrationIn(st, v.Name)
		isUnassigned := bucketsIn(v.Ownerless).Len() == v.Buckets
		if stage == cluster.MigrationWithdrawn || stage == cluster.MigrationPending && isUnassigned {
			s.Services[i].Verdict = api.Verdict{Served: api.ServedUnknown, Why: "keepalived may have the address"}
		}
	}
	s.Cluster.Served = overall(s.Services)
	return withNextStep(s, w.NextStep())
}

// causedByKeepalived are the warnings that its gratuitous ARP brings.
var causedByKeepalived = []warning.Kind{warning.AddressConflict, warning.WrongMAC}

// withKeepalivedBlamed gives the effects of a running keepalived its remedy. Their own would change the service or the network.
func withKeepalivedBlamed(all []warning.Warning) []warning.Warning {
	if !slices.ContainsFunc(all, func(w warning.Warning) bool { return w.Is(warning.KeepalivedRuns) }) {
		return all
	}
	all = slices.Clone(all)
	for i, w := range all {
		if slices.ContainsFunc(causedByKeepalived, w.Is) {
			all[i].Text = w.Node + ": keepalived draws the clients of " + w.Subject + " away from the cluster"
			all[i].Remedy = warning.KeepalivedRuns.Remedy
		}
	}
	return all
}
