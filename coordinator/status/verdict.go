package status

import (
	"cmp"
	"slices"

	"earshot/coordinator/api"
	"earshot/coordinator/status/summary"
	"earshot/coordinator/status/warning"
	"earshot/hashmode"
	"earshot/raftstore/cause"
)

// judge says whether the clients of a service are served. The status, the page, `earshot check`,
// `earshot which` and the metrics all go by it.
//
// A client is served if its bucket has a living owner that can serve, and no warning says otherwise.
func judge(v api.ServiceStatus, warnings []warning.Warning) api.Verdict {
	var why, partly, doubt string
	unserved := bucketsIn(v.Ownerless)
	suspect := checkIsSuspect(v.Name, warnings)
	for _, w := range warnings {
		if w.Is(warning.CannotServe) && w.Subject == v.Name && summary.ShareOf(v, w.Node).Unfit == "" {
			w.Clients = warning.AllClients // the log lacks it, so no other node takes over: a disk may hang
		}
		if w.Clients == warning.NoClients {
			continue
		}
		hit := affectedBuckets(w, v)
		switch {
		case hit.Empty():
		case w.Clients == warning.AllClients:
			unserved = unserved.Union(hit)
			why = cmp.Or(why, w.Text)
		case w.Clients == warning.SomeClients:
			partly = cmp.Or(partly, w.Text)
		default: // also an impact that only a newer agent knows
			doubt = cmp.Or(doubt, w.Text)
		}
	}
	for _, n := range v.Nodes {
		if n.Own == "" || !cause.Of(n.Unfit, false).Row().Fault {
			continue
		}
		ofCheck := n.Cause == cause.Check.Row().Code || n.Cause == cause.Unchecked.Row().Code
		if text := warning.NotReady(v.Name, n.Unfit).On(n.Name).Text; n.PassesFallback || suspect && ofCheck {
			doubt = cmp.Or(doubt, text)
		} else {
			unserved = unserved.Union(bucketsIn(n.Own))
			why = cmp.Or(why, text)
		}
	}
	if v.Refuses {
		unserved = everyBucket(v.Buckets)
	}
	if v.Active != "" && v.ActiveNode == "" {
		unserved = everyBucket(v.Buckets)
		why = cmp.Or(why, "no node is active")
	}
	switch {
	case !unserved.Empty():
		verdict := api.Verdict{Served: api.ServedSome, Unserved: unserved.String(), Why: cmp.Or(why, partly, "no node serves them")}
		if unserved.Len() == v.Buckets {
			verdict.Served = api.ServedNone
		}
		return verdict
	case partly != "":
		return api.Verdict{Served: api.ServedSome, Why: partly}
	case doubt != "":
		return api.Verdict{Served: api.ServedUnknown, Why: doubt}
	}
	return api.Verdict{Served: api.ServedAll}
}

// affectedBuckets returns the buckets of a service that a warning is about.
func affectedBuckets(w warning.Warning, v api.ServiceStatus) hashmode.Set {
	switch {
	case w.About == warning.Service && w.Subject != v.Name, w.About == warning.Address && w.Subject != v.Address:
		return hashmode.Set{}
	case w.Node == "", w.About == warning.Address:
		return everyBucket(v.Buckets)
	}
	return bucketsIn(summary.ShareOf(v, w.Node).Own)
}

// bucketsIn reads a set of the status.
func bucketsIn(text string) hashmode.Set {
	if text == "" {
		return hashmode.Set{}
	}
	set, _ := hashmode.ParseSet(text, hashmode.MaxBuckets) // an agent wrote it
	return set
}

// overall sums up the verdicts of all services.
func overall(services []api.ServiceStatus) string {
	count := map[string]int{}
	for _, v := range services {
		count[v.Verdict.Served]++
	}
	switch {
	case count[api.ServedAll] == len(services):
		return api.ServedAll
	case count[api.ServedNone] == len(services):
		return api.ServedNone
	case count[api.ServedNone]+count[api.ServedSome] > 0:
		return api.ServedSome
	}
	return api.ServedUnknown
}

// conclude gives a status its warnings, and the verdicts that follow.
func conclude(s api.Status, all []warning.Warning) api.Status {
	all = withKeepalivedBlamed(withoutDisproved(withoutContraryAdvice(all)))
	s.Warnings = append([]string{}, warning.Texts(all)...)
	// These were never among the strings, and scripts take an empty list of those for health.
	s.Details = append([]warning.Warning{}, slices.Concat(failedWarning(s), all, switchoverWarnings(s, all), leaseWarnings(s), versionWarning(s.Nodes))...)
	s.Services = slices.Clone(s.Services)
	for i, v := range s.Services {
		s.Services[i].Verdict = judge(v, s.Details)
	}
	s.Cluster.Served = overall(s.Services)
	return s
}

// withVerdict gives all services one verdict. A node without a leader cannot go by its state, which may be old.
func withVerdict(s api.Status, served, why string) api.Status {
	for i, v := range s.Services {
		s.Services[i].Verdict = api.Verdict{Served: served, Why: why}
		if served == api.ServedNone {
			s.Services[i].Verdict.Unserved = everyBucket(v.Buckets).String()
		}
	}
	s.Cluster.Served = served
	return s
}

// withoutContraryAdvice leaves out the warnings that ask to start failed nodes, while a split brain asks to stop them.
func withoutContraryAdvice(all []warning.Warning) []warning.Warning {
	if !slices.ContainsFunc(all, func(w warning.Warning) bool { return w.Is(warning.OtherCluster) }) {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(w warning.Warning) bool { return w.Is(warning.OnlyVote) || w.Is(warning.NoSpareVoter) })
}

// checkIsSuspect reports that all nodes fail the service's check, and that a server only turns it away. A node's own status
// lacks the warnings of its peers, so one node speaks for all.
func checkIsSuspect(service string, all []warning.Warning) bool {
	return slices.ContainsFunc(all, func(w warning.Warning) bool { return w.Is(warning.CheckSuspect) && w.Subject == service })
}

// withoutDisproved leaves out that a service is down, if only a suspect check says so.
func withoutDisproved(all []warning.Warning) []warning.Warning {
	return slices.DeleteFunc(slices.Clone(all), func(w warning.Warning) bool {
		return w.Is(warning.NoReadyNode) && checkIsSuspect(w.Subject, all)
	})
}
