package config

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"earshot/coordinator/health"
	"earshot/coordinator/readiness"
	"earshot/internal/servicetext"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// Lines writes a service as the config has it, one "key: value" a line. Keys with their defaults are
// left out, and so is the interface, which each node names itself.
func Lines(d cluster.Definition, checks, fallbackChecks []health.Spec) []string {
	usual := map[string]string{
		"prefix": "0", "mac": spec.DefaultMAC(d.Address.Addr()).String(), "ports": "[]", "nodes": "[]",
		"local_clients": cluster.LocalClientsLocal, "other_ports": cluster.OtherPortsOpen,
		"quorum_loss": cluster.QuorumLossSurvive, "on_fail": cluster.OnFailMoveUDP,
	}
	if d.MACMode == macStealth {
		usual["mac"] = spec.StealthMAC(d.Address.Addr()).String()
	}
	for _, k := range serviceKeys() {
		if k.fallback != "" {
			v := value{loader: newLoader(""), raw: k.fallback}
			usual[k.name] = fmt.Sprint(v.normal(k.kind))
		}
	}
	lines := []string{"address: " + d.Address.String()}
	for _, f := range d.Fields() {
		if text := fmt.Sprint(f.Value); f.Key != "address" && !strings.HasSuffix(f.Key, "check") && text != "" && text != usual[f.Key] {
			lines = append(lines, f.Key+": "+servicetext.YAML(f.Value))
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
