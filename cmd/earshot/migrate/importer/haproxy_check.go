package importer

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	httpMethod  = regexp.MustCompile(`^(GET|HEAD|OPTIONS)$`)
	httpVersion = regexp.MustCompile(`(?i)^HTTP/1\.[01](?:\r\nHost: *(\S+))?(?:\r\n)*$`)
)

// probeWords returns how many words of an option select a check that Earshot has, too.
func probeWords(l *line) int {
	n := 2
	take := func(fits bool, words int) {
		if fits {
			n += words
		}
	}
	switch l.word(1) {
	case "tcp-check", "redis-check":
	case "smtpchk":
		take(isOneOf("HELO", "EHLO")(l.word(n)), 2)
	case "mysql-check", "pgsql-check":
		take(l.word(n) == "user", 2)
		take(isOneOf("post-41", "pre-41")(l.word(n)), 1)
	case "httpchk":
		take(httpMethod.MatchString(l.word(n)) && strings.HasPrefix(l.word(n+1), "/"), 1)
		take(strings.HasPrefix(l.word(n), "/"), 1)
		take(httpVersion.MatchString(l.word(n)), 1)
	default:
		return 0
	}
	return n
}

// httpCheck is a request, and the answers that HAProxy takes for good.
type httpCheck struct {
	method, page, host, port string
	tls                      bool
	statuses                 []int // nil: none is named
	expect                   string
	sent, connected          bool
}

// rule applies an http-check or tcp-check rule, and uses the words that it can translate. It reports
// whether those are all, and one request still does it.
func (c *httpCheck) rule(l *line) bool {
	first := true
	switch isHTTP := l.key() == "http-check"; {
	case l.word(1) == "connect":
		first, c.connected = !c.connected && !c.sent, true
		c.connect(l.useWords(0, 2))
	case isHTTP && l.word(1) == "send":
		first, c.sent = !c.sent, true
		c.send(l.useWords(0, 2))
	case isHTTP && l.word(1) == "expect":
		first = c.expects(l)
	}
	return first && len(l.unused()) == 0
}

func (c *httpCheck) connect(l *line) {
	for i := 2; i < len(l.words); i++ {
		switch {
		case l.word(i) == "port" && isPort(l.word(i+1)):
			c.port = l.useWords(i, 2).word(i + 1)
		case l.word(i) == "ssl":
			c.tls = l.use(i) != ""
		}
	}
}

func (c *httpCheck) send(l *line) {
	for i := 2; i+1 < len(l.words); i += 2 {
		switch word, value := l.word(i), l.word(i+1); {
		case word == "meth" && httpMethod.MatchString(value):
			c.method = value
		case word == "uri" && strings.HasPrefix(value, "/"):
			c.page = value
		case word == "ver" && httpVersion.MatchString(value):
		case word == "hdr" && strings.EqualFold(value, "host") && hostName.MatchString(l.word(i+2)):
			c.host = l.useWords(i, 3).word(i + 2)
			i++
			continue
		default:
			return
		}
		l.useWords(i, 2)
	}
}

// expects reads "expect [!] MATCH PATTERN". It reports whether the check can have it beside others.
func (c *httpCheck) expects(l *line) bool {
	i, negated := 2, l.word(2) == "!"
	if negated {
		i++
	}
	match, pattern := l.word(i), l.word(i+1)
	matches := statusMatcher(match, pattern)
	switch {
	case matches != nil:
		var statuses []int
		for n := 100; n < 600; n++ {
			if _, before := slices.BinarySearch(c.statuses, n); matches(n) != negated && (c.statuses == nil || before) {
				statuses = append(statuses, n)
			}
		}
		c.statuses = statuses
		if statuses == nil {
			return false
		}
	case negated || c.expect != "" || pattern == "":
		return false
	case match == "string" && !strings.HasPrefix(pattern, "/"):
		c.expect = pattern
	case match == "string":
		c.expect = "/" + regexp.QuoteMeta(pattern) + "/"
	case match == "rstring":
		c.expect = "/" + pattern + "/"
	default:
		return false
	}
	l.useWords(0, i+2)
	return true
}

// statusMatcher reads the pattern of status or rstatus. It is nil for any other.
func statusMatcher(match, pattern string) func(int) bool {
	const longest = 100
	if len(pattern) > longest {
		return nil
	}
	if match == "rstatus" {
		if expression, err := regexp.Compile(pattern); err == nil {
			return func(n int) bool { return expression.MatchString(strconv.Itoa(n)) }
		}
	}
	var ranges [][2]int
	for part := range strings.SplitSeq(pattern, ",") {
		if match != "status" || !statusRange.MatchString(part) {
			return nil
		}
		ranges = append(ranges, [2]int{number(part[:3], 0), number(part[len(part)-3:], 0)})
	}
	return func(n int) bool {
		return slices.ContainsFunc(ranges, func(r [2]int) bool { return r[0] <= n && n <= r[1] })
	}
}

// status writes the good statuses as ranges.
func (c *httpCheck) status() string {
	switch {
	case c.statuses == nil && c.expect != "":
		return "100-599" // HAProxy looks at the text alone
	case c.statuses == nil:
		return "200-399"
	}
	var ranges []string
	for rest := c.statuses; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n] == rest[0]+n {
			n++
		}
		ranges = append(ranges, strings.TrimSuffix(fmt.Sprintf("%d-%d", rest[0], rest[n-1]), fmt.Sprintf("-%d", rest[0])))
		rest = rest[n:]
	}
	return strings.Join(ranges, ",")
}

// readProbe returns the request of a backend's check, or the line that Earshot cannot follow.
func (s *section) readProbe() (c httpCheck, obstacle *line) {
	c = httpCheck{method: "OPTIONS", page: "/"}
	kind := s.probe.word(1)
	if kind == "httpchk" {
		for _, w := range s.probe.from(2) {
			if version := httpVersion.FindStringSubmatch(w); version != nil {
				c.host = version[1]
			} else if httpMethod.MatchString(w) {
				c.method = w
			} else {
				c.page = w
			}
		}
	}
	for _, rule := range s.rules {
		belongs := rule.key() == map[string]string{"httpchk": "http-check", "tcp-check": "tcp-check"}[kind]
		if !belongs || !c.rule(rule) {
			return c, rule
		}
	}
	return c, nil
}

// test returns what tests a node's own server as HAProxy did, or the line that Earshot cannot follow.
// Both are empty for a server without a check.
func (s *section) test(server haproxyServer, bindPort string) (test string, obstacle *line) {
	c := s.request
	host, port := loopback(server.host), cmp.Or(c.port, server.checkPort, server.port, bindPort)
	banner := map[string]string{"mysql-check": "mysql", "pgsql-check": "postgres", "redis-check": "redis", "smtpchk": "smtp"}[s.probe.word(1)]
	switch tls := c.tls || server.tls; {
	case s.badRule != nil:
		return "", s.badRule
	case !server.checked:
		return "", nil
	case s.probe.word(1) == "httpchk":
		test = httpTest(map[bool]string{true: "https", false: "http"}[tls], host, port, c.page) + option("host", c.host)
		if c.method != "GET" {
			test += option("method", c.method)
		}
		return test + option("status", c.status()) + option("expect", c.expect), nil
	case tls:
		return "", server.line
	case banner != "":
		return bannerTest(banner, host, port), nil
	}
	return tcpTest(host, port), nil
}

// timing returns the times of a server's check. Without "timeout check", an attempt may take the whole interval.
func (s *section) timing(server haproxyServer) timing {
	return timing{interval: server.interval, timeout: cmp.Or(s.checkTimeout, server.interval), fall: server.fall, rise: server.rise}
}
