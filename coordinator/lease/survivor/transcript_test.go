package survivor

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// What a Survivor has its agent do. These texts are events of a transcript, and the arguments of fails and takes.
const (
	startClaim   = "start claim"
	writeRules   = "write rules of claim"
	serveByClaim = "serve by claim"
	renewLease   = "renew claim"
	revokeLease  = "revoke lease"
	restoreRules = "restore rules of map"
	yieldRoles   = "yield roles"
	endClaim     = "end claim"

	sendBeacon   = "send beacon"
	readBeacons  = "read beacons"
	pollPeers    = "read standings"
	probeKernel  = "probe"
	callByTCP    = "call peer by TCP"
	watchClients = "watch clients"
	announceIPs  = "announce virtual IPs"
	saveArmed    = "save armed flag"
)

// Further events that scenarios assert.
const (
	arms        = saveArmed + " = true"
	disarms     = saveArmed + " = false"
	probesIP    = probeKernel + " 192.0.2.1"
	guardOn     = "guard on, partitioned"
	guardOff    = "guard off, partitioned"
	healed      = "guard off"
	leaseEnds   = "kernel has lease = false"
	mayBegin    = "MayBegin = true"
	mayNotBegin = "MayBegin = false"
)

// A transcript has the events of a scenario.
type transcript struct {
	topics []string
	zero   time.Time
	events []event
	states map[string]string // the last state of each topic
}

type event struct {
	at          time.Duration
	topic, text string
}

func (tr *transcript) add(topic, text string) {
	tr.events = append(tr.events, event{at: time.Since(tr.zero), topic: topic, text: text})
}

// set adds a state if it differs from the last state of its topic.
func (tr *transcript) set(topic, state string) {
	if tr.states[topic] != state {
		tr.states[topic] = state
		tr.add(topic, state)
	}
}

// A moment has the events of one instant.
type moment struct {
	at    time.Duration
	texts []string
}

// moments has only the events of the transcript's topics.
func (tr *transcript) moments() (all []moment) {
	for _, e := range tr.events {
		if !slices.Contains(tr.topics, e.topic) {
			continue
		}
		if len(all) == 0 || all[len(all)-1].at != e.at {
			all = append(all, moment{at: e.at})
		}
		last := &all[len(all)-1]
		last.texts = append(last.texts, e.text)
	}
	return all
}

// String has one event a line, indented. A moment that repeats at equal distances is written once.
func (tr *transcript) String() string {
	var lines strings.Builder
	for rest := tr.moments(); len(rest) > 0; {
		n, repeats := 1, ""
		for n < len(rest) && slices.Equal(rest[n].texts, rest[0].texts) && rest[n].at-rest[n-1].at == rest[1].at-rest[0].at {
			n++
		}
		if n > 2 {
			repeats = fmt.Sprintf(" (every %s until %s)", millis(rest[1].at-rest[0].at), millis(rest[n-1].at))
		} else {
			n = 1
		}
		for _, text := range rest[0].texts {
			fmt.Fprintf(&lines, "\t%s %s%s\n", millis(rest[0].at), text, repeats)
		}
		rest = rest[n:]
	}
	return lines.String()
}

func millis(d time.Duration) string { return fmt.Sprint(float64(d)/float64(ms), "ms") }

// list joins the words that are not empty.
func list(words ...string) string {
	words = slices.DeleteFunc(words, func(word string) bool { return word == "" })
	if len(words) == 0 {
		return "nothing"
	}
	return strings.Join(words, ", ")
}

func wordIf(holds bool, word string) string {
	if holds {
		return word
	}
	return ""
}
