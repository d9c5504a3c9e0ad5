package health

import (
	"encoding/json"
	"errors"
	"regexp"
	"strings"
)

// A database fails its check as a replica, but also while it starts, recovers or is overloaded. Only a replica is known
// to follow another node's data. So an answer that leaves a doubt does not count as a replica's.

// wrongAnswer is the failure of an attempt that got a complete answer.
type wrongAnswer struct {
	error
	text  string      // the body, output or content
	unmet expectation // none if the status was wrong
	// signal: the answer means "replica" by convention, without a text.
	signal bool
}

func (w wrongAnswer) Unwrap() error { return w.error }

const (
	replicaWords = `replica|(?:hot[ _-])?standby|slave|secondary|follower|read[ _-]?only`
	primaryWords = `primary|master|leader`
)

var (
	replicaWord = regexp.MustCompile(`^(?:` + replicaWords + `)$`)
	// roleLine matches "slave", `1) "slave"`, "role:slave", "this node is a standby." and "replica of n2".
	roleLine = regexp.MustCompile(`^(?:1\) |(?:.* )?(?:role|mode|state|status) ?[:=] ?|.* (?:is|am|as) (?:an? |the |in )?)?` +
		`"?(` + replicaWords + `|` + primaryWords + `)"?(?: mode| node| server| replica)?(?:[.!]?|(?:,| of| \().*)$`)
	// trouble matches a word of an error message, but no part of a name or of a field such as "loading:0".
	trouble = regexp.MustCompile(`(?:^|[\s(])(?:err|error|fatal|panic|failed|refused|denied|cannot|can't|could not|unable|unknown|` +
		`timeout|timed out|too many|down|stopped|not running|starting|recovering|loading|loading:1)[:,.!)]*(?:\s|$)`)
	// decoration matches what psql and mysql print around a result.
	decoration = regexp.MustCompile(`^(?:[-+]*|\(1 row\)|\*+ 1\. row \*+|-\[ record 1 \][-+]*|warning: .*|\S+: (?:\[warning\]|deprecated) .*)$`)
	// verticalVariable matches the labels of a variable and its value, as mysql prints them for \G.
	verticalVariable = regexp.MustCompile(`^variable_name: (\S+)\nvalue: `)
	// truthValue matches a result of one value, below a heading or after the name of its variable.
	truthValue = regexp.MustCompile(`^(?:.*\n)?(?:\S*(?:read_only|recovery|standby)[\s:|]+)?(t|f|0|1|on|off|true|false|yes|no)$`)
)

// saysReplica reports whether a failure is a running database's answer that it is no primary.
func saysReplica(failure error) bool {
	var answer wrongAnswer
	if !errors.As(failure, &answer) {
		return false
	}
	if answer.signal {
		return true
	}
	text := strings.ToLower(answer.text)
	var patroni struct{ State, Role string }
	err := json.Unmarshal([]byte(text), &patroni)
	if err == nil {
		runs := patroni.State == "running" || patroni.State == ""
		return runs && replicaWord.MatchString(patroni.Role)
	}
	text = undecorated(text)
	if trouble.MatchString(text) {
		return false
	}
	// Before the roles: the heading of a value may be "read_only".
	if value := truthValue.FindStringSubmatch(text); value != nil {
		return answer.unmet.rejects(value[1])
	}
	// The first role counts: a primary goes on to list its replicas.
	for line := range strings.SplitSeq(text, "\n") {
		if role := roleLine.FindStringSubmatch(line); role != nil {
			return replicaWord.MatchString(role[1])
		}
	}
	return false
}

func undecorated(text string) string {
	var lines []string
	for line := range strings.Lines(text) {
		line = strings.Trim(line, "| \t\r\n")
		if !decoration.MatchString(line) {
			lines = append(lines, line)
		}
	}
	return verticalVariable.ReplaceAllString(strings.Join(lines, "\n"), "$1 ")
}

// rejects reports whether a value is the wrong one. A primary's value fails, too, if a warning precedes it.
func (e expectation) rejects(value string) bool {
	for _, form := range []string{value, value + "\n", " " + value + "\n", strings.ToUpper(value) + "\n"} {
		if e.in([]byte(form), "") == nil {
			return false
		}
	}
	return true
}
