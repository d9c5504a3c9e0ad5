package render

import (
	"fmt"
	"html/template"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/server/web"
	"earshot/coordinator/status/summary"
	"earshot/coordinator/status/warning"
)

// page turns a status into what page.html shows.
type page struct {
	*statusText
	you  map[string]web.You
	past web.History
}

// pageData is the input of page.html.
type pageData struct {
	Style               template.CSS
	Script              template.JS
	Mark, Verdict, Tone string
	Stale               bool // no node is known to serve by this state
	Cluster             api.ClusterStatus
	Time                string
	Warnings            []warningRow
	Nodes               foldingTable
	Services            []serviceData
	Events, OlderEvents []eventRow
}

type warningRow struct {
	Text, Code, Next, More, Tone string
	Consequences                 []warningRow
}

type serviceData struct {
	api.ServiceStatus
	LastClient   string
	Served, Tone string // the verdict
	LastKnownBy  string // this node, if it has no quorum and its state may be stale
	You          web.You
	Bars         []shareBar
	Lost         string // the share of the clients that are not served
	Chart        *chartData
	Shares       foldingTable
	Notes        []string
	OneActive    bool
	NoneActive   string // why
	Unknown      bool   // other nodes may serve, so the verdict's reason stands for the shares
}

// shareBar is one node's part of the bar that shows all shares side by side.
type shareBar struct {
	Node, Color, Percent string
	X, Width             int
}

// foldingTable hides the quiet rows of a long table behind a summary.
type foldingTable struct {
	Open, Folded pageTable
	Summary      string
}

type pageTable struct {
	Name  string // for screen readers
	Class string
	Head  []string
	Rows  []pageRow
}

type pageRow struct {
	Node, Color string
	Cells       []pageCell
	Note        string // stands below the row, where a narrow screen has room for it
	quiet       bool
}

type pageCell struct {
	Value any
	Tone  string
}

func (p *page) data(now time.Time) pageData {
	d := pageData{
		Style: template.CSS(pageStyle), Script: template.JS(pageScript), // our own files
		Cluster: p.Cluster, Time: now.Format(time.TimeOnly), Nodes: p.members(), Stale: p.stale(),
	}
	d.Mark, d.Verdict, d.Tone = p.verdict()
	d.Warnings = p.warningList()
	d.Events, d.OlderEvents = eventRows(p.past.Events, now)
	for _, s := range p.Services {
		card := p.section(s)
		card.Served, card.Tone = p.served(s.Verdict)
		if p.stale() {
			card.LastKnownBy, card.You = p.Cluster.Node, web.You{}
		}
		if text := lastClient(s); text != "" {
			card.LastClient = strings.ToUpper(text[:1]) + text[1:]
		}
		card.Unknown = p.Cluster.HearsNobody
		d.Services = append(d.Services, card)
	}
	return d
}

// served words the verdict of a service.
func (p *page) served(v api.Verdict) (text, tone string) {
	switch {
	case p.stale():
		return "This node serves no new clients", "bad"
	case v.Served == api.ServedAll:
		return "No fault is known", "good"
	case v.Served == api.ServedNone:
		return "No clients are served", "bad"
	case v.Served == api.ServedSome:
		return "Some clients are not served", "bad"
	}
	return "Clients may be affected", "warn"
}

// verdict is the first line of the status, with a mark for the title and a class.
func (p *page) verdict() (mark, text, tone string) {
	l := summary.Of(p.Status)
	text = l.String()
	switch {
	case l.Word == summary.Healthy:
		text = "H" + text[1:]
	case l.Word.IsOutage(), p.Cluster.Frozen:
		mark = "!! "
	default:
		mark = "! "
	}
	return mark, text, tones(colorOfWord(l.Word))
}

// tones are the classes of the colours of a terminal.
func tones(c color) string { return map[color]string{red: "bad", yellow: "warn", green: "good"}[c] }

func (p *page) warningList() (rows []warningRow) {
	for _, f := range p.faults() {
		row := warningRow{Text: f.Text, Code: f.Code, Next: f.Next}
		for _, w := range f.Consequences {
			row.Consequences = append(row.Consequences, warningRow{Text: w.Text, Code: w.Code})
		}
		if kind, known := warning.Lookup(row.Code); known {
			row.More = kind.Meaning + " " + kind.Remedy
		}
		if f.Severity == warning.Critical {
			row.Tone = tones(red)
		}
		rows = append(rows, row)
	}
	return rows
}

func (p *page) members() foldingTable {
	t := pageTable{Name: "Nodes", Head: []string{"Node", "State", "Address"}}
	weighted := slices.ContainsFunc(p.Nodes, func(n api.NodeStatus) bool { return n.Weight != 1 })
	if weighted {
		t.Head = append(t.Head, "Weight")
	}
	for _, n := range p.Nodes {
		state, c := p.state(n)
		if p.Cluster.Trouble != nil && p.stale() { // the states are outdated
			state, c = p.contact(n)
		}
		cells := []pageCell{{state, tones(c)}, {Value: n.Listen}}
		if weighted {
			cells = append(cells, pageCell{Value: n.Weight})
		}
		t.Rows = append(t.Rows, pageRow{Node: n.Name, Cells: cells, quiet: p.quiet(n)})
	}
	return t.folded("%s in normal state")
}

// pageCrowd is the number of rows above which a table folds those without news.
const pageCrowd = 8

// folded splits a long table. The format of the summary takes the number of folded nodes.
func (t pageTable) folded(summary string) foldingTable {
	f := foldingTable{Open: pageTable{Name: t.Name, Head: t.Head}, Folded: pageTable{Name: t.Name, Head: t.Head}}
	for _, row := range t.Rows {
		if row.quiet && len(t.Rows) > pageCrowd {
			f.Folded.Rows = append(f.Folded.Rows, row)
		} else {
			f.Open.Rows = append(f.Open.Rows, row)
		}
	}
	f.Summary = fmt.Sprintf(summary, Plural(len(f.Folded.Rows), "node"))
	return f
}

func (p *page) section(s api.ServiceStatus) serviceData {
	if oneActive(s) {
		return p.roleSection(s)
	}
	shares := p.sharesOf(s)
	lost := p.unserved(s)
	d := serviceData{ServiceStatus: s, You: p.you[s.Name], Notes: p.withoutClients(s, shares)}
	if !lost.Empty() {
		d.Lost = percent(lost.Len(), s.Buckets)
	}
	t := pageTable{Name: "Shares of " + s.Name, Head: []string{"Node", "Share", "Connections", "New conn/s", "Failed", "In", "Out"}}
	colors := map[string]string{}
	x := 0
	for i, one := range shares {
		color := fmt.Sprintf("n%d", i%8)
		colors[one.Name] = color
		if n := one.given.Minus(lost).Len(); n > 0 {
			d.Bars = append(d.Bars, shareBar{Node: one.Name, Color: color, Percent: percent(n, s.Buckets), X: x, Width: n})
			x += n
		}
		notes := p.notes(s, one)
		row := pageRow{Node: one.Name, Color: color, quiet: len(notes) == 0}
		row.Note = strings.Join(notes, ", ")
		connections, in, out := traffic(one.Traffic)
		for _, value := range []any{percent(one.given.Len(), s.Buckets), flowsOf(one.ShareStatus), connections, failedShare(one.ShareStatus), in, out} {
			row.Cells = append(row.Cells, pageCell{Value: value})
		}
		t.Rows = append(t.Rows, row)
	}
	d.Shares, d.Chart = t.folded("Shares of %s"), chartOf(p.past.Charts[s.Name], colors)
	d.Shares.Open.Class, d.Shares.Folded.Class = "shares", "shares"
	return d
}
