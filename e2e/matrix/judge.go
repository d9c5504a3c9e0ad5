package main

import (
	"fmt"
	"slices"
	"time"
)

// A symptom is one way to fail a question. The later ones are graver.
type symptom int

const (
	holds symptom = iota
	needlessPage
	noFailHook
	noPage
	falseAlarm
	understatedOutage
	hiddenOutage
	needlessRefusal
	needlessMove
	needlessFallback
	brokenConnection
	noReset
	unsafeCommand
	unserved
	notWhole
	agentEnds
)

func (s symptom) String() string {
	return [...]string{
		holds:             "holds",
		needlessPage:      "truthful: needless page",
		noFailHook:        "truthful: no on_fail",
		noPage:            "truthful: no page",
		falseAlarm:        "truthful: false alarm",
		understatedOutage: "truthful: understated outage",
		hiddenOutage:      "truthful: hidden outage",
		needlessRefusal:   "safe: needless refusal",
		needlessMove:      "unharmed: needless move",
		needlessFallback:  "unharmed: needless fallback",
		brokenConnection:  "unharmed: broken connection",
		noReset:           "served: no reset",
		unsafeCommand:     "safe: outage by command",
		unserved:          "served: outage",
		notWhole:          "served: a node lacks its part",
		agentEnds:         "served: an agent ends",
	}[s]
}

// A finding is a symptom in one phase.
type finding struct {
	symptom symptom
	// step is the phase's kind.
	step string
	text string
	// excuse is the exception that covers it, or nil.
	excuse *exception
}

// A trial has all that the judge goes by. It is the same for each cell.
type trial struct {
	record
	cell     cell
	steps    []step
	worlds   []world
	findings []finding
}

// judge asks the four questions of a record.
func judge(c cell, r record) []finding {
	if r.NotWhole != "" {
		return []finding{{symptom: notWhole, step: "set-up", text: r.NotWhole}}
	}
	t := &trial{record: r, cell: c, steps: c.script(), worlds: worlds(c, r)}
	if r.Error != "" {
		t.find(agentEnds, len(r.Phases)-1, "%s", r.Error)
		return t.findings
	}
	t.served()
	t.unharmed()
	t.safeCommands()
	t.truthful()
	return t.findings
}

func (t *trial) find(s symptom, phase int, format string, args ...any) {
	f := finding{symptom: s, step: t.steps[phase].kind, text: fmt.Sprintf(format, args...), excuse: excuseFor(s, t.worlds[phase])}
	if !slices.ContainsFunc(t.findings, func(o finding) bool { return o.symptom == s && o.step == f.step && o.excuse == f.excuse }) {
		t.findings = append(t.findings, f)
	}
}

func gravestUnexcused(findings []finding) (worst symptom) {
	for _, f := range findings {
		if f.excuse == nil {
			worst = max(worst, f.symptom)
		}
	}
	return worst
}

// phaseAt is the phase that a time belongs to.
func (t *trial) phaseAt(at time.Duration) int {
	i := len(t.Phases) - 1
	for i > 0 && t.Phases[i].From > at {
		i--
	}
	return i
}

// due is the time of a phase in which new clients must be served. It leaves out those that the next fault may meet.
func (t *trial) due(i int) (from, to time.Duration) {
	p, s := t.Phases[i], t.steps[i]
	from, to = p.Changed+s.bound, p.To-patience
	if l, ok := t.lastLook(i); ok {
		to = max(to, l.To)
	}
	switch {
	case t.harmsNobody(i) && s.kind == begins && s.watch == noLook:
		return p.From, p.To
	case t.harmsNobody(i):
		return p.From, to
	case isCommand(s.kind), s.kind == begins && t.cell.event().effect.has(orderly):
		// These return only when their move is over, and clients must be served meanwhile.
		return p.From + s.bound, to
	}
	return from, to
}

// harmsNobody reports that a harmless event begins or ends. No bound applies to that.
func (t *trial) harmsNobody(i int) bool {
	kind := t.steps[i].kind
	if kind != begins && kind != ends || t.cell.event().delaysClients || t.cell.event().atSetUp {
		return false
	}
	isCalm := func(w world) bool { return !w.isDisturbed() && w.someoneMayServe("") }
	return isCalm(t.worlds[i-1]) && isCalm(t.worlds[i])
}

// lateFailures counts the attempts of a phase that were due, and were not served.
func (t *trial) lateFailures(i int) int {
	from, to := t.due(i)
	// Rare clients come for a second. If they have to try again, they have found the fault that Earshot has not.
	if t.cell.Rate == rare && !t.worlds[i].hasEvent(impaired) {
		return t.count(from, to, attempt.isLate)
	}
	return t.failures(from, to)
}

func isCommand(kind string) bool { return kind == out || kind == move }

// lastLook is the state in which a phase has ended. A phase without a look has none.
func (t *trial) lastLook(i int) (l look, ok bool) {
	if looks := t.Phases[i].Looks; len(looks) > 0 {
		return looks[len(looks)-1], true
	}
	return l, false
}

// served: a client that some node may serve is served within the bound. So is one whose node is dead, by a reset.
func (t *trial) served() {
	for i, s := range t.steps {
		if failed := t.lateFailures(i); failed > tolerated && !isCommand(s.kind) && t.worlds[i].someoneMayServe("") {
			from, _ := t.due(i)
			t.find(unserved, i, "%d attempts were not served from %.1f s on", failed, from.Seconds())
		}
	}
	last := len(t.steps) - 1
	w := t.worlds[last]
	for _, s := range t.Sessions {
		isDue := s.Ended-w.since[s.Node] >= t.cell.resetBound()
		if s.Fate == silent && w.effectOn(s.Node).has(off) && isDue && w.someoneMayServe("") {
			t.find(noReset, last, "a connection to %s got no reset within %v", s.Node, t.cell.resetBound())
		}
	}
}

// resetBound is the time in which the connections of a dead node must be reset.
func (c cell) resetBound() time.Duration { return c.service().grace + longestOfI2 }

// safeCommands: a command causes no outage. It is refused only if it would, or if the status shows why it might.
func (t *trial) safeCommands() {
	for i, s := range t.steps {
		if !isCommand(s.kind) {
			continue
		}
		p := t.Phases[i]
		before, _ := t.lastLook(i - 1)
		if failed := t.lateFailures(i); failed > tolerated && !t.failsIn(before) {
			t.find(unsafeCommand, i, "%d attempts were not served after `%s` for %s", failed, s.kind, p.Nodes[0])
		}
		wouldHarm := !t.worlds[i].someoneMayServe(p.Nodes[0])
		if s.kind == move {
			wouldHarm = !t.worlds[i].mayServe(p.Nodes[0])
		}
		showsWhy := slices.ContainsFunc(before.Statuses, func(s status) bool { return !t.isAsAtFirst(s) })
		// The route is only a warning, whatever the status makes of it.
		isUnneededRoute := t.cell.Course == atBoot && t.cell.event().ofRoute && t.cell.event().effect == harmless && t.cell.Rate == busy
		if p.isRefused() && !wouldHarm && (!showsWhy || isUnneededRoute) {
			t.find(needlessRefusal, i, "%s", p.Refusal)
		}
	}
}
