package importer

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"earshot/coordinator/services/servicetext"
	"earshot/internal/text/words"
)

// longestQuote is how many bytes of the old config a note shows in one piece.
const longestQuote = 160

// clean makes a text of the old config fit into a comment: one line, and not endless.
func clean(text string) string {
	return strings.TrimSpace(printable(words.Shorten(text, longestQuote)))
}

// printable makes blanks of what no line of YAML may have.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r >= 0x7f && r < 0xa0 || slices.Contains([]rune{0x2028, 0x2029, 0xfeff, 0xfffe, 0xffff}, r) {
			return ' '
		}
		return r
	}, text)
}

// quoted is a text as YAML has it. It fits into one line, also between brackets.
func quoted(text string) string { return servicetext.YAML(text) }

// usual are the names of interfaces that listen takes without doubt. A number would be a port.
var usual = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_.-]*$`)

// text writes the draft, which comes from files of these kinds.
func (d *draft) text(kinds []kind) string {
	var out strings.Builder
	var names []string
	for _, k := range kinds {
		names = append(names, k.name)
	}
	fmt.Fprintf(&out, "# Written by `earshot import` (%s). Complete each TODO, and read the notes.\n", strings.Join(names, ", "))
	d.notes.write(&out, "")
	d.writeNode(&out)
	if slices.ContainsFunc(d.services, func(s *service) bool { return s.doubt == "" }) {
		out.WriteString("\nservices:\n")
	} else {
		out.WriteString("\nservices: {}    # TODO: remove {} when you uncomment a service\n")
	}
	for _, s := range d.services {
		if s.doubt == "" {
			s.write(&out)
			continue
		}
		var part strings.Builder
		s.write(&part)
		fmt.Fprintf(&out, "  # %s\n", s.doubt)
		for line := range strings.Lines(part.String()) {
			out.WriteString("  # " + line[2:])
		}
	}
	if len(d.harmless.list) > 0 {
		out.WriteString("\n")
		d.harmless.write(&out, "")
	}
	d.writeStop(&out, kinds)
	return out.String()
}

// writeNode writes listen and peers.
func (d *draft) writeNode(out *strings.Builder) {
	iface := "eth0"
	if i := slices.IndexFunc(d.services, func(s *service) bool { return usual.MatchString(s.iface) }); i >= 0 {
		iface = d.services[i].iface
	}
	fmt.Fprintf(out, "\nlisten: %s    # TODO: this node's own address for the other nodes, or its interface\n", quoted(iface))
	peers, same := d.peers()
	if len(peers) == 0 {
		out.WriteString("# peers: [ADDRESS, ADDRESS, ADDRESS]    # TODO: the own addresses of all nodes\n")
		return
	}
	if !same {
		out.WriteString("# The services ran on different machines. In one cluster every node serves every service:\n" +
			"# give each service its nodes, or make one cluster for each group of machines.\n")
	}
	todo := "check that these are all nodes"
	if len(peers) == 1 {
		todo = "one node has no failover: list all nodes"
	}
	fmt.Fprintf(out, "peers: [%s]    # TODO: %s\n", strings.Join(peers, ", "), todo)
}

// peers returns the nodes of all services in use, and whether each service has them all. If every
// service is commented out, their nodes count.
func (d *draft) peers() (peers []string, same bool) {
	services := slices.DeleteFunc(slices.Clone(d.services), func(s *service) bool { return s.doubt != "" })
	if len(services) == 0 {
		services = d.services
	}
	seen := map[netip.Addr]bool{}
	for _, s := range services {
		for _, ip := range s.nodes {
			if !seen[ip] {
				seen[ip] = true
				peers = append(peers, quoted(ip.String()))
			}
		}
	}
	return peers, !slices.ContainsFunc(services, func(s *service) bool {
		return s.direct != services[0].direct || len(s.nodes) > 0 && len(s.nodes) < len(peers)
	})
}

// writeStop says how to end the old cluster.
func (d *draft) writeStop(out *strings.Builder, kinds []kind) {
	out.WriteString("\n# TODO: before you start Earshot, stop the old cluster on every machine:\n")
	var steps []string
	for _, k := range kinds {
		step := k.stop
		if k.name == "haproxy" && d.proxies {
			step = "keep HAProxy running on every node, without the sections that Earshot replaces"
		}
		if step == stopPacemaker && slices.ContainsFunc(d.services, func(s *service) bool { return s.promoted }) {
			step = "keep Pacemaker running for the writer, without the resources that Earshot replaces"
		}
		steps = append(steps, step)
	}
	if len(d.vips) == 0 && slices.ContainsFunc(kinds, func(k kind) bool { return k.name == "haproxy" || k.name == "ldirectord" }) {
		steps = append(steps, "stop what moves the addresses, such as keepalived, and remove them: no machine may have a virtual IP as its own")
	}
	for _, step := range slices.Compact(steps) {
		fmt.Fprintf(out, "#   %s\n", step)
	}
	if len(d.refused) > 0 || slices.ContainsFunc(d.services, func(s *service) bool { return s.doubt != "" }) {
		out.WriteString("# If it has to keep an address that is not shared here, only remove the shared ones from its config.\n")
	}
}

// write writes the service at its place in the file.
func (s *service) write(out *strings.Builder) {
	fmt.Fprintf(out, "  %s:    # %s\n", quoted(s.name), s.from.at())
	s.notes.write(out, "    ")
	address := quoted(s.address.String())
	switch {
	case s.address.IsUnspecified():
		address = "ADDRESS/24    # TODO: the virtual IP, with the length of its subnet"
	case s.length > 0:
		address = quoted(s.address.String() + "/" + strconv.Itoa(s.length))
	}
	fmt.Fprintf(out, "    address: %s\n", address)
	if s.iface != "" {
		fmt.Fprintf(out, "    interface: %s\n", quoted(s.iface))
	} else {
		out.WriteString("    interface: eth0    # TODO: the interface towards the clients\n")
	}
	if len(s.ports) > 0 {
		fmt.Fprintf(out, "    ports: [%s]\n", strings.Join(s.portNames(), ", "))
	}
	for _, k := range s.keys {
		fmt.Fprintf(out, "    %s: %s\n", k[0], k[1])
	}
	if len(s.checks) > 0 {
		fmt.Fprintf(out, "    check: %s\n", checksText(s.checks))
	}
}

func checksText(checks []string) string {
	if len(checks) == 1 {
		return checks[0]
	}
	return "[" + strings.Join(checks, ", ") + "]"
}

// write writes notes as comments: each reason, and below it the places that it is about. A note
// that names no words is about its service as a whole.
func (n *notes) write(out *strings.Builder, indent string) {
	var reasons []string
	subjects := map[string][]remark{} // by reason, without their spans
	spans := map[remark][]string{}
	for _, r := range n.list {
		subject := remark{file: r.file, what: r.what, why: r.why}
		if subjects[r.why] == nil {
			reasons = append(reasons, r.why)
		}
		if spans[subject] == nil {
			subjects[r.why] = append(subjects[r.why], subject)
		}
		spans[subject] = append(spans[subject], r.span)
	}
	for _, why := range reasons {
		fmt.Fprintf(out, "%s# %s\n", indent, printable(why))
		for _, s := range subjects[why] {
			if s.what != "" {
				fmt.Fprintf(out, "%s#   %s:%s  %s\n", indent, clean(s.file), strings.Join(spans[s], ","), printable(s.what))
			}
		}
	}
}
