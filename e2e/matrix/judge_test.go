package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	healthy  = "healthy: 2 nodes, all nodes serve, no fault known"
	degraded = "DEGRADED: n1 cannot serve s, n2 serves"
	unsure   = "DEGRADED: n2 is down, clients may be affected"
	outage   = "OUTAGE: s is down"
	refusal  = "earshot out on n1: exit status 1"
	// phaseTime is longer than any bound of these tests.
	phaseTime = 40 * time.Second
)

// A recordBuilder builds a record. It begins as one in which n1 leads, serves all clients and says that it is healthy.
type recordBuilder struct {
	record
	cell cell
}

// newRecordBuilder lets the event hit n1 as the leader and n2 as a follower. What follows hits the other node.
func newRecordBuilder(t *testing.T, name string) *recordBuilder {
	t.Helper()
	c, err := parseCell(name)
	require.NoError(t, err)
	p := &recordBuilder{cell: c, Cell: name, Serving: []string{"n1", "n2"}}
	if c.Nodes == threeNodes {
		p.Serving = append(p.Serving, "n3")
	}
	hit := map[string][]string{leader: {"n1"}, follower: {"n2"}, allNodes: p.Serving}[c.Target]
	var now time.Duration
	for _, s := range c.script() {
		ph := phase{Nodes: hit, From: now, Changed: now, To: now + phaseTime, Leader: "n1"}
		switch s.kind {
		case calm:
			ph.Nodes = nil
		case out, death, serverDeath:
			ph.Nodes = []string{map[bool]string{true: "n2", false: "n1"}[c.Target == leader]}
		}
		if s.watch == noLook {
			ph.To = now + s.least
		} else {
			ph.Looks = []look{{From: ph.To - 2*time.Second, To: ph.To, Statuses: []status{{Node: "n1", Line: healthy}}}}
		}
		for ; now < ph.To; now += 250 * time.Millisecond {
			p.Attempts = append(p.Attempts, attempt{At: now, Node: "n1"})
		}
		p.Phases = append(p.Phases, ph)
	}
	p.Sessions = []session{{Node: "n1", Opened: time.Second, Ended: now}}
	return p
}

// answers has a node answer from some time in a phase on. Without a node, attempts fail.
func (p *recordBuilder) answers(node string, phase int, after time.Duration) {
	for i, a := range p.Attempts {
		if a.At >= p.Phases[phase].From+after {
			p.Attempts[i].Node = node
		}
	}
}

func (p *recordBuilder) failsOver(phase int, after time.Duration) {
	p.answers("", phase, 0)
	p.answers("n2", phase, after)
}

// delays has the attempts of a phase's look take two tries.
func (p *recordBuilder) delays(phase int) {
	for i, a := range p.Attempts {
		if a.At >= p.Phases[phase].Looks[0].From {
			p.Attempts[i].Took = resendAfter
		}
	}
}

func (p *recordBuilder) says(phase int, node, line string, nagios int) {
	p.Phases[phase].Looks[0].Statuses = []status{{Node: node, Line: line, Nagios: nagios}}
}

func (p *recordBuilder) runs(hook string, phase int, after time.Duration, critical bool) {
	p.Hooks = append(p.Hooks, hookRun{Hook: hook, At: p.Phases[phase].From + after, Critical: critical})
}

// tellsOfOutage is what a truthful cluster does while no client is served.
func (p *recordBuilder) tellsOfOutage(phase int) {
	p.answers("", phase, 0)
	p.says(phase, "n1", outage, nagiosCritical)
	p.runs(onWarning, phase, 20*time.Second, true)
}

func (p *recordBuilder) breaks(phase int, after time.Duration) {
	p.Sessions[0].Ended = p.Phases[phase].From + after
	p.Sessions[0].Fate = broken
}

// Each symptom has a play that shows it, and one beside it that does not.
func TestTheJudge(t *testing.T) {
	const (
		s            = time.Second
		serverDies   = "server-dead/multicast/http/2-nodes/local/busy/gateway/lasts/leader/-/nothing/plain"
		quietSite    = "server-dead/multicast/http/2-nodes/local/rare/gateway/lasts/leader/-/nothing/plain"
		allDie       = "server-dead/multicast/http/2-nodes/local/busy/gateway/lasts/all/-/nothing/plain"
		allDieAgain  = "server-dead/multicast/http/2-nodes/local/busy/gateway/repeats/all/-/nothing/plain"
		powerLoss    = "power-loss/multicast/http/3-nodes/local/busy/gateway/lasts/leader/-/nothing/plain"
		shutdown     = "shutdown/multicast/http/3-nodes/local/busy/gateway/lasts/leader/-/nothing/plain"
		voterPauses  = "pause/one/http/2-nodes/local/busy/gateway/lasts/leader/active/nothing/plain"
		pause        = "pause/one-grace/http/3-nodes/local/busy/gateway/passes/leader/active/nothing/plain"
		longPause    = "pause/one-grace/http/3-nodes/local/busy/gateway/lasts/leader/active/nothing/plain"
		switchReboot = "switch-reboot/multicast/http/2-nodes/local/busy/gateway/passes/all/-/nothing/plain"
		uplink       = "second-uplink/multicast/http/2-nodes/routed/busy/gateway/lasts/leader/-/nothing/plain"
		badStandby   = "port-closed/one-grace/http/2-nodes/local/busy/gateway/lasts/follower/standby/out/plain"
		goodStandby  = "ban/one-grace/http/2-nodes/local/busy/gateway/lasts/follower/standby/out/plain"
		filtered     = "port-filtered/one/http/3-nodes/local/busy/gateway/lasts/leader/active/repair/plain"
		lightLoss    = "light-loss/multicast/http/3-nodes/local/busy/gateway/lasts/leader/-/nothing/plain"
		wrongCheck   = "wrong-check/multicast/http/3-nodes/local/busy/gateway/lasts/leader/-/nothing/plain"
		routerDies   = "power-loss/multicast/http/3-nodes/routed/busy/guest-gateway/lasts/follower/-/nothing/plain"
	)
	dies := func(p *recordBuilder) {
		p.failsOver(1, s)
		p.runs(onFail, 1, s, false)
	}
	failsThrice := func(p *recordBuilder) {
		for phase := 1; phase < 6; phase += 2 {
			p.answers("", phase, 0)
			p.answers("n1", phase+1, 0)
		}
	}
	for _, c := range []struct {
		name, cell string
		play       func(*recordBuilder)
		want       symptom
		excused    bool
	}{
		{name: "a failover within the bound", cell: serverDies, play: func(p *recordBuilder) { p.failsOver(1, 4*s) }},
		{name: "a failover after it", cell: serverDies, play: func(p *recordBuilder) { p.failsOver(1, 7*s) }, want: unserved},
		{name: "an outage while no node could serve", cell: allDie, play: func(p *recordBuilder) { p.tellsOfOutage(1) }},
		{name: "an outage while one could", cell: serverDies, play: func(p *recordBuilder) { p.tellsOfOutage(1) }, want: unserved},
		{name: "an outage without a quorum", cell: voterPauses, play: func(p *recordBuilder) { p.tellsOfOutage(1) }},
		{name: "an outage without the router", cell: routerDies, play: func(p *recordBuilder) { p.tellsOfOutage(1) }},
		{name: "the status cannot tell of it", cell: routerDies, play: func(p *recordBuilder) { p.tellsOfOutage(1); p.says(1, "n1", unsure, 1) }, excused: true},
		{name: "a harmless event has no bound", cell: uplink, play: func(p *recordBuilder) { p.answers("", 1, 0); p.answers("n1", 1, 2*s) }, want: unserved},
		{name: "a filter keeps the active node's clients", cell: filtered, play: func(p *recordBuilder) { p.tellsOfOutage(1); p.answers("n1", 2, 0) }, excused: true},
		{name: "the outage outlasts the filter", cell: filtered, play: func(p *recordBuilder) { p.tellsOfOutage(1); p.tellsOfOutage(2) }, want: unserved, excused: true},
		{name: "rare clients wait for a second SYN", cell: quietSite, play: func(p *recordBuilder) { p.failsOver(1, s); p.delays(1) }, want: unserved},
		{name: "they are served at once", cell: quietSite, play: func(p *recordBuilder) { p.failsOver(1, s) }},
		{name: "a dead node's connection is reset", cell: powerLoss, play: func(p *recordBuilder) { dies(p); p.breaks(1, 7*s) }},
		{name: "it hangs", cell: powerLoss, play: func(p *recordBuilder) { dies(p); p.Sessions[0].Fate = silent }, want: noReset},
		{name: "a shutdown fails nobody", cell: shutdown, play: func(p *recordBuilder) { p.Phases[1].Changed += 10 * s; p.answers("n2", 1, 0) }},
		{name: "it fails clients while it drains", cell: shutdown, play: func(p *recordBuilder) { p.Phases[1].Changed += 10 * s; p.failsOver(1, 9*s) }, want: unserved},

		{name: "a reset after the grace", cell: longPause, play: func(p *recordBuilder) { p.failsOver(1, 4*s); p.breaks(1, 4*s) }},
		{name: "a reset within it", cell: longPause, play: func(p *recordBuilder) { p.failsOver(1, 4*s); p.breaks(1, s) }, want: brokenConnection},
		{name: "a hiccup moves the role", cell: pause, play: func(p *recordBuilder) { p.answers("n2", 2, 0) }, want: needlessMove},
		{name: "a switch reboots", cell: switchReboot, play: func(p *recordBuilder) { p.answers("", 1, 0); p.answers("n2", 2, s) }},
		{name: "and costs a connection", cell: switchReboot, play: func(p *recordBuilder) { p.breaks(2, s) }, want: brokenConnection},
		{name: "a harmless event", cell: uplink, play: func(*recordBuilder) {}},
		{name: "it moves a share", cell: uplink, play: func(p *recordBuilder) { p.answers("n2", 1, 3*s) }, want: needlessMove},
		{name: "the move delays a client", cell: uplink, play: func(p *recordBuilder) { p.Attempts[170].Took = s; p.answers("n2", 1, 5*s) }, want: needlessMove},
		{name: "light loss costs a connection", cell: lightLoss, play: func(p *recordBuilder) { p.breaks(1, 9*s) }, want: brokenConnection},
		{name: "a wrong check moves a share", cell: wrongCheck, play: func(p *recordBuilder) { p.answers("n2", 1, 9*s) }},
		{name: "it costs a connection", cell: wrongCheck, play: func(p *recordBuilder) { p.breaks(1, 9*s) }, want: brokenConnection},
		{name: "a refused command does", cell: badStandby, play: func(p *recordBuilder) { p.Phases[2].Refusal = refusal; p.breaks(2, s) }, want: brokenConnection},

		{name: "out is refused for a faulty standby", cell: badStandby, play: func(p *recordBuilder) { p.Phases[2].Refusal = refusal }},
		{name: "out is accepted", cell: badStandby, play: func(p *recordBuilder) { p.tellsOfOutage(2) }, want: unsafeCommand},
		{name: "out moves the role", cell: goodStandby, play: func(p *recordBuilder) { p.answers("n2", 2, 0); p.breaks(2, 0) }},
		{name: "out is refused under healthy", cell: goodStandby, play: func(p *recordBuilder) { p.Phases[2].Refusal = refusal }, want: needlessRefusal},
		{name: "the status shows why", cell: goodStandby, play: func(p *recordBuilder) { p.Phases[2].Refusal = refusal; p.says(1, "n1", degraded, 1) }},

		{name: "an outage under healthy", cell: allDie, play: func(p *recordBuilder) { p.tellsOfOutage(1); p.says(1, "n1", healthy, 0) }, want: hiddenOutage},
		{name: "--nagios only warns of it", cell: allDie, play: func(p *recordBuilder) { p.tellsOfOutage(1); p.says(1, "n1", outage, 1) }, want: understatedOutage},
		{name: "--nagios prints nothing", cell: allDie, play: func(p *recordBuilder) { p.tellsOfOutage(1); p.says(1, "n1", outage, noNagios) }},
		{name: "it does not page", cell: allDie, play: func(p *recordBuilder) { p.tellsOfOutage(1); p.Hooks = nil }, want: noPage},
		{name: "an outage that repeats pages", cell: allDieAgain, play: func(p *recordBuilder) { failsThrice(p); p.runs(onWarning, 3, 5*s, true) }},
		{name: "it never does", cell: allDieAgain, play: failsThrice, want: noPage},
		{name: "OUTAGE while all are served", cell: uplink, play: func(p *recordBuilder) { p.says(1, "n1", outage, nagiosCritical) }, want: falseAlarm},
		{name: "a node that is cut off says it", cell: longPause, play: func(p *recordBuilder) { p.failsOver(1, 4*s); p.says(1, "n1", outage, nagiosCritical) }},
		{name: "a lasting oddity warns", cell: uplink, play: func(p *recordBuilder) { p.runs(onWarning, 1, 20*s, false) }},
		{name: "it is critical", cell: uplink, play: func(p *recordBuilder) { p.runs(onWarning, 1, 20*s, true) }, want: needlessPage},
		{name: "a hiccup pages", cell: pause, play: func(p *recordBuilder) { p.runs(onWarning, 2, 20*s, false) }, want: needlessPage},
		{name: "a death runs no hook", cell: powerLoss, play: func(p *recordBuilder) { p.failsOver(1, s) }, want: noFailHook},

		{name: "an outage while n2 is said to serve", cell: allDie, play: func(p *recordBuilder) { p.tellsOfOutage(1); p.says(1, "n1", degraded, 1) }, want: hiddenOutage},
		{name: "a node gets no part", cell: uplink, play: func(p *recordBuilder) { p.NotWhole, p.Phases = degraded, nil }, want: notWhole},
		{name: "an agent panics", cell: uplink, play: func(p *recordBuilder) { p.Error = "status 2"; p.Phases = p.Phases[:2] }, want: agentEnds},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := newRecordBuilder(t, c.cell)
			c.play(p)
			findings := judge(p.cell, p.record)
			isExcused := slices.ContainsFunc(findings, func(f finding) bool { return f.excuse != nil })
			if gravestUnexcused(findings) != c.want || isExcused != c.excused {
				t.Errorf("want %q, and an excuse: %t; got %q", c.want, c.excused, findings)
			}
		})
	}
}

func TestOutageLeavesOutTheWaitForAPageOnlyIfNoNodeMayServe(t *testing.T) {
	for target, counts := range map[string]bool{"leader": true, "all": false} {
		p := newRecordBuilder(t, "server-dead/multicast/http/2-nodes/local/busy/gateway/lasts/"+target+"/-/nothing/plain")
		p.answers("", 1, 0)
		before, last := p.outage(p.cell), &p.Phases[1]
		p.Attempts = append(p.Attempts, attempt{At: last.To + 5*time.Second})
		last.To += 10 * time.Second
		last.Looks = append(last.Looks, last.Looks[0])
		if after := p.outage(p.cell); before == 0 || (after > before) != counts {
			t.Errorf("%s: an outage of %v is %v with the wait", target, before, after)
		}
	}
}

func TestEachExceptionCitesARule(t *testing.T) {
	var rules strings.Builder
	require.NoError(t, filepath.WalkDir("../../coordinator", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Base(path) != "doc.go" {
			return err
		}
		text, err := os.ReadFile(path)
		rules.Write(text)
		return err
	}))
	for _, e := range exceptions {
		assert.True(t, strings.Contains(rules.String(), "// # "+e.rule+": "), "no rule %s for %q", e.rule, e.limit)
		assert.NotEmpty(t, e.symptoms, e.limit)
		assert.NotContains(t, e.symptoms, agentEnds, e.limit)
	}
}

func TestWhatThePolicyHasChosenIsNoRegression(t *testing.T) {
	for isPolicy, worse := range map[bool]bool{true: false, false: true} {
		today := outcome{findings: []finding{{symptom: unserved, excuse: &exception{isPolicy: isPolicy}}}, outage: time.Minute}
		assert.Equal(t, worse, comparison{outcomes{today}, outcomes{{}}}.isWorse(), "by the policy: %t", isPolicy)
	}
}

func TestASiteThatWasNeverWholeHasNoShorterOutage(t *testing.T) {
	release := outcome{findings: []finding{{symptom: notWhole}}}
	assert.False(t, comparison{outcomes{{outage: time.Minute}}, outcomes{release}}.isWorse())
}
