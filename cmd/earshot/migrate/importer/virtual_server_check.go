package importer

import (
	"cmp"
	"regexp"
	"strings"
	"time"
)

// checker has the settings of a check, which a virtual server hands down to its real servers, and
// those to their checks.
type checker struct {
	server, port, virtualHost string
	interval, timeout         time.Duration
	retry                     string
}

// within returns the settings that count inside a block.
func (c checker) within(l *line) checker {
	c.virtualHost = cmp.Or(l.get(isText, "virtualhost"), c.virtualHost)
	c.interval = cmp.Or(duration(l.get(isSeconds, "delay_loop"), "s"), c.interval)
	c.timeout = cmp.Or(duration(l.get(isSeconds, "connect_timeout", "misc_timeout"), "s"), c.timeout)
	c.retry = cmp.Or(l.get(func(n string) bool { return isBetween(n, 0, 999) }, "retry", "nb_get_retry"), c.retry)
	return c
}

// serverChecks makes checks of what keepalived asks a real server. Each node asks its own server.
func (k *keepalived) serverChecks(s *service, r *line, inherited checker) []string {
	var checks []string
	for _, l := range r.all("HTTP_GET", "SSL_GET", "TCP_CHECK", "SMTP_CHECK", "DNS_CHECK", "MISC_CHECK") {
		c := inherited.within(l)
		tests := k.tests(l, c)
		if len(tests) == 0 {
			k.explain(l, "TODO: no check is written for this, because its port or its program is missing")
			continue
		}
		l.use(0)
		if c.interval == 0 {
			s.note(s.from, "", "the interval is keepalived's default: a shorter one gives a faster failover")
		}
		t := timing{interval: cmp.Or(c.interval, time.Minute), timeout: cmp.Or(c.timeout, 5*time.Second), rise: 1}
		retries := 1
		switch l.key() {
		case "DNS_CHECK":
			retries = 3
		case "MISC_CHECK":
			retries, t.timeout = 0, cmp.Or(duration(l.get(isSeconds, "misc_timeout"), "s"), t.interval)
		}
		t.fall, t.retriesSoon = number(c.retry, retries)+1, true
		if t.fall > 2 && t.interval > time.Second {
			s.note(s.from, "", "keepalived repeats a failed check after delay_before_retry, by default 1 s, and Earshot after interval: shorten it, or failover takes longer")
		}
		for _, test := range tests {
			checks = append(checks, t.check(test))
		}
	}
	return checks
}

// tests returns what one checker of keepalived asks.
func (k *keepalived) tests(l *line, c checker) []string {
	host := loopback(c.server)
	if l.key() == "MISC_CHECK" {
		command := l.get(isText, "misc_path")
		if command == "" {
			return nil
		}
		test := k.commandTest(l, replaceAddress(command, c.server, host), false)
		if strings.HasPrefix(test, "exec") && l.flag("misc_dynamic") {
			k.note(l, "misc_dynamic", "the exit status does not set the node's weight: see weight: file:/PATH in docs/config.md")
			test += option("status", "0,2-255")
		}
		return []string{test}
	}
	target := l
	if old := l.all("host"); len(old) > 0 && l.key() == "SMTP_CHECK" { // before keepalived 2; further ones get a note
		target = old[0].useWords(0, 1)
	}
	// Another connect_ip is another machine. It stays unused, and gets a note.
	target.get(isOneOf(c.server, host), "connect_ip")
	if from := target.last("bindto"); from != nil {
		k.routes(from, from.word(1))
	}
	port := cmp.Or(target.get(isPort, "connect_port"), c.port)
	switch {
	case !isPort(port):
		return nil
	case l.key() == "TCP_CHECK":
		return []string{tcpTest(host, port)}
	case l.key() == "SMTP_CHECK":
		return []string{bannerTest("smtp", host, port)}
	case l.key() == "DNS_CHECK":
		k.note(l, "DNS_CHECK", "TODO: the check passes only if the answer has a record of this name and type: check that it does")
		record := l.get(isOneOf("A", "NS", "CNAME", "SOA", "MX", "TXT", "AAAA"), "type")
		return []string{dnsTest(host, port, cmp.Or(l.get(isText, "name"), ".")) + option("type", cmp.Or(record, "SOA"))}
	}
	scheme := map[string]string{"HTTP_GET": "http", "SSL_GET": "https"}[l.key()]
	l.flag("enable_sni") // the check always sends the name
	urls := l.all("url")
	if len(urls) == 0 {
		urls = []*line{{}}
	}
	var tests []string
	for _, u := range urls {
		u.use(0)
		if !k.spend(len(c.virtualHost)) {
			break
		}
		test := httpTest(scheme, host, port, u.get(isText, "path"))
		tests = append(tests, test+option("host", cmp.Or(u.get(isText, "virtualhost"), c.virtualHost))+urlExpectation(u))
	}
	return tests
}

var statusRange = regexp.MustCompile(`^[1-5]\d\d(-[1-5]\d\d)?$`)

// urlExpectation reads which answers of a url are good.
func urlExpectation(u *line) string {
	var statuses []string
	for _, l := range u.all("status_code") {
		for i, w := range l.words {
			if statusRange.MatchString(w) {
				statuses = append(statuses, l.useWords(0, 1).use(i))
			}
		}
	}
	options := option("status", strings.Join(statuses, ","))
	if len(u.all("regex_no_match")) > 0 { // expect cannot say that, so both stay unused
		return options
	}
	if pattern := u.get(isText, "regex"); pattern != "" {
		if u.get(isOneOf("caseless"), "regex_options") != "" {
			pattern = "(?i)" + pattern
		}
		options += option("expect", "/"+pattern+"/")
	}
	return options
}
