package importer

import (
	"regexp"
	"strings"
)

// readWackamole reads wackamole.conf.
func readWackamole(d *draft, files []File) error {
	for _, f := range files {
		// Braces and "=" may touch words, and keywords have any case.
		f.Text = strings.NewReplacer("{", " { ", "}", " } ", "=", " = ").Replace(f.Text)
		lines, err := nest(shellSyntax().lines(f))
		if err != nil {
			return err
		}
		for _, l := range lines {
			l.words[0] = strings.ToLower(l.key())
			if isOneOf("virtualinterfaces", "virtualinterface", "vifs", "vif")(l.key()) {
				d.wackamole(l.useWords(0, 1))
			}
		}
		d.sweep(lines, vocabulary{}.
			harmless("not needed: the agents talk to each other, and `earshot` to them", "spread|group|control|log = _; spreadretryinterval = #").
			harmless("not needed: the agent sends gratuitous ARP itself", "arp-cache = #").
			explained("not imported: the agent sends gratuitous ARP to the whole segment", "notify").
			explained("not imported: every node serves a share of every address", "prefer balance").
			explained("not imported: Earshot's key mature has the same meaning, and the default 5s", "mature").
			explained("not imported: a hook can run a program (docs/config.md)", "rundynamic moduledir perluse perluselib"))
	}
	return nil
}

// wackamoleAddress matches INTERFACE:ADDRESS[/LENGTH][nNETWORK].
var wackamoleAddress = regexp.MustCompile(`^([^:]+):([^n]*)(n[\d./]+)?$`)

// wackamole reads the addresses in a block, which stand alone or in groups.
func (d *draft) wackamole(l *line) {
	for i, word := range l.words {
		m := wackamoleAddress.FindStringSubmatch(word)
		if word == "{" || m != nil {
			l.use(i)
		}
		if m == nil {
			continue
		}
		// A refusal covers this word alone.
		if ip, length, ok := d.address(&line{file: l.file, no: l.no, words: []string{word}}, m[2]); ok {
			d.vips = append(d.vips, &vip{at: l, address: ip, length: length, iface: m[1]})
		}
	}
	for _, b := range l.body {
		d.wackamole(b)
	}
}
