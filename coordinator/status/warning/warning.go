// Package warning has the table of all warnings, and the type in which they travel from the part that
// finds a fault to the status, events, hooks and metrics.
//
// A warning's text is for people. Code goes by the other fields.
package warning

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Severity says how soon somebody should act.
type Severity string

// The severities.
const (
	Info     Severity = "info"     // routine, unless it lasts
	Warn     Severity = "warning"  // act by tomorrow
	Critical Severity = "critical" // act now
)

// Impact says which clients of its service fail because of a warning. If it names a node, only that node's clients count.
type Impact string

// The impacts.
const (
	NoClients    Impact = "none"
	MaybeClients Impact = "maybe"
	SomeClients  Impact = "some"
	AllClients   Impact = "all"
)

// About says what the subject of a warning names.
type About string

// What a warning can be about. One about the cluster or a node has no subject.
const (
	Cluster   About = "cluster"
	Node      About = "node"
	Service   About = "service"
	Address   About = "address" // a virtual IP, whichever node reports it
	Interface About = "interface"
	Hook      About = "hook"
)

// A Kind is a row of the table.
type Kind struct {
	Code     string // never changes, because users' programs have it
	About    About
	Severity Severity
	Clients  Impact
	// Headline names the fault in the first line of the status. {node} and {subject} may each stand for several names.
	Headline string
	Meaning  string
	// Remedy begins with the next step. The status shows only that sentence.
	Remedy string
}

// A Tag is what a node tells the leader beside a warning's text. It repeats parts of the row, because a
// leader of the previous release may lack that.
type Tag struct {
	Code     string   `json:"code"`
	Severity Severity `json:"severity"`
	Clients  Impact   `json:"clients_affected"`
	About    About    `json:"about"`
	Subject  string   `json:"subject,omitempty"`
}

// A Warning is one fault. Programs read it: names are added, and none changes its meaning or goes.
type Warning struct {
	Tag
	// Node is the node that has or reports the fault.
	Node   string `json:"node,omitempty"`
	Text   string `json:"text"`
	Remedy string `json:"remedy,omitempty"`
}

// Of returns a warning of this kind about a subject.
func (k Kind) Of(subject, format string, args ...any) Warning {
	return Warning{Tag: Tag{k.Code, k.Severity, k.Clients, k.About, subject}, Text: fmt.Sprintf(format, args...), Remedy: k.Remedy}
}

// New returns a warning of a kind that has no subject.
func (k Kind) New(format string, args ...any) Warning { return k.Of("", format, args...) }

// Each returns a warning without a subject for each text.
func (k Kind) Each(texts []string) []Warning {
	var all []Warning
	for _, text := range texts {
		all = append(all, k.New("%s", text))
	}
	return all
}

// Is reports whether the warning is of the kind.
func (w Warning) Is(k Kind) bool { return w.Code == k.Code }

// On is a node's own warning as the cluster shows it.
func (w Warning) On(node string) Warning {
	w.Node, w.Text = node, node+": "+w.Text
	return w
}

// NextStep is the first sentence of the remedy, as a clause.
func (w Warning) NextStep() string {
	step, _, _ := strings.Cut(w.Remedy, ". ")
	step = strings.TrimSuffix(step, ".")
	if step == "" {
		return ""
	}
	return strings.ToLower(step[:1]) + step[1:]
}

// Service is the service that the warning is about, or "".
func (w Warning) Service() string {
	if w.About == Service {
		return w.Subject
	}
	return ""
}

// An ID is the same for as long as a fault lasts, whatever figures its text has.
type ID struct{ code, node, subject string }

// ID tells warnings apart.
func (w Warning) ID() ID { return ID{w.Code, w.Node, w.Subject} }

// Sort orders warnings by their texts.
func Sort(all []Warning) {
	slices.SortFunc(all, func(a, b Warning) int { return cmp.Or(cmp.Compare(a.Text, b.Text), cmp.Compare(a.Subject, b.Subject)) })
}

// Texts are the warnings in words.
func Texts(all []Warning) []string {
	var texts []string
	for _, w := range all {
		texts = append(texts, w.Text)
	}
	return texts
}

// Tags has a tag for each of Texts.
func Tags(all []Warning) []Tag {
	var tags []Tag
	for _, w := range all {
		tags = append(tags, w.Tag)
	}
	return tags
}

// Join makes warnings of what a node has sent.
func Join(texts []string, tags []Tag) (all []Warning) {
	for i := range min(len(texts), len(tags)) {
		k, _ := Lookup(tags[i].Code)
		all = append(all, Warning{Tag: tags[i], Text: texts[i], Remedy: k.Remedy})
	}
	return all
}

// NotReady is the warning of a node that cannot serve a service.
func NotReady(service, why string) Warning {
	return CannotServe.Of(service, "cannot serve %s: %s", service, why)
}
