package importer

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/config/typed"
	"earshot/cmd/earshot/hint"
)

// A Takeover is what Earshot must do to replace the keepalived of one machine.
type Takeover struct {
	// Config has the services and their checks. Its other keys mean nothing.
	Config config.Config
	// TODO has what only the operator can settle. Notes are changes that need no decision.
	TODO, Notes []string
	// Machines are the own addresses of the VRRP routers, if the config names them.
	Machines []netip.Addr
	// Advert is the longest advert_int.
	Advert time.Duration
	// Preempted are the addresses that this keepalived takes from a master with a lower priority.
	Preempted []netip.Addr
	// BackupScripts are the statements that keepalived runs when it starts, because it begins as a backup.
	BackupScripts []string
}

// An Includer returns the files that an include statement of a file names.
type Includer func(from, pattern string) ([]File, error)

// TakeOver reads keepalived.conf as the host with a config id does.
func TakeOver(main File, host string, includer Includer) (Takeover, error) {
	return newDraft().takeOver(main, host, includer)
}

// TakeOverAsOne is TakeOver for a site that stays active/passive: each service gets one active node.
func TakeOverAsOne(main File, host string, includer Includer) (Takeover, error) {
	d := newDraft()
	d.staysPassive = true
	return d.takeOver(main, host, includer)
}

func (d *draft) takeOver(main File, host string, includer Includer) (Takeover, error) {
	if len(main.Text) > MaxSize {
		return Takeover{}, hint.Misuse(fmt.Errorf("%s: %w", main.Name, errTooLarge))
	}
	main.Text = string(typed.Clean([]byte(main.Text)))
	d.includer = includer
	lines, err := d.readKeepalivedOf([]File{main}, host)
	if err != nil {
		return Takeover{}, hint.Misuse(err)
	}
	director := slices.IndexFunc(lines, func(l *line) bool { return l.key() == "virtual_server" })
	if director >= 0 {
		return Takeover{}, hint.Add(fmt.Errorf("%s: this keepalived is an LVS director, so its real servers become the nodes", lines[director].at()),
			`follow "By hand" in docs/from-keepalived.md`)
	}
	err = d.complete(main.Name)
	if err != nil {
		return Takeover{}, err
	}
	d.services = slices.DeleteFunc(d.services, func(s *service) bool { return s.address.IsUnspecified() })
	if len(d.services) == 0 {
		return Takeover{}, errors.Join(append(d.refused, hint.Misusef("%s has no virtual IP that Earshot can take over", main.Name))...)
	}
	t := Takeover{Machines: slices.SortedFunc(maps.Keys(d.machines), netip.Addr.Compare), Advert: longestAdvert(lines)}
	t.Preempted, t.BackupScripts = preempted(lines), backupScripts(lines)
	t.judge(d)
	t.Config, err = d.parsed()
	return t, err
}

// parsed has all services of the draft, also those that import would comment out. Their doubts are TODOs.
func (d *draft) parsed() (config.Config, error) {
	var text strings.Builder
	text.WriteString("listen: lo\npeers: [127.0.0.1]\nservices:\n")
	for _, s := range d.services {
		s.write(&text)
	}
	return config.Parse("", []byte(text.String()))
}

func longestAdvert(lines []*line) time.Duration {
	var longest time.Duration
	for _, l := range lines {
		if l.key() == "vrrp_instance" {
			longest = max(longest, cmp.Or(duration(l.get(isSeconds, "advert_int"), "s"), time.Second))
		}
	}
	return longest
}

func backupScripts(lines []*line) (all []string) {
	for _, l := range lines {
		for _, script := range l.all("notify", "notify_backup", "notify_fault") {
			all = append(all, printable(script.String()))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(all)))
}

// preempted lists the addresses of the instances that preempt. keepalived ignores nopreempt beside state MASTER.
func preempted(lines []*line) (addresses []netip.Addr) {
	for _, l := range lines {
		yields := len(l.all("nopreempt")) > 0 && !strings.EqualFold(l.last("state").word(1), "MASTER")
		if l.key() != "vrrp_instance" || yields {
			continue
		}
		for _, list := range l.all("virtual_ipaddress", "virtual_ipaddress_excluded") {
			for _, a := range list.body {
				text, _, _ := strings.Cut(a.word(0), "/")
				if ip, err := netip.ParseAddr(text); err == nil {
					addresses = append(addresses, ip)
				}
			}
		}
	}
	return addresses
}

// judge sorts the draft's remarks into those that stop the takeover, and those that it only shows.
func (t *Takeover) judge(d *draft) {
	for _, err := range d.refused {
		t.TODO = append(t.TODO, err.Error())
	}
	remarks := slices.Clone(d.notes.list)
	for _, s := range d.services {
		remarks = append(remarks, s.notes.list...)
		if s.doubt != "" {
			doubt, _, _ := strings.Cut(strings.Replace(s.doubt, "Not shared, because", "cannot be shared if", 1), " TODO: ")
			t.TODO = append(t.TODO, fmt.Sprintf("%s: %s %s", s.from.at(), s.address, doubt))
		}
		if s.iface == "" {
			t.TODO = append(t.TODO, fmt.Sprintf("%s: %s has no interface: write the one towards the clients", s.from.at(), s.address))
		}
	}
	for _, r := range remarks {
		switch {
		case r.isSettled():
		case r.isLoss():
			t.TODO = append(t.TODO, r.sentence())
		default:
			t.Notes = append(t.Notes, r.sentence())
		}
	}
}

// isSettled reports a remark that the takeover answers itself, by a look at the machine or by a trial of the checks.
func (r remark) isSettled() bool {
	sendsNoMail := r.why == noMail && !strings.HasPrefix(r.what, "smtp_alert")
	return sendsNoMail || slices.Contains([]string{
		noCheck, scriptCheck, inHome, noWeight, partOfName, noSignals, oneMachine, localClients, someHosts, unusedDefinition, unusedParameter, overriddenLine,
	}, r.why)
}

// isLoss reports a TODO, and anything that keepalived does and Earshot would not.
func (r remark) isLoss() bool {
	replaced := r.why == ownMAC || r.why == asRoot
	return strings.HasPrefix(r.why, "TODO") || strings.HasPrefix(r.why, "not imported") && !replaced
}

func (r remark) sentence() string {
	why := strings.TrimPrefix(r.why, "TODO: ")
	if r.what != "" {
		why = r.what + ": " + why
	}
	return printable(fmt.Sprintf("%s:%s: %s", clean(r.file), r.span, why))
}
