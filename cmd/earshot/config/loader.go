package config

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/viper"

	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
)

// A loader has what is known of a configuration while it is read.
type loader struct {
	file string
	// isCommand: it reads the keys of a command, and no file.
	isCommand bool
	// forCluster: the file has services for the whole cluster, and is no node's config.
	forCluster bool
	// elsewhere: the file is for another machine, so the local interfaces, names and programs do not count.
	elsewhere bool
	// viper has the values from the file and the environment, by key, such as
	// "services.web.hash". They are as somebody typed them: a text, a list of texts, or health checks.
	viper *viper.Viper
	// lines has the line of each key of the file, vars the environment variable of
	// each key that has one.
	lines map[string]int
	vars  map[string]string
	// services are the names of the services, in no order.
	services []string
	// serviceKeys is the table of that name, built once for all services.
	serviceKeys []key[service]
	problems    []problem
	faulty      map[string]bool // the keys of the problems
	warnings    []string
	// networks are this machine's, read when they are first needed.
	networks func() ownNetworks
}

// noDelimiter is in no key. Names of services can have dots, so viper must not part keys by them.
const noDelimiter = "\x00"

func newLoader(file string) *loader {
	return &loader{
		file: file, viper: viper.NewWithOptions(viper.KeyDelimiter(noDelimiter)),
		lines: map[string]int{}, vars: map[string]string{}, faulty: map[string]bool{},
		networks: sync.OnceValue(findNetworks), serviceKeys: serviceKeys(),
	}
}

// fromFile notes a value of the file. A variable goes before it. For viper it is a default, because
// merging a value into its config takes time for each key that is there.
func (l *loader) fromFile(key string, value any) { l.viper.SetDefault(key, value) }

// serviceKey is the full name of a service's key.
func serviceKey(service, name string) string { return "services." + service + "." + name }

// valueOf asks the environment, the file and the default for a key.
func valueOf[T any](l *loader, k key[T], prefix string) value {
	v := value{loader: l, key: prefix + k.name}
	v.raw = l.viper.Get(v.key)
	if v.raw == nil && k.fallback != "" {
		v.raw = k.fallback
	}
	if v.raw != nil {
		v.raw = v.normal(k.kind)
	}
	return v
}

// assign gives the values of all keys to their places.
func assign[T any](l *loader, to *T, keys []key[T], prefix string) {
	for _, k := range keys {
		k.set(to, valueOf(l, k, prefix))
	}
}

// settings has the text of each key that has a value. A reload compares them.
func (l *loader) settings() map[string]api.Setting {
	all := map[string]api.Setting{}
	for _, k := range nodeKeys() {
		if v := valueOf(l, k, ""); v.given() {
			all[v.key] = api.Setting{Text: v.text(), Effect: k.effect}
		}
	}
	var commands []string
	for _, k := range hookKeys() {
		if v := valueOf(l, k, "hooks."); v.given() {
			commands = append(commands, k.name+" "+v.text())
		}
	}
	if commands != nil {
		all["hooks"] = api.Setting{Text: strings.Join(commands, "\n"), Effect: api.AfterReload}
	}
	for _, name := range l.services {
		onlyOwn := l.hasOnlyOwnKeys(name)
		for _, k := range l.serviceKeys {
			if v := valueOf(l, k, serviceKey(name, "")); v.given() && (!onlyOwn || slices.Contains(ownKeys, k.name)) {
				all[v.key] = api.Setting{Text: v.text(), Effect: k.effect}
			}
		}
	}
	return all
}

// reject is refuse for an error that may have a hint.
func (l *loader) reject(key string, err error) { l.advise(hint.Of(err), key, "%v", err) }

// refuse notes what is wrong with a key. Only the first fault of a key counts.
func (l *loader) refuse(key, format string, args ...any) { l.advise("", key, format, args...) }

// advise is refuse with a hint.
func (l *loader) advise(hint, key, format string, args ...any) {
	l.refuseAt(l.where(key), key, hint, format, args...)
}

func (l *loader) refuseAt(where, key, hint, format string, args ...any) {
	if !l.refused(key) {
		l.add(problem{where, key, fmt.Sprintf(format, args...), hint})
	}
}

func (l *loader) add(p problem) { l.problems, l.faulty[p.key] = append(l.problems, p), true }

func (l *loader) refused(key string) bool { return l.faulty[key] }

// where says where a key's value comes from. A key without a value belongs to the
// mapping that lacks it.
func (l *loader) where(key string) string {
	if name, ok := l.vars[key]; ok {
		return "environment " + name
	}
	if line, ok := l.lines[key]; ok {
		return fmt.Sprintf("%s:%d", l.file, line)
	}
	if parent, _, found := strings.CutLast(key, "."); found {
		return l.where(parent)
	}
	return l.file
}

// err has all problems in the order of the file.
func (l *loader) err() error {
	if len(l.problems) == 0 {
		return nil
	}
	slices.SortStableFunc(l.problems, func(a, b problem) int {
		return cmp.Compare(l.lineOf(a), l.lineOf(b))
	})
	shown := l.problems
	if len(shown) > maxProblems {
		shown = append(shown[:maxProblems:maxProblems], problem{where: l.file, text: "has more errors"})
	}
	return hint.Misuse(&Error{shown})
}

// lineOf is the line of a problem. One without a line comes last.
func (l *loader) lineOf(p problem) int {
	line, err := strconv.Atoi(strings.TrimPrefix(p.where, l.file+":"))
	if err != nil {
		return math.MaxInt
	}
	return line
}
