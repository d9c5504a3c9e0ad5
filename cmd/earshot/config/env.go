package config

import (
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

const (
	// envPrefix begins the name of each environment variable of Earshot.
	envPrefix = "EARSHOT_"
	// EnvFile names the config file.
	EnvFile = envPrefix + "CONFIG"
	// EnvSocket names the agent's socket, for the agent and for the other commands.
	EnvSocket = envPrefix + "SOCKET"
)

// readEnviron finds the keys that the environment gives. It can add services.
func (l *loader) readEnviron(environ []string) {
	// A hook gets the event in variables such as EARSHOT_NODE. They are no keys.
	if slices.ContainsFunc(environ, func(entry string) bool { return strings.HasPrefix(entry, envPrefix+"EVENT=") }) {
		return
	}
	slices.Sort(environ) // for a stable order of messages
	for _, entry := range environ {
		name, text, _ := strings.Cut(entry, "=")
		word, ours := strings.CutPrefix(name, envPrefix)
		if !ours || text == "" || name == EnvFile {
			continue
		}
		key, of, found := l.envKey(word)
		switch {
		case !found:
			l.unknownVariable(name, word, text)
		case of == checks:
			l.checksFromEnviron(key, name, text)
		default:
			l.vars[key] = name
			_ = l.viper.BindEnv(key, name) // fails only without a key
		}
	}
}

// ofKubernetes matches the variables that each pod gets for a Service named earshot, or earshot-web.
var ofKubernetes = regexp.MustCompile(`^(\w+_)?(SERVICE_(HOST|PORT\w*)=|PORT\w*=\w+://|PORT_\d+_\w+_(PROTO|PORT|ADDR)=)`)

// unknownVariable refuses a variable that is probably a mistyped key, and warns of
// any other: it may belong to another program.
func (l *loader) unknownVariable(name, word, text string) {
	_, _, meant := findKey(nodeKeys(), word)
	switch {
	case word == "SERVICES", strings.HasPrefix(word, "SERVICES_"):
		l.refuseAt("environment", name, "", "names no key of a service")
	case word == "HOOKS", strings.HasPrefix(word, "HOOKS_"):
		l.refuseAt("environment", name, "", "names no hook")
	case ofKubernetes.MatchString(word + "=" + text):
	case meant != "":
		l.refuseAt("environment", name, "did you mean "+envPrefix+envWord(meant)+"?", "names no key")
	default:
		l.warnings = append(l.warnings, "environment: "+name+" names no key and is ignored")
	}
}

// envKey returns the key of a variable: SERVICES_WEB_HASH is services.web.hash.
func (l *loader) envKey(word string) (string, kind, bool) {
	if name, ok := strings.CutPrefix(word, "HOOKS_"); ok {
		k, found := findWord(hookKeys(), name)
		return "hooks." + k.name, k.kind, found
	}
	rest, ok := strings.CutPrefix(word, "SERVICES_")
	if !ok {
		k, found := findWord(nodeKeys(), word)
		return k.name, k.kind, found && k.kind != hooks && k.kind != services
	}
	// The shortest name of a service: in WEB_FALLBACK_CHECK it is WEB.
	for i := range rest {
		if k, found := findWord(serviceKeys(), rest[i+1:]); found && rest[i] == '_' && i > 0 {
			return serviceKey(l.envService(rest[:i]), k.name), k.kind, true
		}
	}
	return "", text, false
}

// findWord returns the key that a variable writes as the word.
func findWord[T any](keys []key[T], word string) (key[T], bool) {
	for _, k := range keys {
		if envWord(k.name) == word {
			return k, true
		}
	}
	return key[T]{}, false
}

// envService returns the service that a variable means: one of the file, or a new one.
func (l *loader) envService(word string) string {
	for _, name := range l.services {
		if envWord(name) == word {
			return name
		}
	}
	name := strings.ToLower(word)
	if err := checkServiceName(name); err != nil {
		l.reject("services."+name, err)
	} else {
		l.services = append(l.services, name)
	}
	return name
}

// envWord writes a key or a service's name as variables do.
func envWord(name string) string {
	return strings.ToUpper(strings.NewReplacer("-", "_", ".", "_").Replace(name))
}

// checksFromEnviron reads health checks from a variable, which has them as YAML in
// one line. They replace the file's checks.
func (l *loader) checksFromEnviron(key, name, text string) {
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil || len(doc.Content) == 0 {
		l.refuseAt("environment "+name, key, `write it as in {http: "http://127.0.0.1/", expect: word}`, "is not YAML")
		return
	}
	apart := newLoader(l.file) // the file may have the same keys
	specs := apart.readChecks(key, doc.Content[0])
	for _, p := range apart.problems {
		p.where = "environment " + name
		l.add(p)
	}
	l.viper.Set(key, specs)
}
