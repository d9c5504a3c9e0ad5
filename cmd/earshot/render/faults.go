package render

import (
	"fmt"
	"slices"
	"strings"

	"earshot/coordinator/api"
	"earshot/coordinator/status/summary"
	"earshot/coordinator/status/warning"
	"earshot/internal/text/words"
	"earshot/raftstore/cause"
)

// A fault is one thing that is wrong, however many warnings it has brought. The status and the page show each once.
type fault struct {
	warning.Warning
	// Consequences say what it means for this cluster. One that is no warning of its own has only a text.
	Consequences []warning.Warning
	Next         string
}

func (f fault) color() color {
	if f.Severity == warning.Critical || f.Is(warning.NodeFailed) {
		return red
	}
	return yellow
}

func (f fault) lines() (all []string) {
	for _, w := range slices.Insert(slices.Clone(f.Consequences), 0, f.Warning) {
		if w.Code != "" {
			w.Text += " [" + w.Code + "]"
		}
		all = append(all, w.Text)
	}
	if f.Next != "" {
		all = append(all, "next: "+f.Next)
	}
	return all
}

func remark(format string, args ...any) warning.Warning {
	return warning.Warning{Text: fmt.Sprintf(format, args...)}
}

// faults lists what is wrong, the most urgent first. A next step stands only under the first fault that has it.
func (r *statusText) faults() (all []fault) {
	warnings := r.Details
	if r.hasTrouble() && !summary.IsMigrating(r.Status) {
		all = append(all, r.trouble())
		warnings = r.besideTrouble()
	}
	var advised []string
	for _, w := range together(summary.ByUrgency(r.withCauses(warnings))) {
		if summary.FollowsFromDeath(r.Status, w) {
			continue
		}
		f := fault{Warning: w, Consequences: r.consequences(w)}
		namesCommand := strings.Contains(w.Text, "`earshot ") // then its text has the step
		if step := w.NextStep(); w.Code != "" && !namesCommand && !slices.Contains(advised, step) {
			f.Next = step
			advised = append(advised, step)
		}
		all = append(all, f)
	}
	return all
}

// consequences says what a warning means for the clients, if its text does not.
func (r *statusText) consequences(w warning.Warning) (all []warning.Warning) {
	switch {
	case w.Is(warning.NodeFailed):
		all = r.graces()
		for _, other := range r.Details {
			if summary.FollowsFromDeath(r.Status, other) {
				all = append(all, other)
			}
		}
	case w.Is(warning.CannotServe) && r.Cluster.Served == api.ServedAll:
		all = append(all, r.withoutServer(w.Subject))
	}
	return all
}

// withoutServer says what it means for a service that a node cannot serve it.
func (r *statusText) withoutServer(service string) warning.Warning {
	v := r.serviceNamed(service)
	mayTakeOver := func(n api.ShareStatus) bool { return n.Role == api.RoleStandby && n.Unfit == "" }
	switch {
	case !oneActive(v):
		return remark("other nodes serve its clients")
	case v.RoleBy == "" && !slices.ContainsFunc(v.Nodes, mayTakeOver): // with role_by, a standby's check may fail by design
		return remark("%s is active, and no standby can take %s over", v.ActiveNode, service)
	}
	return remark("%s is active", v.ActiveNode)
}

func (r *statusText) serviceNamed(name string) api.ServiceStatus {
	if i := slices.IndexFunc(r.Services, func(v api.ServiceStatus) bool { return v.Name == name }); i >= 0 {
		return r.Services[i]
	}
	return api.ServiceStatus{}
}

// graces says when the connections of failed nodes will be reset.
func (r *statusText) graces() (all []warning.Warning) {
	for _, n := range r.Nodes {
		keeps, left := false, int64(0)
		for _, v := range r.Services {
			s := summary.ShareOf(v, n.Name)
			keeps = keeps || n.State == api.StateFailed && s.Drain != "" && !oneActive(v)
			left = max(left, s.DrainLeftMS)
		}
		switch {
		case !keeps:
		case left >= 1000:
			all = append(all, remark("the connections of %s are reset in %s, unless it returns", n.Name, roughly(left)))
		default: // a grace waits while no client comes
			all = append(all, remark("the connections of %s are not reset yet, in case it returns", n.Name))
		}
	}
	return all
}

// withCauses rewords the warnings cannot_serve: one for the services that a node cannot serve for the same reason, and a
// check's error with what it is. The agents' own sentence cannot change, because all releases send it.
func (r *statusText) withCauses(warnings []warning.Warning) (all []warning.Warning) {
	type reason struct{ node, why string }
	services, at := map[reason][]string{}, map[reason]int{}
	for _, w := range warnings {
		why, isUnfit := strings.CutPrefix(w.Text, warning.NotReady(w.Subject, "").On(w.Node).Text)
		if !isUnfit {
			all = append(all, w)
			continue
		}
		switch summary.ShareOf(r.serviceNamed(w.Subject), w.Node).Cause {
		case cause.Check.Row().Code:
			why = "health check failed: " + why
			w.Remedy = "Start or repair the server, and the node returns by itself."
		case cause.Link.Row().Code:
			w.Remedy = "Repair the link or the interface, and the node returns by itself."
		}
		k := reason{w.Node, why}
		if services[k] == nil {
			at[k] = len(all)
			all = append(all, w)
		}
		services[k] = append(services[k], w.Subject)
		all[at[k]].Text = warning.NotReady(words.Some(services[k], 8), why).On(w.Node).Text
	}
	return all
}

// warnsOf reports whether a fault says why a node cannot serve a service.
func (r *statusText) warnsOf(node, service string) bool {
	return slices.ContainsFunc(r.Details, func(w warning.Warning) bool {
		return w.Is(warning.CannotServe) && w.Node == node && w.Subject == service
	})
}

// together makes one warning of those that several nodes have alike.
func together(all []warning.Warning) []warning.Warning {
	type alike struct {
		code, text string
		ofNode     bool
	}
	var once []warning.Warning
	nodes := map[alike][]string{}
	key := func(w warning.Warning) alike {
		text, ofNode := strings.CutPrefix(w.Text, w.Node+": ")
		return alike{w.Code, text, ofNode}
	}
	for _, w := range all {
		k := key(w)
		if nodes[k] == nil {
			once = append(once, w)
		}
		if !slices.Contains(nodes[k], w.Node) {
			nodes[k] = append(nodes[k], w.Node)
		}
	}
	for i, w := range once {
		if k := key(w); k.ofNode {
			once[i].Text = strings.Join(nodes[k], ", ") + ": " + k.text
		}
	}
	return once
}
