package main

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

// A record is what the lab has seen in one play of a cell. Its times count from the first step.
type record struct {
	Cell string
	// Error names an agent that has ended for good, as after a panic. The play stops there.
	Error string `json:",omitempty"`
	// NotWhole is the status of a site whose set-up has left a node without a part. It has no phases.
	NotWhole string `json:",omitempty"`
	// Lag is the longest time by which the lab itself was late.
	Lag time.Duration
	// Serving are the nodes without the Witness.
	Serving []string
	Witness string `json:",omitempty"`
	// Unicast: a status has shown that mode.
	Unicast  bool `json:",omitempty"`
	Phases   []phase
	Attempts []attempt
	Sessions []session
	Hooks    []hookRun
}

// A phase is a step of the script as it was taken.
type phase struct {
	// Nodes are those that the step has changed. For a move, it is the node that is to serve.
	Nodes []string
	// The change took from From to Changed.
	From, Changed, To time.Duration
	// Leader is the last one that a status has named before.
	Leader string
	// Refusal is the output of a command that has failed.
	Refusal string `json:",omitempty"`
	Looks   []look
}

// isRefused tells a refusal from a command that was still waiting for its move when the lab ended it.
func (p phase) isRefused() bool { return strings.Contains(p.Refusal, "exit status") }

// A look is a time in which each client comes at least once. The statuses were read after it.
type look struct {
	From, To time.Duration
	Statuses []status
}

// A status is what one node says.
type status struct {
	Node, Line string
	Nagios     int
}

// The exit statuses of `earshot status --nagios`, and the value if it has printed nothing.
const (
	nagiosCritical = 2
	noNagios       = -1
)

// isAsAtFirst reports that a status tells of no fault: it is healthy, or has only the site's standing warning.
func (r record) isAsAtFirst(s status) bool {
	beganCalm := len(r.Phases) > 0 && len(r.Phases[0].Nodes) == 0
	isAsThen := beganCalm && !s.saysOutage() && s.faults() == r.Phases[0].Looks[0].Statuses[0].faults()
	return strings.HasPrefix(s.Line, "healthy") || isAsThen
}

// whoServes ends a line that knows of no client that fails. The first two are the words of 0.8.0.
var whoServes = regexp.MustCompile(`[,;] (all clients are served|\S+ serves all clients|[^,;]* (serve|serves|serves alone)|[^,;]*[0-9] serves? \S+)$`)

// faults is the line without who serves, which changes with each move of a role.
func (s status) faults() string { return whoServes.ReplaceAllString(s.Line, "") }

func (s status) saysOutage() bool {
	return strings.HasPrefix(s.Line, "OUTAGE") || strings.HasPrefix(s.Line, "PARTIAL OUTAGE")
}

// An attempt is one request on a new connection.
type attempt struct {
	Client   int
	At, Took time.Duration
	Node     string `json:",omitempty"` // empty if it has failed
}

func (a attempt) failed() bool { return a.Node == "" }

// isLate reports that the first SYN or datagram was not enough.
func (a attempt) isLate() bool { return a.failed() || a.Took >= resendAfter }

// A session is a connection that stays open.
type session struct {
	Node          string
	Opened, Ended time.Duration
	// Fate is empty if it has answered to the end.
	Fate string `json:",omitempty"`
}

// The fates of a session.
const (
	broken = "broken" // by a reset, or closed by the server
	silent = "silent" // its last request got neither an answer nor a reset
)

// A hookRun is one run of on_warning or on_fail.
type hookRun struct {
	At         time.Duration
	Node, Hook string
	// Critical: the warning is critical, or clients fail by the status.
	Critical bool   `json:",omitempty"`
	Code     string `json:",omitempty"`
}

const (
	onWarning = "on_warning"
	onFail    = "on_fail"
)

// tolerated is how many attempts may fail in a phase or a look. One may be unlucky on a lossy link, and a node that
// fails has eight clients or more.
const tolerated = 1

// count counts the attempts that began in a time, and fit.
func (r record) count(from, to time.Duration, fits func(attempt) bool) (count int) {
	for _, a := range r.Attempts {
		if from <= a.At && a.At < to && fits(a) {
			count++
		}
	}
	return count
}

func (r record) failures(from, to time.Duration) int { return r.count(from, to, attempt.failed) }

func (r record) failsIn(l look) bool { return r.failures(l.From, l.To) > tolerated }

// outage counts the seconds in which an attempt began that failed. With rare clients, it counts only those of the looks.
// While no node may serve, the lab waits for a page, and so decides the length. Only the first look counts then.
func (r record) outage(c cell) time.Duration {
	var waits []look
	for i, w := range worlds(c, r) {
		if p := r.Phases[i]; len(p.Looks) > 1 && !w.someoneMayServe("") {
			waits = append(waits, look{From: p.Looks[0].To, To: p.To})
		}
	}
	seconds := map[time.Duration]bool{}
	for _, a := range r.Attempts {
		inWait := slices.ContainsFunc(waits, func(l look) bool { return l.From <= a.At && a.At < l.To })
		if a.failed() && !inWait {
			seconds[a.At.Truncate(time.Second)] = true
		}
	}
	return time.Duration(len(seconds)) * time.Second
}

func (r record) pagedIn(from, to time.Duration) bool {
	return slices.ContainsFunc(r.Hooks, func(h hookRun) bool { return h.Hook == onWarning && h.Critical && from <= h.At && h.At <= to })
}
