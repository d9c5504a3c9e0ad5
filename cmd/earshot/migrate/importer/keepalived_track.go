package importer

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
)

// tracking is what an instance and its sync group watch.
type tracking struct {
	checks     []string
	interfaces []*line
	context    string // names and commands, which may tell what runs with the addresses
	scripts    []remark
	size       int
}

// tracked reads track_script, track_process and track_interface of some blocks.
func (k *keepalived) tracked(blocks []*line) tracking {
	var t tracking
	context := []string{k.routerID}
	for _, block := range blocks {
		context = append(context, block.word(1))
		for _, n := range block.all("notify", "notify_master", "notify_backup", "notify_fault", "notify_stop") {
			context = append(context, n.from(1)...)
			t.scripts = append(t.scripts, remark{n.file, n.span(), n.String(), roleHookFor(n.key())})
		}
		for _, list := range block.all("track_script", "track_process", "track_interface") {
			list.use(0)
			for _, item := range list.body {
				if list.key() == "track_interface" {
					t.interfaces = append(t.interfaces, item)
					t.size += item.size()
				} else if check := k.trackItem(list.key(), item); check != "" {
					t.checks = append(t.checks, check)
					context = append(context, item.key(), check)
				}
			}
		}
	}
	t.context = strings.Join(context, " ")
	t.size += len(t.context)
	return t
}

var aboutKeepalived = regexp.MustCompile(`\b(pidof|pgrep|killall|pkill|is-active|status)\b[^;|&]* (\S*/)?keepalived(\.service)?($|[\s;|&'"])|^keepalived$`)

// trackItem returns the check for a tracked script or process, or "".
func (k *keepalived) trackItem(list string, item *line) string {
	definitions, key := k.scripts, "script"
	if list == "track_process" {
		definitions, key = k.processes, "process"
	}
	def := definitions.find(item, item.key())
	if def == nil {
		k.explain(item, "TODO: no check is written for this, because its definition is not in the files")
		return ""
	}
	if !k.spend(def.size()) {
		return ""
	}
	item.use(0)
	command := def.useWords(0, 2).get(isText, key)
	reversed := isReversed(item, 1, isReversed(def.last("weight"), 0, false))
	switch {
	case command == "":
		k.explain(def, "TODO: no check is written for this, because it has no "+key)
		return ""
	case aboutKeepalived.MatchString(command):
		k.explain(def, "left out: it tests keepalived itself, which will be stopped")
		return ""
	}
	k.noteWeight(def.last("weight"), 0)
	k.noteWeight(item, 1)
	switch {
	case key == "process" && reversed:
		return "{" + k.commandTest(def, "pidof "+path.Base(command), true) + "}"
	case key == "process":
		return "{process: " + quoted(path.Base(command)) + "}"
	default:
		interval := cmp.Or(duration(def.get(isSeconds, "interval"), "s"), time.Second)
		return timing{
			interval: interval, timeout: cmp.Or(duration(def.get(isSeconds, "timeout"), "s"), interval),
			fall: number(def.get(isCount, "fall"), 1), rise: number(def.get(isCount, "rise"), 1),
		}.check(k.commandTest(def, command, reversed))
	}
}

// isReversed reads "weight N [reverse|noreverse]" at the i-th word. It reports whether a success
// counts against the machine. The sign of the weight does not change that.
func isReversed(l *line, i int, inherited bool) bool {
	if !hasWeight(l, i) {
		return inherited
	}
	l.useWords(i, 2)
	if isOneOf("reverse", "noreverse", "no_reverse")(l.word(i + 2)) {
		return l.use(i+2) == "reverse"
	}
	return inherited
}

func hasWeight(l *line, i int) bool {
	return l.word(i) == "weight" && isBetween(l.word(i+1), -254, 254)
}

const noWeight = "left out: checks have no weight, so a node that fails this one gives up its clients. Remove the check if it only chose the preferred node"

// noteWeight is for a check that is written, and may have had a weight at the i-th word.
func (k *keepalived) noteWeight(l *line, i int) {
	if hasWeight(l, i) && l.word(i+1) != "0" {
		k.note(l, l.String(), noWeight)
	}
}

// checksFor returns the checks of an address on an interface.
func (k *keepalived) checksFor(t tracking, iface string) []string {
	checks := slices.Clone(t.checks)
	for _, item := range t.interfaces {
		name, reversed := item.use(0), isReversed(item, 1, false)
		if name == iface && !reversed {
			item.ignore(clean("track_interface "+name), "not needed: the agent watches the service's own interface")
			continue
		}
		k.noteWeight(item, 1)
		states := map[bool]string{false: "/^(up|unknown)/", true: "/down|dormant|notpresent/"}[reversed]
		checks = append(checks, "{file: "+quoted("/sys/class/net/"+name+"/operstate")+option("expect", states)+"}")
	}
	return checks
}
