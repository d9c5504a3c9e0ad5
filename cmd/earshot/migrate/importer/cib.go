package importer

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"strings"
)

// readCIB reads Pacemaker's XML: the whole of it, or its resources alone.
func readCIB(d *draft, files []File) error {
	root := &line{}
	for _, f := range files {
		if err := readXML(root, f); err != nil {
			return err
		}
	}
	p := newPacemaker(d)
	p.walk(root.body, nil)
	p.addresses()
	d.sweep(root.body, pacemakerWords())
	return nil
}

// readXML adds a file's elements to root. Their words are the name and the attributes. Text between
// elements is a statement, too.
func readXML(root *line, f File) error {
	decoder := xml.NewDecoder(strings.NewReader(f.Text))
	// The text is UTF-8 already, whichever encoding its first line declares.
	decoder.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil }
	open := []*line{root}
	for {
		no, _ := decoder.InputPos()
		token, err := decoder.Token()
		if errors.Is(err, io.EOF) {
			return nil
		}
		end, _ := decoder.InputPos()
		if err != nil {
			return fmt.Errorf("%s:%d: %w", f.Name, end, err)
		}
		top := open[len(open)-1]
		switch t := token.(type) {
		case xml.StartElement:
			if len(open) > deepest {
				return fmt.Errorf("%s:%d: more than %d nested elements", f.Name, end, deepest)
			}
			l := &line{file: f.Name, no: no, words: []string{t.Name.Local}}
			for _, a := range t.Attr {
				l.words = append(l.words, a.Name.Local+"="+a.Value)
			}
			top.body, open = append(top.body, l), append(open, l)
		case xml.EndElement:
			top.end, open = end, open[:len(open)-1]
		case xml.CharData:
			if text := strings.TrimSpace(string(t)); text != "" {
				top.body = append(top.body, &line{file: f.Name, no: no, end: end, words: []string{"text:", text}})
			}
		}
	}
}

// attribute uses an attribute of an element and returns its value.
func (l *line) attribute(name string) string {
	for i, w := range l.words {
		if key, value, _ := strings.Cut(w, "="); i > 0 && key == name {
			l.use(i)
			return value
		}
	}
	return ""
}

// element uses the name of an element, and the attributes that say nothing about the cluster.
func (l *line) element(attributes string) *line {
	for name := range strings.FieldsSeq("id description " + attributes) {
		l.attribute(name)
	}
	return l.useWords(0, 1)
}

// walk defines the resources among some elements, as members of a group or clone if that is not nil.
func (p *pacemaker) walk(elements []*line, parent *resource) {
	for _, l := range elements {
		switch l.key() {
		case "cib", "configuration", "resources", "constraints", "nodes":
			p.walk(l.element("crm_feature_set validate-with epoch num_updates admin_epoch cib-last-written update-origin update-client "+
				"update-user have-quorum dc-uuid execution-date").body, nil)
		case "primitive", "template", "group", "clone", "master":
			r := p.define(l, strings.Replace(l.key(), "master", "ms", 1), l.element("provider").attribute("id"))
			r.agent = l.attribute("type")
			if l.attribute("class") == "stonith" {
				r.agent = "stonith:" + r.agent
			}
			if template := l.attribute("template"); template != "" {
				r.agent = "@" + template
			}
			if parent != nil {
				parent.members = append(parent.members, r.name)
			}
			p.walk(l.body, r)
		case "instance_attributes", "meta_attributes":
			if parent != nil {
				readPairs(l.element(""), map[bool]map[string]*attribute{true: parent.params, false: parent.meta}[l.key() == "instance_attributes"])
			}
		case "operations":
			for _, op := range l.element("").all("op") {
				for i, w := range op.element("name").words {
					if key, value, isPair := strings.Cut(w, "="); isOperation(key, value, isPair) {
						op.use(i)
					}
				}
			}
		case "node":
			p.addNode(l.attribute("uname"))
		case "rsc_location":
			p.cibLocation(l)
		case "rsc_colocation":
			p.colocation(l)
		}
	}
}

// readPairs reads the nvpair elements of a set. The first value of a name counts.
func readPairs(set *line, attributes map[string]*attribute) {
	for _, pair := range set.all("nvpair") {
		if name := pair.attribute("name"); attributes[name] == nil {
			attributes[name] = &attribute{pair.attribute("value"), func() { pair.element("") }}
		}
	}
}

// colocation reads an rsc_colocation, with two resources or with sets of them.
func (p *pacemaker) colocation(l *line) {
	l.element("rsc-role with-rsc-role")
	var names []string
	if first := l.attribute("rsc"); first != "" {
		names = []string{first, l.attribute("with-rsc")}
	}
	for _, set := range l.all("resource_set") {
		for _, ref := range set.element("role sequential").all("resource_ref") {
			names = append(names, ref.element("").attribute("id"))
		}
	}
	if !strings.HasPrefix(l.attribute("score"), "-") {
		p.colocate(names...)
	}
}
