package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"earshot/cmd/earshot/config/typed"
)

// readFile reads the file's values. It refuses unknown keys, and keys given twice.
func (l *loader) readFile(data []byte) {
	data = typed.Clean(data)
	dec := yaml.NewDecoder(bytes.NewReader(data))
	var doc, more yaml.Node
	err := dec.Decode(&doc)
	if errors.Is(err, io.EOF) { // an empty file
		return
	}
	if err != nil {
		l.refuseSyntax(data, err.Error())
		return
	}
	if err := dec.Decode(&more); !errors.Is(err, io.EOF) && (err != nil || more.Content[0].Tag != "!!null") {
		l.refuse("", "more than one YAML document; keep one")
		return
	}
	root := doc.Content[0]
	switch {
	case root.Tag == "!!null": // nothing but comments
	case root.Kind != yaml.MappingNode:
		l.refuseSyntax(data, describe(root)+", not keys and values as in node: n1")
	case expandedSize(root, map[*yaml.Node]int{}) > maxExpanded:
		l.advise("use fewer aliases", "", "with its aliases written out, the file is larger than %d MiB", maxExpanded>>20)
	case strayKey(root):
		l.refuseSyntax(data, "a key begins with an invisible character") // its indent, as people see it
	default:
		readMapping(l, root, nodeKeys(), "")
	}
}

// strayKey reports whether a key begins or ends with a character that people do not see.
func strayKey(n *yaml.Node) bool {
	for i := 0; i < len(n.Content); i += 2 {
		if key := n.Content[i].Value; typed.Trim(key) != key {
			return true
		}
	}
	return false
}

// parserLine is the line in a message of the YAML parser.
var parserLine = regexp.MustCompile(`^(?:yaml: )?(?:line (\d+): )?`)

// refuseSyntax refuses a file that is no YAML. It names a usual cause, or else what the parser says.
func (l *loader) refuseSyntax(data []byte, parser string) {
	if fault := typed.ExplainYAML(l.file, data); fault != nil {
		l.refuseAt(l.at(fault.Line), "", fault.Hint, "%s", fault.Text)
		return
	}
	m := parserLine.FindStringSubmatch(parser)
	line, _ := strconv.Atoi(m[1]) // 0 if there is none
	l.refuseAt(l.at(line), "", "", "%s", parser[len(m[0]):])
}

// at is a place in the file; line 0 is the whole file.
func (l *loader) at(line int) string {
	if line == 0 {
		return l.file
	}
	return fmt.Sprintf("%s:%d", l.file, line)
}

// readMapping reads the known keys of a mapping.
func readMapping[T any](l *loader, n *yaml.Node, keys []key[T], prefix string) {
	normal := func(name string) string {
		if k, found, _ := findKey(keys, name); found {
			return k.name
		}
		return name
	}
	l.eachPair(n, prefix, normal, func(name string, n *yaml.Node) {
		k, found, meant := findKey(keys, name)
		switch {
		case found:
			l.readValue(prefix+name, k.kind, resolve(n))
		case name == "<<":
			l.advise("write the keys themselves", prefix+name, "YAML merge keys are not supported")
		case keepalivedHint(name) != "":
			l.advise(keepalivedHint(name), prefix+name, "unknown key")
		case meant != "":
			l.advise(fmt.Sprintf("did you mean %s?", prefix+meant), prefix+name, "unknown key")
		default:
			l.refuse(prefix+name, "unknown key")
		}
	})
}

// eachPair calls f with each key of a mapping, in its normal form, and its value. It refuses a key
// that is given twice: YAML readers differ in which of the two they take.
func (l *loader) eachPair(n *yaml.Node, prefix string, normal func(string) string, f func(name string, value *yaml.Node)) {
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		name := normal(key.Value)
		path := prefix + name
		if first, twice := l.lines[path]; twice {
			l.add(problem{
				where: l.at(key.Line), key: path, text: fmt.Sprintf("given twice, first in line %d", first),
			})
			continue
		}
		l.lines[path] = key.Line
		if hasInvalidByte(key) {
			l.advise(typed.SaveAsUTF8, path, typed.HasInvalidByte)
			continue
		}
		f(name, value)
	}
}

// readValue notes the value of a key as it was typed. It refuses a value of another form.
func (l *loader) readValue(path string, want kind, n *yaml.Node) {
	switch {
	case n.Tag == "!!null":
		l.refuse(path, "has no value; give it one, or leave the key out")
	case want != hooks && want != services && want != oneService && hasInvalidByte(n):
		l.advise(typed.SaveAsUTF8+", and type that character again", path, typed.HasInvalidByte)
	case want == checks:
		l.fromFile(path, l.readChecks(path, n))
	case want == services && n.Kind == yaml.SequenceNode:
		l.refuse(path, `is a list; write each service as "web:", not as "- name: web"`)
	case !want.fits(n):
		is := describe(n)
		if n.Kind == yaml.SequenceNode {
			is = describeItems(n)
		}
		l.refuse(path, "is %s, must be %s", is, want)
	case want == hooks:
		readMapping(l, n, hookKeys(), path+".")
	case want == services:
		l.readServices(n)
	case want == oneService:
		readMapping(l, n, l.serviceKeys, path+".")
	case n.Kind == yaml.SequenceNode:
		items := []string{}
		for _, item := range n.Content {
			items = append(items, resolve(item).Value)
		}
		l.fromFile(path, items)
	default:
		l.fromFile(path, n.Value)
	}
}

// hasInvalidByte reports whether a key or value has lost a character when its file was decoded.
func hasInvalidByte(n *yaml.Node) bool {
	return strings.ContainsRune(n.Value, utf8.RuneError) || slices.ContainsFunc(n.Content, hasInvalidByte)
}

// readServices reads the mapping of services, each under its name.
func (l *loader) readServices(n *yaml.Node) {
	l.eachPair(n, "services.", typed.Word, func(name string, n *yaml.Node) {
		path := "services." + name
		if err := checkServiceName(name); err != nil {
			l.reject(path, err)
			return
		}
		l.readValue(path, oneService, resolve(n))
		if !l.refused(path) {
			l.services = append(l.services, name)
		}
	})
}
