package main

import (
	"slices"
)

// truthful: the status and the pages agree with what clients get.
func (t *trial) truthful() {
	var outages []int // phases of an event that repeats
	for i, s := range t.steps {
		l, ok := t.lastLook(i)
		switch {
		case !ok:
		case s.watch == oneLook && t.failsIn(l):
			outages = append(outages, i)
		case s.watch == oneLook:
		case t.failsIn(l):
			t.judgeOutage(i, l)
		default:
			t.judgeService(i, l)
		}
		if t.isDeath(i) && ok {
			t.judgeDeath(i)
		}
	}
	if len(outages) == 3 && t.worlds[outages[0]].canPage() && !t.pagedIn(0, t.Phases[outages[2]+1].To) {
		t.find(noPage, outages[2], "three outages of %v or more ran no critical %s", repeatedFor, onWarning)
	}
	for _, h := range t.Hooks {
		if h.Hook == onWarning && (t.cell.isRoutine() || t.cell.isHarmless() && h.Critical) {
			t.find(needlessPage, t.phaseAt(h.At), "%s paged for %s at %.1f s", h.Node, h.Code, h.At.Seconds())
		}
	}
}

// judgeOutage is for a phase whose clients fail to its end.
func (t *trial) judgeOutage(i int, l look) {
	w := t.worlds[i]
	if len(l.Statuses) == 0 || slices.ContainsFunc(t.Phases[i].Looks, func(l look) bool { return !t.failsIn(l) }) {
		return
	}
	tells := func(s status) bool {
		if w.effectOn(s.Node).has(agentDead) { // it cannot know what clients get
			return s.Nagios == nagiosCritical
		}
		return s.saysOutage() && (s.Nagios == nagiosCritical || s.Nagios == noNagios)
	}
	denies := func(s status) bool {
		return w.isInformed(s.Node) && (t.isAsAtFirst(s) || whoServes.MatchString(s.Line))
	}
	switch at := slices.IndexFunc(l.Statuses, denies); {
	case at >= 0:
		t.find(hiddenOutage, i, "clients fail, and %s", l.Statuses[at])
	case !slices.ContainsFunc(l.Statuses, tells):
		t.find(understatedOutage, i, "clients fail, and %s", l.Statuses[0])
	case w.canPage() && !t.pagedIn(0, t.Phases[i].To):
		t.find(noPage, i, "an outage of %v ran no critical %s", pageTime, onWarning)
	}
}

// judgeService is for a phase that ends with all clients served.
func (t *trial) judgeService(i int, l look) {
	for _, s := range l.Statuses {
		isCritical := s.Nagios == nagiosCritical && t.cell.isHarmless()
		if t.worlds[i].isInformed(s.Node) && (s.saysOutage() || isCritical) {
			t.find(falseAlarm, i, "all clients are served, and %s", s)
		}
	}
}

// isDeath reports that one node loses its power in a phase, while another one may serve.
func (t *trial) isDeath(i int) bool {
	w, nodes := t.worlds[i], t.Phases[i].Nodes
	dies := len(nodes) == 1 && w.effectOn(nodes[0]).has(off) && !w.effectOn(nodes[0]).has(orderly)
	return dies && !t.worlds[i-1].isDisturbed() && w.someoneMayServe("")
}

// judgeDeath: on_fail runs within the bound, and so also before rare clients come.
func (t *trial) judgeDeath(i int) {
	p := t.Phases[i]
	isInTime := func(h hookRun) bool { return h.Hook == onFail && p.From <= h.At && h.At <= p.Looks[0].From }
	if !slices.ContainsFunc(t.Hooks, isInTime) {
		t.find(noFailHook, i, "%s died, and %s did not run within %v", p.Nodes[0], onFail, t.steps[i].bound)
	}
}

// canPage reports that an agent runs.
func (w world) canPage() bool {
	return slices.ContainsFunc(w.members(), func(n string) bool { return w.answers(n) && !w.effectOn(n).has(agentDead) })
}

// isInformed reports that a node's status should know what clients get. One that reaches no peer speaks for itself,
// unless it is the one that may serve, or all nodes are in the same state.
func (w world) isInformed(node string) bool {
	if w.effectOn(node).has(noPeers) {
		return w.cell.Target == allNodes
	}
	isPeer := func(n string) bool { return n != node && !w.effectOn(n).has(noPeers) }
	return slices.ContainsFunc(w.members(), isPeer) || node != w.witness && w.mayServe(node)
}

// isHarmless reports that no node fails in a cell.
func (c cell) isHarmless() bool {
	return c.event().effect == harmless && c.Course != atBoot && c.Follows != death && c.Follows != serverDeath
}

// isRoutine reports that nothing is left for an operator to do: the event passes within seconds, and all nodes are in.
func (c cell) isRoutine() bool {
	e := c.event()
	isBrief := c.Course == passes && (e.effect == harmless || e.brief == 0) && !e.effect.has(off)
	return isBrief && (c.Follows == nothing || c.Follows == move)
}
