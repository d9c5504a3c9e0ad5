package importer

import (
	"fmt"
	"net"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"earshot/internal/subprocess"
)

// local is where a node tests its own server.
const local = "127.0.0.1"

const (
	noCheck     = "TODO: it has no health check: add one (see docs/config.md), or clients reach a node whose server has failed"
	weakerCheck = "Earshot has no such check, so it only tests that the port accepts connections: write an exec check for more"
	scriptCheck = "TODO: make sure that this tests the node's own server, and fails by its exit status. Many scripts stop keepalived instead " +
		"and exit with 0: then nothing fails over. It runs as root, within the limits of Earshot's systemd unit (docs/config.md)"
	inHome     = "TODO: Earshot's systemd unit hides /home and /root: move the file to /usr/local/sbin"
	partOfName = "TODO: pgrep also matches a part of a name: check that process has the whole name"
	noSignals  = "TODO: a check may not signal the processes of other users: use pidof, or a process check"
)

// timing is how often a check runs. The old programs have other defaults than Earshot, so a reader
// fills in all fields.
type timing struct {
	interval, timeout time.Duration
	fall, rise        int
	retriesSoon       bool // a failed attempt is repeated before the interval is over
}

// check writes a check in YAML, without the values that are Earshot's defaults.
func (t timing) check(test string) string {
	if t.interval != time.Second {
		test += ", interval: " + t.interval.String()
	}
	if t.timeout != time.Second {
		test += ", timeout: " + t.timeout.String()
	}
	if t.fall != 2 || t.interval > time.Second && !t.retriesSoon { // without the key, the second attempt would come sooner
		test += fmt.Sprintf(", fall: %d", t.fall)
	}
	if t.rise != 2 {
		test += fmt.Sprintf(", rise: %d", t.rise)
	}
	return "{" + test + "}"
}

// option is a further key of a check, or nothing if the value is empty.
func option(key, value string) string {
	if value == "" {
		return ""
	}
	return ", " + key + ": " + quoted(value)
}

// loopback is the address at which a node reaches the server that had this address.
func loopback(server string) string {
	if ip, err := netip.ParseAddr(server); err == nil && ip.Is6() {
		return "::1"
	}
	return local
}

func tcpTest(host, port string) string { return "tcp: " + quoted(net.JoinHostPort(host, port)) }

func httpTest(scheme, host, port, page string) string {
	usual := map[string]string{"http": ":80", "https": ":443"}[scheme]
	address := strings.TrimSuffix(net.JoinHostPort(host, port), usual)
	test := scheme + ": " + quoted(scheme+"://"+address+"/"+strings.TrimPrefix(page, "/"))
	if scheme == "https" {
		test += ", verify: false" // the old check did not verify either
	}
	return test
}

func bannerTest(protocol, host, port string) string {
	usual := map[string]string{"ftp": "21", "smtp": "25", "pop3": "110", "imap": "143", "mysql": "3306", "postgres": "5432", "redis": "6379"}
	if host == local && port == usual[protocol] {
		return "banner: " + protocol
	}
	return "banner: " + protocol + option("address", net.JoinHostPort(host, port))
}

func dnsTest(host, port, name string) string {
	if port != "53" {
		host = net.JoinHostPort(host, port)
	}
	return "dns: " + quoted(host) + option("name", name)
}

// execTest runs a command, through a shell if it needs one.
func execTest(command string) string {
	words, err := subprocess.Words(command)
	if err != nil || len(words) > 0 && slices.Contains([]string{"exit", "if", "!"}, words[0]) {
		return "exec: [sh, -c, " + quoted(command) + "]"
	}
	return "exec: " + quoted(command)
}

var (
	devTCP      = regexp.MustCompile(`^<\s*/dev/tcp/(?:127\.0\.0\.1|localhost)/(\d+)$`)
	processName = regexp.MustCompile(`^[\w/][\w/.-]*$`)
	homeFile    = regexp.MustCompile(`(^|\s)/(home|root)/`)
	signalZero  = regexp.MustCompile(`\b(killall|pkill|kill) +-0\b`)
)

// commandTest returns the test that does what a command does. With reversed, it passes when the
// command fails.
func (d *draft) commandTest(at *line, command string, reversed bool) string {
	name := processOf(command)
	port := devTCP.FindStringSubmatch(command)
	switch {
	case name != "" && reversed:
		return execTest("pidof "+name) + option("status", "1-255")
	case name != "":
		if strings.Contains(command, "pgrep") && !strings.Contains(command, " -x ") {
			d.note(at, clean(command), partOfName)
		}
		return "process: " + quoted(name)
	case port != nil && !reversed:
		return tcpTest(local, port[1])
	case signalZero.MatchString(command):
		d.note(at, clean(command), noSignals)
	}
	if homeFile.MatchString(command) {
		d.note(at, clean(command), inHome)
	}
	d.note(at, clean(command), scriptCheck)
	if reversed {
		return execTest(command) + option("status", "1-255")
	}
	return execTest(command)
}

// processOf returns the process whose existence a command tests, or "".
func processOf(command string) string {
	words := strings.Fields(command)
	if len(words) < 2 || !processName.MatchString(words[len(words)-1]) {
		return ""
	}
	name := words[len(words)-1]
	words[0] = path.Base(words[0])
	switch strings.Join(words[:len(words)-1], " ") {
	case "killall -0", "killall -q -0", "killall -0 -q", "pidof", "pidof -s", "pgrep", "pgrep -x":
		return path.Base(name) // an absolute path would mean a pid file
	}
	return ""
}

// replaceAddress replaces an address in a command, but not where it is part of a longer one.
func replaceAddress(command, old, with string) string {
	inAddress := "0123456789."
	if strings.Contains(old, ":") {
		inAddress += "abcdefABCDEF:"
	}
	var out strings.Builder
	for command != "" {
		n := len(command) - len(strings.TrimLeft(command, inAddress))
		if n > 0 && command[:n] == old {
			out.WriteString(with)
		} else {
			n = max(n, 1)
			out.WriteString(command[:n])
		}
		command = command[n:]
	}
	return out.String()
}
