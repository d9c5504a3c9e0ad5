package setup

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"earshot/cmd/earshot/config"
)

// file is a config file that is written for a new node.
type file struct {
	by       string // the command
	node     string
	listen   string
	peers    []string
	witness  bool
	keyFile  string
	lease    string
	tuning   map[string]string // the values of sharedKeys
	services []service
}

// service is one service of a file.
type service struct {
	name  string
	iface string
	lines []string
	// stored: the node needs no entry, because the cluster has the service and its interface follows
	// from its address.
	stored bool
}

// text is the file as YAML.
func (f file) text() []byte {
	var out strings.Builder
	line := func(indent int, text, comment string) {
		text = strings.Repeat("  ", indent) + text
		if comment != "" {
			text = fmt.Sprintf("%-24s # %s", text, comment)
		}
		out.WriteString(text + "\n")
	}
	var peers []string
	for _, p := range f.peers {
		peers = append(peers, scalar(p))
	}
	line(0, "# Written by `earshot "+f.by+"`. Every key: man earshot.yaml. After a change: earshot reload.", "")
	line(0, "node: "+scalar(f.node), "")
	line(0, "listen: "+scalar(f.listen), "")
	line(0, "peers: ["+strings.Join(peers, ", ")+"]", "")
	line(0, "form: false", "this node joins its cluster, and never creates another")
	line(0, "http: 127.0.0.1:7441", "status page and metrics")
	if f.keyFile != config.DefaultKeyFile {
		line(0, "key_file: "+scalar(f.keyFile), "")
	}
	if f.lease != "" {
		line(0, "lease: "+scalar(f.lease), "")
	}
	for _, key := range sharedKeys() {
		if value := f.tuning[key]; value != "" {
			line(0, key+": "+scalar(value), "")
		}
	}
	if f.witness {
		line(0, "role: witness", "it votes, and serves no clients")
		return []byte(out.String())
	}
	if len(f.services) == 0 {
		line(0, "# The cluster stores the services: `earshot service list` shows them, and `earshot service set` changes them.", "")
		return []byte(out.String())
	}
	line(0, "services:", "")
	for _, s := range f.services {
		line(1, scalar(s.name)+":", "")
		line(2, "interface: "+scalar(s.iface), "")
		for _, l := range s.lines {
			for _, part := range oneCheckALine(l) {
				line(2, part, "")
			}
		}
	}
	return []byte(out.String())
}

// plain matches what YAML reads as text wherever it stands.
var plain = regexp.MustCompile(`^[\w/][\w./-]*$`)

// scalar writes a text so that YAML reads it back, whatever it contains.
func scalar(text string) string {
	if plain.MatchString(text) && !strings.EqualFold(text, "null") {
		return text
	}
	return strconv.Quote(text)
}

// oneCheckALine breaks the line "check: [A, B]" into one for each check. Other lines stay.
func oneCheckALine(line string) []string {
	key, list, _ := strings.Cut(line, ": ")
	var checks []yaml.Node
	if key != "check" && key != "fallback_check" || yaml.Unmarshal([]byte(list), &checks) != nil {
		return []string{line}
	}
	lines := []string{key + ":"}
	for _, c := range checks {
		text, err := yaml.Marshal(&c)
		if err != nil || bytes.Count(text, []byte("\n")) != 1 {
			return []string{line}
		}
		lines = append(lines, "  - "+strings.TrimSpace(string(text)))
	}
	return lines
}
