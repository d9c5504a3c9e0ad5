package event

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"earshot/coordinator/services/servicetext"
	"earshot/coordinator/status/warning"
	"earshot/hashmode"
	"earshot/internal/oplog"
	"earshot/raftstore/cluster"
)

// Derive lists what happened between two views of one node. A cause comes before its effects. Seq
// and Time are not set.
func Derive(before, after View) []Event {
	d := &derivation{before: before, after: after}
	// In most cases the map has not changed, and both views have the very same services.
	changed := reflect.ValueOf(before.Services).Pointer() != reflect.ValueOf(after.Services).Pointer()
	if changed {
		d.services()
	}
	d.nodes()
	// Between two leaders there is none for a moment. If that lasts, there is a NoQuorum event.
	if is := after.Leader; is != "" && is != before.Leader {
		d.add(Event{Type: Leader, Node: is})
	}
	if changed {
		d.shares()
		d.entries()
	}
	d.self()
	return d.events
}

// derivation collects the events between two views.
type derivation struct {
	before, after View
	events        []Event
}

func (d *derivation) add(e Event) {
	e.By, e.Epoch, e.Reason = d.after.Self, d.after.Epoch, oplog.Plain(e.Reason)
	d.events = append(d.events, e)
}

// addTurn adds an event if a fact has become true, or false.
func (d *derivation) addTurn(was, is bool, on, off Event) {
	switch {
	case is && !was:
		d.add(on)
	case was && !is:
		d.add(off)
	}
}

// allKeys returns the keys of both maps, sorted.
func allKeys[V any](a, b map[string]V) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}

func (d *derivation) services() {
	for _, name := range allKeys(d.before.Services, d.after.Services) {
		was, before := d.before.Services[name]
		is, after := d.after.Services[name]
		switch {
		case !before:
			d.add(Event{Type: Define, Service: name, Undo: undo(nil, &is.Definition)})
		case !after:
			d.add(Event{Type: Remove, Service: name, Undo: undo(&was.Definition, nil)})
		default:
			if reason := differences(was.Definition, is.Definition); reason != "" {
				d.add(Event{Type: Change, Service: name, Reason: reason, Undo: undo(&was.Definition, &is.Definition)})
			}
			if from, to := was.Hash.Seed, is.Hash.Seed; from != to {
				d.add(Event{Type: Change, Service: name, Reason: fmt.Sprintf("seed: %d → %d", from, to), Undo: new(Command(servicetext.UndoSeed(name, from)))})
			}
		}
	}
}

// differences lists the keys that differ, with their old and new values.
func differences(was, is cluster.Definition) string {
	if len(was.Differences(is)) == 0 { // the usual case
		return ""
	}
	var all []string
	before, after := servicetext.Values(was), servicetext.Values(is)
	for _, key := range servicetext.Changed(was, is) {
		all = append(all, key+": "+before[key]+" → "+after[key])
	}
	return strings.Join(all, ", ")
}

func undo(was, is *cluster.Definition) *Command {
	if words := Command(servicetext.Undo(was, is)); words != nil {
		return &words
	}
	return nil
}

func (d *derivation) nodes() {
	for _, name := range allKeys(d.before.Nodes, d.after.Nodes) {
		was, before := d.before.Nodes[name]
		is, after := d.after.Nodes[name]
		switch {
		case !after:
			d.add(Event{Type: Leave, Node: name})
			continue
		case !before:
			d.add(Event{Type: Join, Node: name})
		case was.ServerID != is.ServerID:
			d.add(Event{Type: Join, Node: name, Reason: "with an empty disk"})
		}
		gone := Event{Type: Fail, Node: name, Reason: stoppedResponding}
		if cluster.IsAway(is) {
			gone = Event{Type: Stop, Node: name, Reason: cluster.AbsenceReason(is)}
		}
		d.addTurn(was.Failed, is.Failed, gone, Event{Type: Back, Node: name})
		d.addTurn(was.Out, is.Out, Event{Type: Out, Node: name}, Event{Type: In, Node: name})
		d.readiness(name, was, is)
	}
}

func (d *derivation) readiness(node string, was, is cluster.Node) {
	for _, service := range allKeys(was.NotReady, is.NotReady) {
		before, wasNotReady := was.NotReady[service]
		reason, notReady := is.NotReady[service]
		wasNotReady, notReady = wasNotReady && !was.Cause(service).Row().Defined, notReady && !is.Cause(service).Row().Defined
		switch {
		case notReady && (!wasNotReady || reason != before):
			d.add(Event{Type: Sick, Node: node, Service: service, Reason: reason})
		case wasNotReady && !notReady:
			d.add(Event{Type: Well, Node: node, Service: service})
		}
	}
}

// shares lists all losses before all gains, in the order in which they happen.
func (d *derivation) shares() {
	services := allKeys(d.before.Services, d.after.Services)
	each := func(f func(service, node string, was, is Share)) {
		for _, service := range services {
			was, is := d.before.Services[service], d.after.Services[service]
			for _, node := range allKeys(was.Shares, is.Shares) {
				f(service, node, was.Shares[node], is.Shares[node])
			}
		}
	}
	each(func(service, node string, was, is Share) {
		if d.before.Services[service].Definition.OneActive() {
			if !was.Open.Empty() && is.Open.Empty() {
				d.add(Event{Type: Standby, Node: node, Service: service, Reason: d.whyLost(service, node)})
			}
			return
		}
		d.addBuckets(Lose, service, node, d.minus(service, was.Open, is.Open), d.whyLost(service, node))
		d.addBuckets(Drain, service, node, d.minus(service, is.Drain, was.Drain), "")
	})
	each(func(service, node string, was, is Share) {
		if d.after.Services[service].Definition.OneActive() {
			if !is.Open.Empty() && (was.Open.Empty() || !d.before.Services[service].Definition.OneActive()) {
				d.add(Event{Type: Active, Node: node, Service: service})
			}
			return
		}
		d.addBuckets(Gain, service, node, d.minus(service, is.Open, was.Open), "")
		if !d.rehashed(service) { // otherwise its flows go on in buckets of other numbers
			d.addBuckets(Drained, service, node, was.Drain.Minus(is.Drain), "")
		}
	})
}

func (d *derivation) addBuckets(t Type, service, node string, buckets hashmode.Set, reason string) {
	if !buckets.Empty() {
		d.add(Event{Type: t, Node: node, Service: service, Buckets: buckets.String(), Count: buckets.Len(), Reason: reason})
	}
}

// entries lists the addresses whose frames go to another node. One without an entry has a warning.
func (d *derivation) entries() {
	for _, address := range slices.Sorted(maps.Keys(d.after.Entries)) {
		was, is := d.before.Entries[address], d.after.Entries[address]
		if was == is {
			continue
		}
		e := Event{Type: Entry, Node: is, Subject: address}
		if was != "" {
			e.Reason = "it follows " + was
		}
		d.add(e)
	}
}

// minus returns the buckets of a that are not in b, one of which is from the view before. If
// packets have changed their buckets, equal numbers are not the same bucket.
func (d *derivation) minus(service string, a, b hashmode.Set) hashmode.Set {
	if d.rehashed(service) {
		return a
	}
	return a.Minus(b)
}

// rehashed reports whether packets of the service have changed their buckets.
func (d *derivation) rehashed(service string) bool {
	was, before := d.before.Services[service]
	is, after := d.after.Services[service]
	return before && after && was.Hash != is.Hash
}

// whyLost is the reason for a loss, as far as it is known.
func (d *derivation) whyLost(service, node string) string {
	n, known := d.after.Nodes[node]
	_, defined := d.after.Services[service]
	switch {
	case !defined:
		return "the service was removed"
	case !known:
		return "the node was forgotten"
	case d.rehashed(service):
		return "the service's hash changed"
	case cluster.IsAway(n):
		return cluster.AbsenceReason(n)
	case n.Failed:
		return "the node failed"
	case n.Out:
		return "the node is out"
	}
	return n.NotReady[service]
}

// self lists what concerns the node itself that looks.
func (d *derivation) self() {
	node, was, is := d.after.Self, d.before, d.after
	d.addTurn(was.Quorum, is.Quorum, Event{Type: Quorum, Node: node}, Event{Type: NoQuorum, Node: node, Reason: is.WhyNoLease})
	d.addTurn(was.Lease, is.Lease, Event{Type: Lease, Node: node}, Event{Type: NoLease, Node: node, Reason: is.WhyNoLease})
	why := is.ClaimedFor + " is unreachable"
	if is.LastNode { // some of the others may run
		why = "it reaches no quorum"
	}
	if is.HearsNobody {
		why += ", and it hears no client either"
	}
	d.addTurn(was.ClaimedFor != "", is.ClaimedFor != "", Event{Type: Survive, Node: node, Reason: why}, Event{Type: Survived, Node: node})
	if is.Repairs > was.Repairs {
		d.add(Event{Type: Repair, Node: node})
	}
	before, after := was.Details, is.Details
	if !slices.Equal(before, after) {
		d.warnings(Warning, after, before)
		d.warnings(Cleared, before, after)
	}
}

// warnings adds an event for each warning that is not among the others.
func (d *derivation) warnings(t Type, warnings, others []warning.Warning) {
	known := map[warning.ID]bool{}
	for _, o := range others {
		known[o.ID()] = true
	}
	for _, w := range warnings {
		if !known[w.ID()] {
			d.add(Event{Type: t, Node: w.Node, Service: w.Service(), Reason: w.Text, Code: w.Code, Severity: string(w.Severity), Subject: w.Subject})
		}
	}
}
