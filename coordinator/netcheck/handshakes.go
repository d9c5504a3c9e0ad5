package netcheck

import (
	"fmt"
	"slices"
	"strings"

	"earshot/nft/spec"
)

// A Handshake is the result of a test handshake with one port of a node.
type Handshake struct {
	Service string    `json:"service"`
	Port    string    `json:"port"`
	From    string    `json:"from"` // the node that was the client
	Step    spec.Step `json:"step"`
	// Causes says where to look if it has failed.
	Causes string `json:"causes,omitempty"`
	// Named: the service names just this port. Listens: a server on the node takes it.
	Named   bool `json:"named,omitempty"`
	Listens bool `json:"listens,omitempty"`
	// Serves: the node is in, and passes its health check.
	Serves bool `json:"serves,omitempty"`
	// ClientsPass: real clients complete their handshakes there.
	ClientsPass bool `json:"clients_pass,omitempty"`
}

const admitNodes = "if a firewall admits only some clients, admit the nodes' own addresses, too"

func (h Handshake) isUDP() bool { return strings.HasPrefix(h.Port, "udp/") }

// FailedStep words the step at which a handshake fails.
func FailedStep(step spec.Step) string {
	switch step {
	case spec.StepReset:
		return "the SYN gets a reset"
	case spec.StepUnreachable:
		return "the SYN gets an ICMP error"
	case spec.StepNoACK:
		return "the SYN-ACK gets no ACK"
	}
	return "the SYN gets no SYN-ACK"
}

// Handshakes are the findings of the test handshakes: one for each port that passes everywhere, and one for each
// node on which it does not.
func Handshakes(reports []Report) (findings []Finding) {
	type tested struct {
		node     string
		filtered bool
		Handshake
	}
	var ports [][2]string
	results := map[[2]string][]tested{}
	for _, r := range reports {
		for _, h := range r.Handshakes {
			key := [2]string{h.Service, h.Port}
			if results[key] == nil {
				ports = append(ports, key)
			}
			results[key] = append(results[key], tested{r.Node, r.filtered(h), h})
		}
	}
	for _, key := range ports {
		var passed []string
		for _, h := range results[key] {
			if h.Step == spec.StepComplete {
				passed = append(passed, h.node)
			}
		}
		slices.Sort(passed)
		if len(passed) == len(results[key]) {
			what := "another node completes a handshake with"
			if results[key][0].isUDP() {
				what = "another node's datagram passes the firewalls of"
			}
			findings = append(findings, Finding{Severity: spec.OK, Service: key[0],
				What: fmt.Sprintf("%s: %s each node (%s)", key[1], what, strings.Join(passed, ", "))})
		}
		for _, h := range results[key] {
			if h.Step != spec.StepComplete && !h.filtered && (h.Named || len(passed) > 0) { // a port that is closed everywhere is none of the service
				findings = append(findings, h.finding(h.node, len(passed) > 0))
			}
		}
	}
	return findings
}

// filtered reports that the switch does not deliver the cluster MAC from the handshake's client. That has a finding
// of its own, and advice on firewalls would mislead.
func (r Report) filtered(h Handshake) bool {
	return slices.ContainsFunc(r.Heard, func(heard spec.TestResult) bool {
		frames := heard.From[h.From]
		return frames.Broadcast > 0 && frames.Cluster == 0 && r.relayOf(heard.Address) == nil &&
			slices.Contains(strings.Split(heard.Service, ", "), h.Service)
	})
}

func (h Handshake) finding(node string, passesElsewhere bool) Finding {
	f := Finding{
		Severity: spec.Fail, Node: node, Service: h.Service, Mend: h.Causes,
		What: fmt.Sprintf("%s: a handshake from %s fails, %s", h.Port, h.From, FailedStep(h.Step)),
	}
	if h.isUDP() {
		f.What = fmt.Sprintf("%s: a datagram from %s is dropped", h.Port, h.From)
	}
	switch {
	case h.ClientsPass && h.isUDP():
		f.Severity, f.Mend = spec.OK, ""
		f.What += ", but those of clients pass"
	case h.ClientsPass:
		f.Severity, f.Mend = spec.OK, ""
		f.What += ", but those of clients complete"
	case !h.Serves, h.Step == spec.StepReset && !h.Listens && !passesElsewhere: // other findings say that no server runs
		f.Severity = spec.Warn
	case !passesElsewhere:
		f.Note = admitNodes
		if h.isUDP() { // some filters drop only empty datagrams
			f.Severity = spec.Warn
		}
	}
	return f
}
