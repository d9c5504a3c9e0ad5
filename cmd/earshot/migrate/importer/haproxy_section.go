package importer

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"earshot/cmd/earshot/config/typed"
)

// section is a proxy or a defaults section, with all that it inherits.
type section struct {
	line     *line
	defaults *section
	size     int // the bytes that its servers and their checks come from

	// Inherited:
	mode, balance *line
	backend       string    // default_backend
	probe         *line     // the option that selects the kind of check
	rules         []*line   // http-check and tcp-check
	request       httpCheck // what probe and rules ask
	badRule       *line     // a rule that Earshot cannot follow
	checkTimeout  time.Duration
	server        haproxyServer // default-server
	disabled      bool
	unknown       *line // the first line that is neither translated nor harmless

	binds   []*line
	servers []haproxyServer
}

// haproxyServer is a server with its options.
type haproxyServer struct {
	line               *line
	host, port, weight string
	checked, tls, cut  bool
	checkPort          string
	interval           time.Duration
	fall, rise         int
}

var hostName = regexp.MustCompile(`^[\w:][\w.:-]*$`)

// split returns the sections of the files, and reads each after the defaults that it inherits.
func (h *haproxy) split(files []File) []*line {
	heads := strings.Fields("global defaults listen frontend backend peers resolvers userlist mailers program cache http-errors ring fcgi-app log-forward traces crt-store acme")
	var all []*line
	conditions := map[*line]*line{} // the .if that a section begins in
	var open []*line
	environment := map[string]string{}
	for _, l := range (syntax{comments: "#", midWord: true, escapes: ` #\'"`, controls: true}).lines(files...) {
		h.expand(l, environment)
		switch l.key() {
		case "setenv", "presetenv":
			environment[l.word(1)] = l.word(2)
		case ".if":
			open = append(open, l)
			h.explain(l, "conditions are not evaluated: the result has the addresses of all branches")
		case ".endif":
			open = open[:max(len(open)-1, 0)]
		case "source":
			host, _ := cutPort(l.word(1))
			h.routes(l, host)
		}
		if len(all) > 0 && !slices.Contains(heads, l.key()) && all[len(all)-1].file == l.file {
			last := all[len(all)-1]
			last.body, last.end = append(last.body, l), l.no
			continue
		}
		all = append(all, l)
		if len(open) > 0 {
			conditions[l] = open[0]
		}
	}
	defaults, latest := named{}, (*section)(nil)
	for _, l := range all {
		switch l.key() {
		case "global":
			h.global = cmp.Or(h.global, h.firstUnknown(l))
		case "defaults":
			latest = h.read(l, nil, defaults, conditions[l])
			defaults.define(l, l.word(1))
		case "listen", "backend":
			h.backends.define(l, l.word(1))
			fallthrough
		case "frontend":
			h.read(l, latest, defaults, conditions[l])
		}
	}
	return all
}

// firstUnknown returns the first line of global that is not harmless, or nil.
func (h *haproxy) firstUnknown(global *line) *line {
	global.use(0)
	if len(global.words) > 1 {
		return global
	}
	for _, l := range global.body {
		if strings.HasPrefix(l.key(), "tune.") && len(l.words) == 2 {
			l.useWords(0, 2).ignore(clean(l.key()), haproxyProcess)
		} else if _, n := h.words.match(l.words); n < len(l.words) {
			return l
		}
	}
	return nil
}

// read reads a section. It begins as a copy of the defaults that it names, or else of the latest.
func (h *haproxy) read(l *line, parent *section, defaults named, condition *line) *section {
	i := 2
	if l.key() == "defaults" && l.word(1) == "from" {
		i = 1
	}
	l.useWords(0, i)
	var binds []*line
	switch named := defaults.find(l, l.word(i+1)); {
	case l.word(i) == "from" && named != nil:
		parent = h.sections[named]
		l.useWords(i, 2)
	case strings.Contains(l.word(i), ":"): // listen NAME ADDRESS:PORT, before HAProxy 1.6
		binds = append(binds, &line{file: l.file, no: l.no, words: []string{"bind", l.use(i)}})
	}
	s := &section{server: haproxyServer{interval: 2 * time.Second, fall: 3, rise: 2}}
	if parent != nil {
		*s = *parent
	}
	s.line, s.defaults, s.binds, s.servers = l, parent, binds, nil
	s.unknown = cmp.Or(s.unknown, condition)
	if len(l.unused()) > 0 {
		s.unknown = l
	}
	if own := l.all("http-check", "tcp-check"); len(own) > 0 { // they replace the inherited ones
		s.rules = own
	}
	for _, b := range l.body {
		h.translate(s, b)
		if _, n := h.words.match(b.words); len(b.unused()) > 0 && (b.isUsed(0) || n < len(b.words)) {
			s.unknown = cmp.Or(s.unknown, b)
		}
	}
	if len(l.all("option", "http-check", "tcp-check")) > 0 && h.spend(0) && h.spend(s.probeSize()) {
		s.request, s.badRule = s.readProbe()
	}
	s.size = l.size() + len(s.servers)*(len(s.request.page)+len(s.request.host)+len(s.request.expect))
	h.sections[l] = s
	return s
}

// probeSize is the cost of reading the check's lines, which each section may inherit.
func (s *section) probeSize() int {
	const statuses = 500 // a rule is tried with each
	size := cmp.Or(s.probe, &line{}).size()
	for _, rule := range s.rules {
		size += rule.size() + statuses
	}
	return size
}

// translate uses the words of a line that Earshot has an equivalent for.
func (h *haproxy) translate(s *section, l *line) {
	switch l.key() {
	case "mode":
		s.mode = l
		if isOneOf("tcp", "http")(l.word(1)) {
			l.useWords(0, 2)
		}
	case "balance":
		s.balance = l
		if isOneOf("roundrobin", "static-rr", "leastconn", "random", "source", "first", "uri")(l.word(1)) {
			l.useWords(0, 2)
		}
	case "default_backend":
		s.backend = l.useWords(0, 2).word(1)
	case "disabled", "enabled":
		s.disabled = l.use(0) == "disabled"
	case "bind":
		s.binds = append(s.binds, l.useWords(0, 2))
		l.useOptions(2, bindWords)
	case "timeout":
		if t := duration(l.word(2), "ms"); l.word(1) == "check" && t != 0 {
			s.checkTimeout = t
			l.useWords(0, 3)
		}
	case "option":
		if n := probeWords(l); n > 0 {
			s.probe = l.useWords(0, n)
		}
	case "http-check", "tcp-check":
		new(httpCheck).rule(l)
	case "default-server":
		s.server = h.serverOptions(s.server, l.useWords(0, 1), 1)
	case "server":
		server := h.serverOptions(s.server, l.useWords(0, 3), 3)
		host, port := cutPort(l.word(2))
		server.line, server.host, server.port = l, host, typed.PortNumber(port)
		s.servers = append(s.servers, server)
	}
}

// serverOptions reads the options of server and default-server, from the i-th word on.
func (h *haproxy) serverOptions(s haproxyServer, l *line, i int) haproxyServer {
	for first := i; ; {
		if i >= len(l.words) {
			l.useOptions(first, serverWords)
			return s
		}
		n := 2
		switch word, value := l.word(i), l.word(i+1); {
		case word == "check" || word == "no-check":
			s.checked, n = word == "check", 1
		case word == "check-ssl":
			s.tls, n = true, 1
		case word == "verify" && value == "none":
		case word == "port" && isPort(value):
			s.checkPort = value
		case word == "inter" && duration(value, "ms") != 0:
			s.interval = duration(value, "ms")
		case word == "fall" && isCount(value):
			s.fall = number(value, 0)
		case word == "rise" && isCount(value):
			s.rise = number(value, 0)
		case word == "weight" && isBetween(value, 1, 256):
			s.weight = value
		case word == "on-marked-down" && value == "shutdown-sessions":
			s.cut = true
		case word == "source":
			host, _ := cutPort(value)
			h.routes(l, host)
			fallthrough
		default:
			i++
			continue
		}
		l.useWords(i, n)
		i += n
	}
}

// balanceObstacle returns the balance line if a hash of the client cannot stand in for it.
func (s *section) balanceObstacle() *line {
	if isOneOf("first", "uri")(s.balance.word(1)) {
		return s.balance
	}
	return nil
}
