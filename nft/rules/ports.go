package rules

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"earshot/nft/spec"
)

// A portGroup holds those ports of a service that one comparison or lookup matches.
type portGroup struct {
	set   string // its name, if the group needs a set
	ports []spec.Port
}

// portGroups divides the ports of a service. They are one group, unless they have ranges and several
// protocols: then each protocol has its own. A set could hold ranges together with their protocol, but
// nft 1.0.6 cannot load a lookup in such a set on recent kernels.
func portGroups(s spec.Service) []portGroup {
	all := portGroup{setPorts(s.Name), slices.DeleteFunc(slices.Clone(s.Ports), func(p spec.Port) bool { return p.Protocol.Portless() })}
	if len(all.ports) == 0 {
		return nil
	}
	if !all.hasRanges() || all.oneProtocol() {
		return []portGroup{all}
	}
	var groups []portGroup
	for _, p := range slices.SortedStableFunc(slices.Values(all.ports), func(a, b spec.Port) int { return cmp.Compare(a.Protocol, b.Protocol) }) {
		if name := setPortsOf(s.Name, p.Protocol); len(groups) == 0 || groups[len(groups)-1].set != name {
			groups = append(groups, portGroup{set: name})
		}
		last := &groups[len(groups)-1]
		last.ports = append(last.ports, p)
	}
	return groups
}

func (g portGroup) hasRanges() bool {
	return slices.ContainsFunc(g.ports, func(p spec.Port) bool { return p.Last > 0 })
}

// oneProtocol reports whether the group's set can leave the protocol out. Such a set is faster.
func (g portGroup) oneProtocol() bool {
	return !slices.ContainsFunc(g.ports, func(p spec.Port) bool { return p.Protocol != g.ports[0].Protocol })
}

func (g portGroup) needsSet() bool { return len(g.ports) > 1 || g.hasRanges() }

// has matches the packets of a service, of which e is the server. A packet matches at most one of the
// clauses, and each needs a rule of its own.
func (e end) has(s spec.Service) []clause { return e.hasWith(l4protocol(), s) }

// hasWith is has with the field that holds the protocol.
func (e end) hasWith(protocol field, s spec.Service) []clause {
	if len(s.Ports) == 0 {
		return []clause{{protocol.text + " @" + setPorted, []expr.Any{protocol.load, &expr.Lookup{SourceRegister: reg, SetName: setPorted}}}}
	}
	var clauses []clause
	for _, g := range portGroups(s) {
		clauses = append(clauses, e.inGroup(protocol, g))
	}
	for _, p := range s.Ports {
		if p.Protocol.Portless() {
			clauses = append(clauses, clause{protocol.text + " " + p.String(), []expr.Any{protocol.load, equal(uint8(p.Protocol))}})
		}
	}
	return clauses
}

func (e end) inGroup(protocol field, g portGroup) clause {
	number := func(to uint32) expr.Any {
		return &expr.Payload{DestRegister: to, Base: expr.PayloadBaseTransportHeader, Offset: e.portOffset, Len: 2}
	}
	first := g.ports[0]
	lookup := &expr.Lookup{SourceRegister: reg, SetName: g.set}
	name := fmt.Sprintf("%s %s", first.Protocol, strings.TrimPrefix(e.port, "th "))
	if !protocol.implied {
		name = fmt.Sprintf("%s %s %s", protocol.text, first.Protocol, name)
	}
	switch {
	case !g.needsSet():
		return clause{fmt.Sprintf("%s %d", name, first.Number), []expr.Any{protocol.load, equal(uint8(first.Protocol)), number(reg), equal([]byte(portKey(first.Number))...)}}
	case g.oneProtocol():
		return clause{name + " @" + g.set, []expr.Any{protocol.load, equal(uint8(first.Protocol)), number(reg), lookup}}
	}
	return clause{fmt.Sprintf("%s . %s @%s", protocol.text, e.port, g.set), []expr.Any{protocol.load, number(word(1)), lookup}}
}

// portSets returns the sets that the clauses of end.has look up for a service.
func portSets(s spec.Service) []set {
	var sets []set
	for _, g := range portGroups(s) {
		switch {
		case g.hasRanges():
			// No size: kernels differ in how they count the elements of ranges.
			sets = append(sets, set{name: g.set, key: nftables.TypeInetService, ranges: true, fixed: rangeElements(g.ports)})
		case g.needsSet():
			sets = append(sets, g.singlePorts())
		}
	}
	return sets
}

// singlePorts is the set of a group without ranges.
func (g portGroup) singlePorts() set {
	ports := set{name: g.set, key: nftables.TypeInetService, size: len(g.ports)}
	plain := g.oneProtocol()
	if !plain {
		ports.key = concatenated(nftables.TypeInetProto, nftables.TypeInetService)
	}
	for _, p := range g.ports {
		key := portKey(p.Number)
		if !plain {
			key = string([]byte{byte(p.Protocol), 0, 0, 0}) + key + "\x00\x00"
		}
		ports.fixed = append(ports.fixed, element{key: key})
	}
	return ports
}

// rangeElements encodes ports as the kernel keeps ranges: one element for the first port, and one for
// the port after the last, if there is such a port. Adjacent ranges become one, so all keys differ.
func rangeElements(ports []spec.Port) []element {
	var elements []element
	for _, p := range slices.SortedFunc(slices.Values(ports), func(a, b spec.Port) int { return cmp.Compare(a.Number, b.Number) }) {
		if n := len(elements); n > 0 && elements[n-1].key == portKey(p.Number) {
			elements = elements[:n-1]
		} else {
			elements = append(elements, element{key: portKey(p.Number)})
		}
		if p.End() < math.MaxUint16 {
			elements = append(elements, element{key: portKey(p.End() + 1), endsRange: true})
		}
	}
	return elements
}

func portKey(port uint16) string { return string(binary.BigEndian.AppendUint16(nil, port)) }
