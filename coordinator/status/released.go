package status

import (
	"slices"
	"strings"

	"earshot/coordinator/api"
	"earshot/internal/warning"
)

// Complete adds typed warnings and verdicts to the status of an agent of 0.3.0 or earlier. Any other status stays as it
// is.
func Complete(s api.Status) api.Status {
	if s.Cluster.Served != "" {
		return s
	}
	known := slices.Concat(releasedVoteWarnings(s.Warnings), restartWarnings(s.Nodes))
	var texts []string
	for _, n := range s.Nodes {
		for _, w := range warning.Untyped.Each(n.Problems) {
			known = append(known, w.On(n.Name))
			texts = append(texts, w.On(n.Name).Text)
		}
	}
	for _, v := range s.Services {
		known = append(known, releasedServiceWarnings(v)...)
	}
	if !s.Cluster.Quorum && len(s.Warnings) > 0 { // the first one says why
		known = append(known, withoutLeader(s.Cluster).New("%s", s.Warnings[0]))
	}
	released := s.Warnings
	texts = slices.DeleteFunc(texts, func(text string) bool { return slices.Contains(released, text) })
	s = conclude(s, warning.Recognize(slices.Concat(released, texts), known))
	s.Warnings = released
	return s
}

// releasedServiceWarnings are the warnings that such an agent may have of a service, in its words.
func releasedServiceWarnings(v api.ServiceStatus) []warning.Warning {
	all := []warning.Warning{
		warning.NoOwner.Of(v.Name, "service %s: no node serves buckets %s", v.Name, v.Ownerless),
		warning.Refusing.Of(v.Name, "service %s: no node can serve it: new flows are refused", v.Name),
	}
	for _, n := range v.Nodes {
		if n.Unfit != "" {
			all = append(all, warning.Unfit(v.Name, n.Unfit).On(n.Name))
		}
	}
	return all
}

// releasedVoteWarnings finds the warnings about votes among the texts of such an agent.
func releasedVoteWarnings(texts []string) (all []warning.Warning) {
	for _, text := range texts {
		switch {
		case strings.Contains(text, " has the only vote: "):
			all = append(all, warning.OnlyVote.New("%s", text))
		case strings.Contains(text, "): one more failure stops the cluster"):
			all = append(all, warning.NoSpareVoter.New("%s", text))
		case strings.Contains(text, "): nothing can be changed, and leases end"):
			all = append(all, warning.MajorityFailed.New("%s", text))
		}
	}
	return all
}
