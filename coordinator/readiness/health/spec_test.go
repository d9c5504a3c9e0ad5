package health

import (
	"slices"
	"strings"
	"testing"
	"time"

	"earshot/internal/subprocess"
)

func TestDefaults(t *testing.T) {
	c, problems := newCheck(Spec{Kind: kindTCP, Target: "localhost:80"}, runner)
	if len(problems) > 0 || c.interval != time.Second || c.timeout != time.Second || c.thresholds != (thresholds{fall: 2, rise: 2}) || c.name != "tcp localhost:80" {
		t.Errorf("%+v, %+v", c, problems)
	}
}

func TestImpossibleSpecs(t *testing.T) {
	for _, tt := range []struct {
		spec      Spec
		key, text string
	}{
		{Spec{Kind: kindHTTP, Target: "127.0.0.1"}, "http", "is not a URL"},
		{Spec{Kind: kindHTTP, Target: "http:///x"}, "http", "is not a URL"},
		{Spec{Kind: kindHTTP, Target: "https://localhost"}, "http", "does not begin with http://"},
		{Spec{Kind: kindHTTPS, Target: "http://localhost"}, "https", "does not begin with https://"},
		{Spec{Kind: kindHTTP, Target: "http://a", Method: "get"}, "method", "not a method"},
		{Spec{Kind: kindHTTP, Target: "http://a", Host: "a b"}, "host", "not a host"},
		{Spec{Kind: kindHTTP, Target: "http://a", Status: "2xx"}, "status", "not a status"},
		{Spec{Kind: kindHTTP, Target: "http://a", Status: "299-200"}, "status", "not a status"},
		{Spec{Kind: kindHTTP, Target: "http://a", Status: "600"}, "status", "not a status"},
		{Spec{Kind: kindHTTP, Target: "http://a", Expect: "/(/"}, "expect", "not a regular expression"},
		{Spec{Kind: kindTCP, Target: "80"}, "tcp", "not an address with a port"},
		{Spec{Kind: kindTCP, Target: "a:0"}, "tcp", "not an address with a port"},
		{Spec{Kind: kindTCP, Target: "::1"}, "tcp", "not an address with a port"},
		{Spec{Kind: kindDNS, Target: "127.0.0.1"}, "name", "missing"},
		{Spec{Kind: kindDNS, Target: "127.0.0.1", Name: "a..b"}, "name", "not a domain name"},
		{Spec{Kind: kindDNS, Target: "127.0.0.1", Name: `a\032b`}, "name", "has an escape"},
		{Spec{Kind: kindDNS, Target: "127.0.0.1", Name: "a", Type: "address"}, "type", "not a type of record"},
		{Spec{Kind: kindDNS, Target: "127.0.0.1", Name: "a", Transport: "tls"}, "transport", "use udp, tcp"},
		{Spec{Kind: kindExec}, "exec", "names no program"},
		{Spec{Kind: kindExec, Target: "a | b"}, "exec", `'|' needs a shell`},
		{Spec{Kind: kindExec, Target: "a 'b"}, "exec", "not closed"},
		{Spec{Kind: kindProcess}, "process", "is empty"},
		{Spec{Kind: kindProcess, Target: "run/x.pid"}, "process", "not the name of a process"},
		{Spec{Kind: kindFile, Target: "alive"}, "file", "not an absolute path"},
		{Spec{Kind: kindBanner, Target: "gopher"}, "banner", "use ftp, imap, mysql, pop3, postgres, redis, smtp, ssh"},
		{Spec{Kind: kindBanner, Target: "smtp", Address: "a:b"}, "address", "not an address with a port"},
		{Spec{Kind: kindFile, Target: "/a", Interval: time.Millisecond}, "interval", "out of range (50ms to 1h0m0s)"},
		{Spec{Kind: kindFile, Target: "/a", Timeout: 2 * time.Hour}, "timeout", "out of range"},
		{Spec{Kind: kindFile, Target: "/a", Grace: -1}, "grace", "out of range"},
		{Spec{Kind: kindFile, Target: "/a", Fall: -1}, "fall", "out of range (1 to 1000)"},
		{Spec{Kind: kindFile, Target: "/a", Rise: 1001}, "rise", "out of range"},
		{Spec{Kind: "sing"}, "", "unknown kind"},
	} {
		c, problems := newCheck(tt.spec, runner)
		if c != nil || len(problems) != 1 || problems[0].Key != tt.key || !strings.Contains(problems[0].Text, tt.text) {
			t.Errorf("%+v: %+v", tt.spec, problems)
		}
	}
}

func TestAddressesHaveThePortOfTheirKind(t *testing.T) {
	for s, want := range map[string]string{
		"127.0.0.1": "127.0.0.1:25", "::1": "[::1]:25", "[::1]": "[::1]:25", "mail": "mail:25",
		"127.0.0.1:26": "127.0.0.1:26", "[::1]:26": "[::1]:26",
	} {
		b := &builder{}
		if got := b.address("address", s, "25"); got != want || len(b.problems) > 0 {
			t.Errorf("%s: %s, %v", s, got, b.problems)
		}
	}
}

func TestSplitWords(t *testing.T) {
	for line, want := range map[string][]string{
		"":                            nil,
		"a  b\tc":                     {"a", "b", "c"},
		`a "b c" 'd "e'`:              {"a", "b c", `d "e`},
		`a\ b \"c ''`:                 {"a b", `"c`, ""},
		`curl -s "http://x/?a=1&b=2"`: {"curl", "-s", "http://x/?a=1&b=2"},
		`"a \"b\" c"`:                 {`a "b" c`},
	} {
		got, err := subprocess.Words(line)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %q, %v", line, got, err)
		}
	}
}

func TestEveryCheckKindAcceptsTimingKeys(t *testing.T) {
	for _, k := range Kinds() {
		if !k.Takes("interval") || k.Takes("colour") {
			t.Error(k)
		}
	}
	if kindHTTP.Takes("verify") || !kindHTTPS.Takes("verify") || kindTCP.Takes("expect") {
		t.Error("keys of another kind")
	}
}
