// Package netcheck explains what the nodes of a cluster found in their network: whether the frames
// of clients reach every node, what keeps them from a node, and which command fixes that. Each node
// gathers a Report, and Analyse turns all of them into findings. The package does no network access
// itself.
package netcheck

import (
	"net/netip"
	"slices"
	"strings"

	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
)

// A Report has the results of one node.
type Report struct {
	Node string `json:"node"`
	// Heard has the result of the test exchange for each virtual IP.
	Heard []spec.TestResult `json:"heard"`
	// Relayed has a result for each unicast address.
	Relayed []RelayResult `json:"relayed,omitempty"`
	// Handshakes are the test handshakes that other nodes have made with this node.
	Handshakes []Handshake `json:"handshakes,omitempty"`
	// Ignored are the addresses that only this node has, and that its gateway does not answer.
	Ignored []IgnoredAddress `json:"ignored,omitempty"`
	// OneActive says, by service, how it gets one active node and what that costs.
	OneActive map[string]string `json:"one_active,omitempty"`
	// HostKeys are from the node's SSH servers.
	HostKeys []HostKeys `json:"host_keys,omitempty"`
	// Findings are faults of the node's own kernel and settings.
	Findings []Finding `json:"findings"`
	// Links are the node's connections to the other nodes.
	Links []Link `json:"links,omitempty"`
	// Problems are the faults that the node's agent reports in the status.
	Problems []string      `json:"problems,omitempty"`
	Tags     []warning.Tag `json:"tags,omitempty"` // one for each of Problems
	// GatewayFails are the virtual IPs that the gateway keeps asking for, or whose pings have stopped getting its replies.
	GatewayFails []netip.Addr `json:"gateway_fails,omitempty"`
	// Error is the reason why this node has no report.
	Error string `json:"error,omitempty"`
}

// A Link is a try of a node to connect to another one.
type Link struct {
	To      string `json:"to"`
	Address string `json:"address"`
	// Failed: the cluster has declared that node dead.
	Failed bool `json:"failed,omitempty"`
	// Error is empty if the connection was made.
	Error string `json:"error,omitempty"`
}

// A Finding is the result of one check. Programs read it with `earshot check --json`: fields may be
// added, but never change.
type Finding struct {
	// Severity is "ok", "warn" or "fail".
	Severity spec.Severity `json:"severity"`
	// Node is empty if the finding is about the network of all nodes or, without an agent, about
	// this machine.
	Node    string `json:"node,omitempty"`
	Service string `json:"service,omitempty"`
	// What says what was found, in words.
	What string `json:"what"`
	// Mend is the command that fixes it or, if there is none, the next step in words.
	Mend string `json:"mend,omitempty"`
	// Note says where to run the command, and what else would help.
	Note string `json:"note,omitempty"`
}

// FromKernel converts a finding of package nft.
func FromKernel(f spec.Finding) Finding {
	found := Finding{Severity: f.Severity, Service: f.Service, What: f.Text(), Mend: f.Fix}
	if f.Severity == spec.OK {
		found.Mend = ""
	}
	return found
}

// Worst returns the worst severity among findings.
func Worst(findings []Finding) spec.Severity {
	for _, s := range []spec.Severity{spec.Fail, spec.Warn} {
		if slices.ContainsFunc(findings, func(f Finding) bool { return f.Severity == s }) {
			return s
		}
	}
	return spec.OK
}

// Analyse turns the reports of all nodes into findings: first about the network of each service,
// then about each node.
func Analyse(reports []Report) []Finding {
	reports = slices.Clone(reports)
	slices.SortFunc(reports, func(a, b Report) int { return strings.Compare(a.Node, b.Node) })
	var findings []Finding
	for _, service := range servicesOf(reports) {
		findings = append(findings, checkNetwork(service, reports)...)
	}
	findings = slices.Concat(findings, IgnoredAddresses(reports), Detours(reports), Handshakes(reports), NeedOneActive(reports), OtherHostKeys(reports), checkLinks(reports))
	problems := unexplainedProblems(reports)
	for _, r := range reports {
		if r.Error != "" && !unreached(r.Node, reports) {
			findings = append(findings, Finding{
				Severity: spec.Warn, Node: r.Node, What: "no report from this node: " + r.Error,
				Mend: "journalctl -u earshot", Note: "on " + r.Node + ": check whether its agent runs",
			})
		}
		for _, p := range problems[r.Node] {
			findings = append(findings, Finding{Severity: spec.Warn, Node: r.Node, What: p})
		}
		for _, f := range r.Findings {
			f.Node = r.Node
			findings = append(findings, f)
		}
	}
	return withoutFutileUnicast(findings, reports)
}

// unexplainedProblems are the agents' warnings by node, without those whose cause the test has found.
func unexplainedProblems(reports []Report) map[string][]string {
	var found, all []warning.Warning
	for _, f := range MACFaults(reports) {
		found = append(found, warning.MACUnreachable.Of(f.Address.String(), "%s", f.Cause))
	}
	for _, service := range servicesOf(reports) {
		if w, lossy := networkOf(service, reports).lossyPort(); lossy {
			found = append(found, w)
		}
	}
	for _, r := range reports {
		for i, text := range r.Problems {
			w := warning.Warning{Node: r.Node, Text: text}
			if i < len(r.Tags) {
				w.Tag = r.Tags[i]
			}
			all = append(all, w)
		}
	}
	byNode := map[string][]string{}
	for _, w := range warning.Causes(all, found...) {
		byNode[w.Node] = append(byNode[w.Node], w.Text)
	}
	return byNode
}

// unreached reports a node that others cannot reach. Then that is the finding.
func unreached(node string, reports []Report) bool {
	return slices.ContainsFunc(reports, func(r Report) bool {
		return slices.ContainsFunc(r.Links, func(l Link) bool { return l.To == node && l.Error != "" })
	})
}

func servicesOf(reports []Report) []string {
	var names []string
	for _, r := range reports {
		for _, h := range r.Heard {
			names = append(names, h.Service)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
