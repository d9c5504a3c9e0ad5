package event

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

// texts has the words for each type of event.
var texts = map[Type]string{
	Join:     "{node} joined the cluster",
	Leave:    "{node} was removed from the cluster",
	Fail:     "{node} failed",
	Stop:     "{node} stopped",
	Back:     "{node} is back",
	Hiccup:   "{node} had a hiccup",
	Out:      "{node} was taken out",
	In:       "{node} was brought back in",
	Sick:     "{node} cannot serve {service}",
	Well:     "{node} can serve {service} again",
	Leader:   "{node} is the leader",
	Quorum:   "{node} has quorum",
	NoQuorum: "{node} lost quorum",
	Lease:    "{node} has a lease",
	NoLease:  "{node} lost its lease and serves no clients",
	Define:   "service {service} was added",
	Change:   "service {service} was changed",
	Remove:   "service {service} was removed",
	Gain:     "{node} took over {buckets}",
	Lose:     "{node} gave up {buckets}",
	Drain:    "{node} is draining {buckets}",
	Drained:  "{node} finished draining {buckets}",
	Entry:    "{node} is the entry node of {subject}",
	Active:   "{node} is the active node of {service}",
	Standby:  "{node} is no longer active for {service}",
	Repair:   "{node} repaired rules or addresses that another program had changed",
	Warning:  "warning",
	Cleared:  "resolved",
	Survive:  "{node} took over all buckets",
	Survived: "{node} ended its takeover of all buckets",
	Reload:   "{node} reloaded its config",
	Missed:   "{missed} missed: too many came at once",
	Start:    "the agent of {node} started",
}

// Summary says what happened, without the reason and the numbers of the buckets.
func (e Event) Summary() string {
	text, known := texts[e.Type]
	if !known { // from a newer agent
		return strings.Join(strings.Fields(string(e.Type)+" "+e.Node+" "+e.Service), " ")
	}
	return strings.NewReplacer(
		"{node}", e.Node, "{service}", e.Service, "{subject}", e.Subject,
		"{buckets}", plural(uint64(e.Count), "bucket")+" of "+e.Service, "{missed}", plural(e.Missed, "event"),
	).Replace(text)
}

// Describe says what happened and why.
func (e Event) Describe() string {
	text := e.Summary()
	if e.Buckets != "" {
		text += " (" + e.Buckets + ")"
	}
	switch {
	case strings.ContainsFunc(e.Reason, unicode.IsControl): // it has users' text, which must not steer a terminal
		text += ": " + strconv.Quote(e.Reason)
	case e.Reason != "":
		text += ": " + e.Reason
	case e.Type == Fail:
		text += ": it did not renew its lease"
	}
	return text
}

func plural(n uint64, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}

var (
	goRequest = regexp.MustCompile(`(?:ask peer: )?(?:Post|Get) "https?://([^/"]*)[^"]*": (?:(?:dial|read|write) tcp \S+ )?`)
	goCall    = regexp.MustCompile(`\b(?:(?:dial|read|write) (?:tcp|udp)[46]? (?:\S+->)?|net/http: |http2: )`)
	goWords   = strings.NewReplacer("context deadline exceeded", "no answer in time", "i/o timeout", "no answer in time", "context canceled", "given up",
		": connect: ", ": ", ": read: ", ": ", ": write: ", ": ", "unexpected EOF", "connection closed", ": EOF", ": connection closed",
		"use of closed network connection", "connection closed")
)

// plain rewords the errors of Go's library in a reason. It goes by the text, because peers send no more.
func plain(reason string) string {
	return goWords.Replace(goCall.ReplaceAllString(goRequest.ReplaceAllString(reason, "$1: "), ""))
}
