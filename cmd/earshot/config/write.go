package config

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"earshot/coordinator/health"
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
			lines = append(lines, f.Key+": "+inOneLine(f.Value))
		}
	}
	if len(checks) > 0 {
		lines = append(lines, "check: "+inOneLine(checkValues(checks)))
	}
	if len(fallbackChecks) > 0 {
		lines = append(lines, "fallback_check: "+inOneLine(checkValues(fallbackChecks)))
	}
	return lines
}

// checkValues are checks as the config has them.
func checkValues(all []health.Spec) []yaml.Node {
	var values []yaml.Node
	for _, s := range all {
		n := yaml.Node{Kind: yaml.MappingNode}
		add := func(key string, value any, given bool) {
			if given {
				k, v := new(yaml.Node), new(yaml.Node)
				k.SetString(key)
				_ = v.Encode(value) // texts, lists of texts, numbers and truths
				n.Content = append(n.Content, k, v)
			}
		}
		add(string(s.Kind), s.Target, s.Command == nil)
		add(string(s.Kind), s.Command, s.Command != nil)
		for _, f := range []struct{ key, value string }{
			{"method", s.Method}, {"host", s.Host}, {"status", s.Status}, {"expect", s.Expect}, {"address", s.Address},
			{"name", s.Name}, {"type", s.Type}, {"transport", s.Transport},
		} {
			add(f.key, f.value, f.value != "")
		}
		add("verify", false, s.Unproved)
		add("redirects", true, s.Redirects)
		add("interval", s.Interval.String(), s.Interval != 0)
		add("timeout", s.Timeout.String(), s.Timeout != 0)
		add("grace", s.Grace.String(), s.Grace != 0)
		add("fall", s.Fall, s.Fall != 0)
		add("rise", s.Rise, s.Rise != 0)
		values = append(values, n)
	}
	return values
}

// inOneLine writes a value as YAML in one line.
func inOneLine(v any) string {
	var n yaml.Node
	if _, isList := v.([]string); !isList {
		if _, isChecks := v.([]yaml.Node); !isChecks {
			v = fmt.Sprint(v)
		}
	}
	_ = n.Encode(v) // it has nothing that cannot be written
	n.Style |= yaml.FlowStyle
	text, _ := yaml.Marshal(&n)
	return strings.TrimSpace(string(text))
}
