package config

import (
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"

	"earshot/cmd/earshot/config/typed"
)

// kind is what a key takes, and how it is read.
type kind int

const (
	text kind = iota
	word      // in lower case, such as a name or a mode
	free      // any text, with all its spaces and signs
	duration
	number
	numberOrText
	truth
	address // with the length of its network
	list
	ports
	textOrList
	// Those below have keys of their own.
	hooks
	services
	oneService
	checks
)

// String names the kind in error messages.
func (k kind) String() string {
	switch k {
	case list, ports:
		return "a list, as in [a, b]"
	case textOrList:
		return "text or a list of texts"
	case hooks, services, oneService, checks:
		return "a mapping of keys to values"
	}
	return "one value"
}

// fits reports whether a YAML value has the form that the kind needs.
func (k kind) fits(n *yaml.Node) bool {
	isScalar := func(n *yaml.Node) bool { return resolve(n).Kind == yaml.ScalarNode }
	isOther := func(n *yaml.Node) bool { return !isScalar(n) }
	switch k {
	case list, ports, textOrList:
		return isScalar(n) || n.Kind == yaml.SequenceNode && !slices.ContainsFunc(n.Content, isOther)
	case hooks, services, oneService, checks:
		return n.Kind == yaml.MappingNode
	}
	return isScalar(n)
}

// normal returns a value as the program writes it, so that "1 s" and "1s" are the same. It refuses
// what has no meaning, or two.
func (v value) normal(k kind) any {
	line, isText := v.raw.(string)
	if !isText && k != list && k != ports {
		return v.raw
	}
	if k != free && k != textOrList {
		if err := typed.CheckStray(fmt.Sprint(v.raw)); err != nil {
			v.loader.reject(v.key, err)
			return v.raw
		}
	}
	var is any
	var err error
	switch k {
	case text, numberOrText:
		is = typed.Trim(line)
	case word:
		is = typed.Word(line)
	case duration:
		is, err = typed.Duration(line)
	case number:
		is, err = typed.Number(line)
	case truth:
		is, err = typed.Truth(line)
	case address:
		is, err = typed.Prefix(line)
	case list:
		return v.items()
	case ports:
		items := v.items()
		items, err = typed.Ports(items)
		if err == nil {
			return items
		}
	default:
		return line
	}
	if err != nil {
		v.loader.reject(v.key, err)
		return v.raw
	}
	return fmt.Sprint(is)
}

// items returns the items of a list. Each entry, and a text in place of the list, may hold several items.
func (v value) items() []string {
	all := []string{}
	for _, item := range v.list() {
		all = append(all, typed.List(item)...)
	}
	return all
}

// describe says what a YAML value is.
func describe(n *yaml.Node) string {
	switch n.Kind {
	case yaml.MappingNode:
		return "a mapping"
	case yaml.SequenceNode:
		return "a list"
	}
	if n.Tag == "!!null" {
		return "nothing"
	}
	return fmt.Sprintf("the text %q", n.Value)
}

// describeItems names the first item of a list that is no text.
func describeItems(n *yaml.Node) string {
	for i, item := range n.Content {
		item = resolve(item)
		if n.Kind == yaml.SequenceNode && item.Kind != yaml.ScalarNode {
			return fmt.Sprintf("a list whose item %d is %s", i+1, describe(item))
		}
	}
	return describe(n)
}

// resolve follows an alias.
func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}
