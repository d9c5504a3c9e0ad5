package main

import (
	"context"
	"slices"

	"earshot/cmd/earshot/config"
	"earshot/coordinator/api"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// missingLeads finds services of the file that follow none which can lead. That is only a warning, because
// without an agent the cluster's services are unknown.
func missingLeads(ctx context.Context, cfg config.Config) (findings []spec.Finding) {
	followers := slices.DeleteFunc(slices.Clone(cfg.Services), func(d cluster.Definition) bool { return d.Follows == "" })
	if len(followers) == 0 {
		return nil
	}
	have, _ := api.NewClient(cfg.Socket).KnownServices(ctx)
	byHand, initial := cfg.ByHand()
	all := map[string]cluster.Definition{}
	for _, d := range slices.Concat(initial, have.Services, byHand.Services) { // the last one counts
		all[d.Name] = d
	}
	for _, d := range followers {
		name := all[d.Name].Follows
		why := whyNoLead(all[name])
		if name != "" && why != "" {
			findings = append(findings, spec.Finding{
				Service: d.Name, What: "it follows " + name + ", which " + why, Severity: spec.Warn,
				Fix: "in `follows`, name a service that has `active: one` and follows no other: the cluster accepts nothing else",
			})
		}
	}
	return findings
}

func whyNoLead(d cluster.Definition) string {
	switch {
	case d.Name == "":
		return "is no service that this node knows"
	case d.Follows != "":
		return "follows " + d.Follows
	case !d.OneActive():
		return "lacks `active: one`"
	}
	return ""
}
