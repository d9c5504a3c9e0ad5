package status

import (
	"fmt"
	"slices"
	"time"

	"earshot/coordinator/status/warning"
	"earshot/raftstore/cluster"
)

// outTooLong is more than the usual work on a node takes. The table of warnings and the alert rules name this time.
const outTooLong = 2 * time.Hour

// outWarnings name the nodes that somebody may have forgotten to bring back in.
func outWarnings(st *cluster.State, past Past, now time.Time) (all []warning.Warning) {
	for _, name := range st.NodeNames() {
		if past == nil || !st.Nodes[name].Out || now.Sub(past.OutSince(name)) < outTooLong {
			continue
		}
		w := warning.NodeOut.New("%s has been out for more than %d hours, and serves no client even if all other nodes fail",
			name, int(now.Sub(past.OutSince(name)).Hours()))
		w.Node = name
		w.Remedy = fmt.Sprintf("Run `earshot in %s`, or `earshot leave` on %[1]s if it is not needed.", name)
		all = append(all, w)
	}
	return all
}

// namingIn adds the advice `earshot in` to the warnings of services that no node serves, if a node that is out could.
func namingIn(st *cluster.State, all []warning.Warning) []warning.Warning {
	outages := []warning.Kind{warning.NoOwner, warning.NoEntry, warning.NoReadyNode, warning.FallbackOnly, warning.Refusing}
	for i, w := range all {
		if !slices.ContainsFunc(outages, w.Is) {
			continue
		}
		if node := couldServeIfIn(st, w.Subject); node != "" {
			all[i].Text += fmt.Sprintf("; %s is out, and serves after `earshot in %s`", node, node)
			all[i].Remedy = fmt.Sprintf("Run `earshot in %s`. %s", node, w.Remedy)
		}
	}
	return all
}

// couldServeIfIn names a node that is out, and would get the service's clients. It is empty while another node can have
// them.
func couldServeIfIn(st *cluster.State, service string) string {
	names := st.NodeNames()
	if slices.ContainsFunc(names, func(name string) bool { return st.Nodes[name].Serves(service) }) {
		return ""
	}
	for _, name := range names {
		if !st.Nodes[name].Out {
			continue
		}
		in := st.WithIn(name)
		if in.Nodes[name].Serves(service) && in.Eligible(service)[name] {
			return name
		}
	}
	return ""
}

// inLetsItServe is the advice to a node of which claimsIfIn holds.
const inLetsItServe = "`earshot in` lets this node serve alone"

// claimsIfIn reports that only being out keeps this node from a claim, if the others are gone.
func (c Config) claimsIfIn(st *cluster.State) bool {
	return st.Nodes[c.Name].Out && len(st.ServedAloneBy(c.Name)) > 0 && c.Node.Armed()
}
