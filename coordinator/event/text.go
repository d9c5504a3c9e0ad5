package event

import (
	"cmp"
	"fmt"
	"strings"

	"earshot/internal/text/plain"
	"earshot/internal/text/words"
)

// texts has the words for each type of event.
var texts = map[Type]string{
	Join:     "{node} joined the cluster",
	Leave:    "{node} was removed from the cluster",
	Fail:     "{node} is down",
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
	Lease:    "{node} is up",
	NoLease:  "{node} accepts no new connections",
	Define:   "service {service} was added",
	Change:   "service {service} was changed",
	Remove:   "service {service} was removed",
	Gain:     "{service}: {node} took over {share}",
	Lose:     "{service}: {node} gave up {share}",
	Drain:    "{service}: {node} is draining {share}",
	Drained:  "{service}: {node} finished draining {share}",
	Entry:    "{node} is the entry node of {subject}",
	Active:   "{node} is the active node of {service}",
	Standby:  "{node} is no longer active for {service}",
	Repair:   "{node} repaired rules or addresses that another program had changed",
	Warning:  "warning",
	Cleared:  "resolved",
	Survive:  "{node} serves alone",
	Survived: "{node} stopped serving alone",
	Reload:   "{node} reloaded its config",
	Missed:   "{missed} missed: too many came at once",
	Start:    "the agent of {node} started",
}

// movesFrom replaces texts for an event that names the former nodes.
var movesFrom = map[Type]string{
	Gain:   "{service}: {share} moved from {from} to {node}",
	Active: "{node} is the active node of {service} in place of {from}",
}

const stoppedResponding = "it stopped responding"

// Summary says what happened, without the reason.
func (e Event) Summary() string {
	text, known := texts[e.Type]
	if !known { // from a newer agent
		return strings.Join(strings.Fields(string(e.Type)+" "+e.Node+" "+e.Service), " ")
	}
	if e.From != "" {
		text = cmp.Or(movesFrom[e.Type], text)
	}
	return strings.NewReplacer(
		"{node}", e.Node, "{service}", e.Service, "{subject}", e.Subject, "{from}", e.From,
		"{share}", e.share(), "{missed}", words.Plural(e.Missed, "event"),
	).Replace(text)
}

// share is the part of the clients that an event is about. Events that 0.6.0 or earlier has stored count only buckets.
func (e Event) share() string {
	switch {
	case e.Percent == 0:
		return words.Plural(uint64(e.Count), "bucket")
	case e.Percent < 1:
		return "under 1% of the clients"
	}
	return fmt.Sprintf("%.0f%% of the clients", e.Percent)
}

// Describe says what happened and why.
func (e Event) Describe() string {
	text := e.Summary()
	switch {
	case e.Reason != "":
		text += ": " + plain.Text(e.Reason)
	case e.Type == Fail: // stored by 0.6.0 or earlier
		text += ": " + stoppedResponding
	}
	return text
}
