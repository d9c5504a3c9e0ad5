package importer

import (
	"regexp"
	"slices"
	"strings"
)

// noNode matches the keys of ha.cf and of /etc/network/interfaces, which have addresses, too.
var noNode = regexp.MustCompile(`^([um]cast|ping|ping_group|address|netmask|network|broadcast|gateway|(dns-)?nameservers?|ucarp-\w+|(pre-|post-)?(up|down))$`)

// readHaresources reads heartbeat's haresources: NODE RESOURCE…. A resource is an address, or a
// script with arguments after "::". The resources of a line run on one machine.
func readHaresources(d *draft, files []File) error {
	lines := shellSyntax().lines(files...)
	for _, l := range lines {
		if len(l.words) > 1 && (!noNode.MatchString(l.key()) || strings.Contains(l.String(), " IPaddr")) {
			d.resourceGroup(l)
		}
	}
	d.sweep(lines, nil)
	return nil
}

// looksLikeHaresources reports a file in which each statement has a node and, among its resources, an address.
// A line with options is a command, such as ucarp.
func looksLikeHaresources(f File) bool {
	for _, l := range shellSyntax().lines(f) {
		isNode := hostName.MatchString(l.key()) && !isAddress(l.key()) && !noNode.MatchString(l.key())
		hasAddress := slices.ContainsFunc(l.from(1), func(w string) bool { return isAddress(strings.Split(w, "/")[0]) })
		hasOption := slices.ContainsFunc(l.words, func(w string) bool { return strings.HasPrefix(w, "-") })
		if !isNode || !hasAddress || hasOption || strings.ContainsAny(l.String(), "={};") {
			return false
		}
	}
	return true
}

func (d *draft) resourceGroup(l *line) {
	var addresses, scripts, data []string
	for _, w := range l.from(1) {
		switch script, arguments, _ := strings.Cut(w, "::"); {
		case script == "IPaddr" || script == "IPaddr2" || script == "IPv6addr":
			addresses = append(addresses, arguments)
		case isAddress(strings.Split(w, "/")[0]):
			addresses = append(addresses, w)
		case storageAgent(script):
			data = append(data, script)
		default:
			scripts = append(scripts, w)
		}
	}
	switch {
	case len(addresses) == 0:
		d.explain(l, "not imported: it has no virtual IP")
		return
	case len(data) > 0:
		for _, address := range addresses {
			d.refuseWriter(l, address, strings.Join(data[:min(len(data), 4)], ", "))
		}
		return
	}
	d.note(l.useWords(0, len(l.words)), clean(l.key()), "Earshot does not prefer this node. peers needs the own address of each node, also of those that this file does not name")
	with := vip{at: l, context: strings.Join(scripts, " "), group: "heartbeat " + addresses[0]}
	for _, w := range scripts {
		why := atBoot
		switch script, arguments, _ := strings.Cut(w, "::"); script {
		case "ldirectord", "LVSSyncDaemonSwap":
			why = d.directorNote()
		case "MailTo", "WinPopup", "AudibleAlarm":
			why = "not imported: a hook can send an alert (docs/config.md)"
		case "IPsrcaddr":
			why = "not imported. " + noGateway
			d.routes(l, arguments)
		default:
			with.scripts, with.started = append(with.scripts, remarkAt(l, clean(w), startedByRole)), true
		}
		d.note(l, clean(w), why)
	}
	for _, address := range addresses {
		d.heartbeatAddress(with, address)
	}
}

// heartbeatAddress reads ADDRESS[/LENGTH][/INTERFACE][/BROADCAST].
func (d *draft) heartbeatAddress(v vip, text string) {
	l, parts := v.at, strings.Split(text, "/")
	address, rest := parts[0], parts[1:]
	if len(rest) > 0 && (isNumber(rest[0]) || strings.HasPrefix(rest[0], "255.")) {
		address, rest = address+"/"+rest[0], rest[1:]
	}
	ip, length, ok := d.address(l, address)
	if !ok {
		return
	}
	v.address, v.length = ip, length
	for _, part := range rest {
		switch {
		case isAddress(part): // the broadcast address follows from the length
		case v.iface == "":
			v.iface, _, _ = strings.Cut(part, ":")
		default:
			d.note(l, clean(part), unknownWords)
		}
	}
	d.vips = append(d.vips, &v)
}
