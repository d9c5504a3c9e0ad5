// Package importer makes an Earshot config of what older clusters have: CLUSTERIP rules, and the
// files of keepalived, ldirectord, Pacemaker, heartbeat, Wackamole and HAProxy.
//
// The reader of a format splits its files into statements and marks each word that it translates.
// sweep then looks every other word up in the format's vocabulary of harmless statements, and writes
// a note for what is not there. So a word that no reader knows is never dropped in silence.
//
// Load balancers yield services with ports, and failover clusters yield virtual IPs. combine joins
// the two, examine applies the agent's rules, and text writes the result.
package importer

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"earshot/cmd/earshot/config/typed"
	"earshot/cmd/earshot/hint"
)

// File is a file to import.
type File struct{ Name, Text string }

// MaxSize is how many bytes all files may have together.
const MaxSize = 1 << 20

var (
	errTooLarge = errors.New("more than 1 MiB, so this is no config")
	errExpands  = fmt.Errorf("variables, includes and groups expand to more than %d MiB: import a part of the config", mostExpanded>>20)
)

// kind is one format.
type kind struct {
	name string
	sign string // a regular expression that matches a line of this format alone
	read func(*draft, []File) error
	stop string // how to stop the old cluster
}

const stopPacemaker = "systemctl disable --now pacemaker corosync"

// kinds are in the order in which they are read: load balancers before what moves their addresses.
// A file is of the first kind whose sign it has.
func kinds() []kind {
	return []kind{
		{"ldirectord", `virtual6?[ \t]*=`, readLdirectord, "systemctl disable --now ldirectord; ipvsadm --clear"},
		{"keepalived", `(@\S+[ \t]+)?(vrrp_(instance|script|sync_group|track_process)|virtual_server(_group)?|global_defs)\b|include[rmwba]?[ \t]+[^\s;]+[ \t]*$`,
			readKeepalived, "systemctl disable --now keepalived"},
		{"haproxy", `(listen|frontend|backend|defaults|peers|resolvers|userlist)[ \t]+[^\s={;]+([ \t]+[^\s{;]+){0,2}[ \t]*(#.*)?$|(global|defaults)[ \t]*$`, readHAProxy, "systemctl disable --now haproxy"},
		{"cib", `(<.*)?<(cib|configuration|resources|constraints|primitive|clone)[\s>]`, readCIB, stopPacemaker},
		{"crm", `primitive[ \t]+\S+[ \t]+\S|(group|clone|ms)[ \t]+[\w-]+[ \t]+\w|(co)?location[ \t].*(?i:inf|infinity):`, readCRM, stopPacemaker},
		{"wackamole", `(?i:VirtualInterfaces?|VIFS?)\s*\{`, readWackamole, "kill the daemons wackamole and spread"},
		{"clusterip", `.*(-j|--jump)\s+(\\\s+)?CLUSTERIP`, readClusterIP, "iptables -D …, with each CLUSTERIP rule, and ip addr del for its address"},
		{"haresources", `\w[\w.-]*([ \t]+(\\\n[ \t]*)?[^\s#{}=]+)*?[ \t]+(\\\n[ \t]*)?(IPaddr2?|IPv6addr)::|([ubm]cast|auto_failback)[ \t]`,
			readHaresources, "systemctl disable --now heartbeat"},
	}
}

// Kinds are the names of all kinds.
func Kinds() []string {
	var names []string
	for _, k := range kinds() {
		names = append(names, k.name)
	}
	slices.Sort(names)
	return names
}

// Import writes a config for what the files have, with notes as comments. Each of refused is a part
// that the config cannot have. If as is empty, the kind of each file is found by its contents.
func Import(files []File, as string) (config string, refused []error, err error) {
	files, size := slices.Clone(files), 0
	for i, f := range files {
		size += len(f.Text)
		if size > MaxSize {
			return "", nil, hint.Misuse(fmt.Errorf("%s: %w", f.Name, errTooLarge))
		}
		files[i].Text = string(typed.Clean([]byte(f.Text)))
	}
	d := newDraft()
	byKind, err := d.sortByKind(files, as)
	if err != nil {
		return "", nil, err
	}
	found := slices.DeleteFunc(kinds(), func(k kind) bool { return byKind[k.name] == nil })
	for _, k := range found {
		if err := k.read(d, byKind[k.name]); err != nil {
			return "", nil, hint.Misuse(err)
		}
	}
	err = d.complete(files[0].Name)
	if err != nil {
		return "", nil, err
	}
	if len(d.services) > 0 {
		return d.text(found), d.refused, nil
	}
	if len(d.missing) > 0 || len(d.refused) == 0 {
		d.refused = append(d.refused, d.nothingFound(files[0].Name, found[0].name))
	}
	return "", d.refused, nil
}

// complete makes valid services of what the readers have found in a file and those beside it.
func (d *draft) complete(file string) error {
	d.combine()
	if !d.spend(0) {
		return hint.Misuse(fmt.Errorf("%s: %w", file, errExpands))
	}
	d.spent = 0 // the notes of examine must not be lost
	d.examine()
	d.assignRoles()
	d.hideLogins()
	return nil
}

// nothingFound is the error for files without an address.
func (d *draft) nothingFound(file, kind string) error {
	if len(d.missing) > 0 {
		return hint.Add(fmt.Errorf("%s: no virtual IP found, but it includes %s", file, clean(strings.Join(d.missing, " "))),
			"name the included files, too: earshot import FILE FILE...")
	}
	err := fmt.Errorf("%s: nothing in it is for Earshot: no address that nodes can share (read as %s, one of %s)", file, kind, strings.Join(Kinds(), ", "))
	if len(d.notes.list) == 0 {
		return err
	}
	first := d.notes.list[0]
	if first.file == "" {
		return hint.Add(err, first.why)
	}
	return hint.Add(err, fmt.Sprintf("%s:%s (%s): %s", clean(first.file), first.span, first.what, first.why))
}
