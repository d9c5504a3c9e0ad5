package config

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"earshot/coordinator/readiness"
	"earshot/coordinator/readiness/health"
	"earshot/coordinator/services/servicetext"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// Lines writes a service as the config has it, one "key: value" a line. Keys with their defaults are
// left out, and so is the interface, which each node names itself. A stored value is written if the ports decide
// its default.
func Lines(d cluster.Definition, checks, fallbackChecks []health.Spec) []string {
	usualMAC := spec.DefaultMAC(d.Address.Addr())
	if d.MACMode == macStealth {
		usualMAC = spec.StealthMAC(d.Address.Addr())
	}
	lines := []string{"address: " + d.Address.String()}
	for _, k := range cluster.Keys() {
		isDefault := servicetext.IsDefault(k, d) && !k.FollowsPorts(d)
		isUsualMAC := k.Name == "mac" && d.MAC == usualMAC.String()
		isLeftToCluster := slices.Contains(d.Implied, k.Name) || k.Name == "grace" && d.Grace == 0
		usual := isDefault || isUsualMAC || isLeftToCluster
		if k.Name != "address" && !strings.HasSuffix(k.Name, "check") && !usual && k.Applies(d) {
			lines = append(lines, k.Name+": "+servicetext.YAML(k.Of(d)))
		}
	}
	if len(checks) > 0 {
		lines = append(lines, "check: "+servicetext.YAML(checkValues(checks)))
	}
	if len(fallbackChecks) > 0 {
		lines = append(lines, "fallback_check: "+servicetext.YAML(checkValues(fallbackChecks)))
	}
	return lines
}

// checkValues are checks as the config has them.
func checkValues(all []health.Spec) (values []yaml.Node) {
	for i, c := range readiness.StoredChecks(all) {
		values = append(values, servicetext.Check(c, all[i].Command))
	}
	return values
}
