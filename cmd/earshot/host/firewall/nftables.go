package firewall

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// listing is the output of nft --json: see libnftables-json(5).
type listing struct {
	Nftables []struct{ Table, Chain, Rule, Set, Map *object }
}

type object struct {
	Family, Table, Chain, Name, Hook, Policy string
	Flags, Type                              any
	Expr                                     []map[string]any
	Elem                                     []any
}

// parseNFT reads a listing. One that is damaged is empty.
func parseNFT(text string) (l listing) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(&l) != nil {
		return listing{}
	}
	return l
}

// tables leaves out Earshot's tables and those that are switched off.
func (l listing) tables() (tables []table) {
	for _, item := range l.Nftables {
		if o := item.Table; o != nil && o.Name != "earshot" && !strings.HasPrefix(o.Name, "earshot_backstop") && !dormant(o.Flags) {
			tables = append(tables, l.table(o.Family, o.Name))
		}
	}
	return tables
}

// dormant is true for any flag but the harmless ones: nft 1.0.6 prints another word for a single flag.
func dormant(flags any) bool {
	return strings.Trim(strings.NewReplacer("owner", "", "persist", "").Replace(text(flags)), "[ ]") != ""
}

func (l listing) table(family, name string) table {
	t := table{program: "nft", family: family, name: name, chains: map[string][]rule{}}
	here := func(o *object) bool { return o != nil && o.Family == family && o.Table == name }
	named := sets{}
	for _, item := range l.Nftables {
		for _, o := range []*object{item.Set, item.Map} {
			if here(o) {
				named["@"+o.Name] = o.Elem
			}
		}
	}
	for _, item := range l.Nftables {
		if o := item.Chain; here(o) && (o.Hook == "input" || o.Hook == "prerouting" || o.Hook == "output") {
			e := entry{chain: o.Name, policy: accept, output: o.Hook == "output"}
			if o.Policy == "drop" {
				e.policy = drop
			}
			t.entries = append(t.entries, e)
		}
		if o := item.Rule; here(o) {
			t.chains[o.Chain] = append(t.chains[o.Chain], named.rules(o.Expr)...)
		}
	}
	return t
}

// sets are the elements of a table's named sets and maps.
type sets map[string][]any

// rules reads one rule. A verdict map becomes a rule for each element.
func (s sets) rules(statements []map[string]any) (all []rule) {
	var matches []match
	for _, statement := range statements {
		switch kind, v := one(statement); kind {
		case "counter", "log", "comment", "ct helper":
		case "notrack":
			all = append(all, rule{matches: slices.Clone(matches), action: goOn, untracks: true})
		case "mangle":
			written := text(at(at(at(v, "key"), "payload"), "field"))
			if written == "daddr" || written == "dport" { // stateless NAT
				return append(all, rule{matches: matches, action: divert})
			}
		case "match":
			matches = append(matches, s.match(at(v, "op"), at(v, "left"), at(v, "right")))
		case "limit", "quota", "meter", "ct count", "set":
			matches = append(matches, unknown)
		case "vmap":
			for _, element := range s.elements(at(v, "data")) {
				pair, _ := element.([]any)
				if len(pair) != 2 {
					return append(all, rule{matches: matches, action: accept | goOn})
				}
				all = append(all, verdict(append(slices.Clone(matches), s.match("==", at(v, "key"), pair[0])), pair[1]))
			}
		default:
			return append(all, verdict(matches, statement))
		}
	}
	return all
}

func verdict(matches []match, statement any) rule {
	kind, v := one(statement)
	r := rule{matches: matches, target: text(at(v, "target")), action: map[string]action{
		"accept": accept, "drop": drop, "reject": drop, "return": back, "continue": goOn, "jump": jump, "goto": goTo,
		"dnat": divert, "redirect": divert, "tproxy": divert, "xt": divert | goOn,
	}[kind]}
	if r.action == 0 {
		r.action = accept | goOn
	}
	if kind == "dnat" || kind == "redirect" {
		address, _ := netip.ParseAddr(text(at(v, "addr")))
		if address.IsValid() || at(v, "addr") == nil { // otherwise a map has it
			r.to = netip.AddrPortFrom(address, destination(text(at(v, "port"))).Port())
		}
	}
	return r
}

func (s sets) match(op, left, right any) match {
	f, needs := nftField(left)
	m := s.compare(left, f, right)
	mask, isFlags := flagsMask(left)
	if isFlags {
		m, needs = synFlags(mask, text(right)), protocol("tcp")
	}
	switch op {
	case "==", "in":
	case "!=":
		m = not(m)
	default:
		m = unknown
	}
	return allOf(needs, m)
}

// flagsMask names the TCP flags that an expression reads, if it reads any.
func flagsMask(left any) (mask string, isFlags bool) {
	mask = "syn"
	operands, _ := at(left, "&").([]any)
	if len(operands) == 2 {
		left, mask = operands[0], text(operands[1])
	}
	payload := at(left, "payload")
	return mask, at(payload, "protocol") == "tcp" && at(payload, "field") == "flags"
}

// compare matches the left side of an expression, which is the field f or a concatenation, with a value.
func (s sets) compare(left any, f field, right any) match {
	if elements := s.elements(right); elements != nil {
		var each []match
		for _, e := range elements {
			each = append(each, s.compare(left, f, e))
		}
		return anyOf(each...)
	}
	kind, v := one(right)
	parts, _ := v.([]any)
	switch lefts, _ := at(left, "concat").([]any); {
	case kind == "elem":
		return s.compare(left, f, at(v, "val"))
	case kind == "concat" && len(lefts) == len(parts):
		var each []match
		for i := range parts {
			each = append(each, s.match("==", lefts[i], parts[i]))
		}
		return allOf(each...)
	case f == nil:
	case kind == "prefix":
		return f(text(at(v, "addr")) + "/" + text(at(v, "len")))
	case kind == "range" && len(parts) == 2:
		if _, isPort := parts[0].(json.Number); isPort && strings.HasSuffix(text(at(at(left, "payload"), "field")), "port") {
			return f(text(parts[0]) + ":" + text(parts[1]))
		}
	case right == "*": // the element that matches what no other one does
	case kind == "":
		return f(strings.Replace(text(right), "*", "+", 1))
	}
	return unknown
}

// elements returns the elements of a set or a list of flags. For another value it returns nil.
func (s sets) elements(v any) []any {
	if name, _ := v.(string); strings.HasPrefix(name, "@") {
		if s[name] == nil { // it is not read, or rules or programs fill it later
			return []any{map[string]any{"unknown": nil}}
		}
		return s[name]
	}
	if set := at(v, "set"); set != nil {
		v = set
		if s.elements(v) == nil {
			return []any{v}
		}
	}
	list, _ := v.([]any)
	return list
}

// nftField returns the field that an expression reads, or nil, and what a packet must be to have it.
func nftField(left any) (_ field, needs match) {
	kind, v := one(left)
	header, name := text(at(v, "protocol")), text(at(v, "field"))
	switch {
	case kind == "fib" && at(v, "result") == "type" && text(at(v, "flags")) == "[daddr]":
		return toType, allOf()
	case kind != "payload":
		return map[string]field{
			"meta l4proto": protocol, "meta nfproto": family, "meta protocol": family, "meta iifname": inInterface, "meta iif": inInterface,
			"meta oifname": outInterface, "meta oif": outInterface, "ct state": state, "ct status": untranslated,
		}[kind+" "+text(at(v, "key"))], allOf()
	case header == "ip", header == "ip6":
		return map[string]field{"saddr": fromAddress, "daddr": toAddress, "protocol": protocol, "nexthdr": protocol}[name], family(header)
	case header == "tcp", header == "udp":
		return map[string]field{"sport": fromPort, "dport": toPort}[name], protocol(header)
	case header == "th":
		return map[string]field{"sport": fromPort, "dport": toPort}[name], allOf()
	case slices.Contains([]string{"icmp", "icmpv6", "igmp", "sctp", "dccp", "udplite", "esp", "ah", "comp", "gre"}, header):
		return nil, never
	}
	return nil, allOf()
}

// untranslated compares the status of a flow. Of a packet that may be diverted, Blocks says nothing anyway.
func untranslated(status string) match {
	if status == "dnat" {
		return never
	}
	return unknown
}

// one takes apart a JSON object that has one key.
func one(v any) (key string, value any) {
	object, _ := v.(map[string]any)
	for key, value = range object {
		break
	}
	return key, value
}

func at(v any, key string) any {
	object, _ := v.(map[string]any)
	return object[key]
}

func text(v any) string {
	if v == nil {
		return ""
	}
	return fmt.Sprint(v)
}
