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
	reversed := k.reversed(item, 1, k.reversed(def.last("weight"), 0, false))
	switch {
	case command == "":
		k.explain(def, "TODO: no check is written for this, because it has no "+key)
	case aboutKeepalived.MatchString(command):
		k.explain(def, "left out: it tests keepalived itself, which will be stopped")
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
	return ""
}

// reversed reads "weight N [reverse|noreverse]" at the i-th word. It reports whether a success
// counts against the machine. The sign of the weight does not change that.
func (k *keepalived) reversed(l *line, i int, inherited bool) bool {
	if l.word(i) != "weight" || !isBetween(l.word(i+1), -254, 254) {
		return inherited
	}
	if l.useWords(i, 2).word(i+1) != "0" {
		k.note(l, l.String(), "TODO: checks have no weight. A node that fails one gives up its clients, and does not take over. "+
			"Remove this check if it only chose the preferred node")
	}
	if isOneOf("reverse", "noreverse", "no_reverse")(l.word(i + 2)) {
		return l.use(i+2) == "reverse"
	}
	return inherited
}

// checksFor returns the checks of an address on an interface.
func (k *keepalived) checksFor(t tracking, iface string) []string {
	checks := slices.Clone(t.checks)
	for _, item := range t.interfaces {
		name, reversed := item.use(0), k.reversed(item, 1, false)
		if name == iface && !reversed {
			item.ignore(clean("track_interface "+name), "not needed: the agent watches the service's own interface")
			continue
		}
		states := map[bool]string{false: "/^(up|unknown)/", true: "/down|dormant|notpresent/"}[reversed]
		checks = append(checks, "{file: "+quoted("/sys/class/net/"+name+"/operstate")+option("expect", states)+"}")
	}
	return checks
}
