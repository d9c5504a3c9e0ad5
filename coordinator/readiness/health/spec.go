package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"earshot/internal/subprocess"
	"earshot/internal/text/secret"
)

// Spec is a check as the config has it. A field's zero value stands for its default.
type Spec struct {
	Kind Kind
	// Target is a URL, an address, a name, a path or a command, depending on the kind.
	Target string
	// Command is a program with its arguments, in place of Target.
	Command []string

	Method    string // of http: GET
	Host      string // of http: the URL's host
	Status    string // of http: 200-299; of exec: 0; of dns: response codes
	Expect    string // a text, or a regular expression between slashes
	Address   string // of banner: 127.0.0.1 and the protocol's port
	Name      string // of dns: what is asked for
	Type      string // of dns: A
	Transport string // of dns: udp
	Unproved  bool   // of https: any certificate is accepted
	Redirects bool   // of http: redirects are followed

	Interval time.Duration // 1s
	Timeout  time.Duration // 1s
	Grace    time.Duration // none
	Fall     int           // 2
	Rise     int           // 2
}

const (
	defaultEvery = time.Second
	defaultCount = 2

	minInterval = 50 * time.Millisecond
	maxInterval = time.Hour
	// MaxCount bounds fall and rise.
	MaxCount = 1000
)

// Problem is a fault of one key of a Spec.
type Problem struct{ Key, Text, Hint string }

// Problems returns all faults of a Spec.
func (s Spec) Problems() []Problem {
	_, problems := newCheck(s, nil)
	return problems
}

// Try makes one attempt and returns why it fails, or nil. It runs no programs.
func (s Spec) Try(ctx context.Context) error { return s.try(ctx, Service{}, nil) }

// TryAt is Try for the check of a service. Its error names the check, as a verdict does. The runner starts a program, and
// may be nil.
func (s Spec) TryAt(ctx context.Context, service Service, runner *subprocess.Runner) error {
	if err := s.try(ctx, service, runner); err != nil {
		return failedTry{shorten(fmt.Sprintf("%s: %v", s.Label(), err)), FoundNoServer(err)}
	}
	return nil
}

// failedTry is the error of one attempt.
type failedTry struct {
	text     string
	noServer bool
}

func (f failedTry) Error() string { return f.text }

// FoundNoServer reports whether Try or TryAt has failed because the server is not there.
func FoundNoServer(err error) bool {
	f, _ := errors.AsType[failedTry](err)
	return f.noServer
}

func (s Spec) try(ctx context.Context, service Service, runner *subprocess.Runner) error {
	if s.Kind == kindExec && runner == nil {
		return errors.New("only the agent runs the programs of checks")
	}
	c, problems := newCheck(s, runner)
	if len(problems) > 0 {
		return fmt.Errorf("%s: %s", problems[0].Key, problems[0].Text)
	}
	c.locate = func() Service { return service }
	p := busyTolerance{passed: time.Now()}
	answer := (&attempts{check: c}).once(ctx)
	if errors.Is(answer, errUnsure) { // one attempt cannot tell more
		return nil
	}
	look := func() work { return c.work(ctx, nil) }
	if _, err := p.judge(time.Now(), answer, false, look, func() bool { return false }); err != nil {
		return failedTry{shorten(err.Error()), dead(err)}
	}
	return nil
}

// newCheck returns the check of a Spec, or all faults of the Spec.
func newCheck(s Spec, runner *subprocess.Runner) (*check, []Problem) {
	c := &check{name: s.Label(), asks: make(chan chan<- error)}
	b := &builder{spec: s, runner: runner, check: c}
	c.interval = b.duration("interval", s.Interval, defaultEvery, minInterval)
	c.timeout = b.duration("timeout", s.Timeout, defaultEvery, time.Millisecond)
	c.thresholds = thresholds{fall: b.count("fall", s.Fall), rise: b.count("rise", s.Rise), grace: s.Grace}
	c.confirmsSoon = s.Fall == 0 && c.interval > confirmAfter
	if s.Grace < 0 || s.Grace > maxInterval {
		b.refuse("grace", "%v is out of range (0s to %v)", s.Grace, maxInterval)
	}
	c.probe = b.probe()
	if len(b.problems) > 0 {
		return nil, b.problems
	}
	return c, nil
}

// Label names the check without its secrets.
func (s Spec) Label() string {
	what := secret.URLs(s.Target)
	if s.Kind == kindExec || s.Kind == kindProcess {
		what = secret.Program(s.Target + strings.Join(s.Command, " "))
	}
	return strings.TrimSpace(string(s.Kind) + " " + what)
}

// builder collects the faults of a Spec while it makes the check.
type builder struct {
	spec     Spec
	runner   *subprocess.Runner
	check    *check
	problems []Problem
}

func (b *builder) refuse(key, format string, args ...any) {
	b.problems = append(b.problems, Problem{Key: key, Text: fmt.Sprintf(format, args...)})
}

func (b *builder) advise(hint, key, format string, args ...any) {
	b.problems = append(b.problems, Problem{Key: key, Text: fmt.Sprintf(format, args...), Hint: hint})
}

func (b *builder) duration(key string, d, fallback, least time.Duration) time.Duration {
	d = cmp.Or(d, fallback)
	if d < least || d > maxInterval {
		b.refuse(key, "%v is out of range (%v to %v)", d, least, maxInterval)
	}
	return d
}

func (b *builder) count(key string, n int) int {
	n = cmp.Or(n, defaultCount)
	if n < 1 || n > MaxCount {
		b.refuse(key, "%d is out of range (1 to %d)", n, MaxCount)
	}
	return n
}

func (b *builder) probe() probe {
	s := b.spec
	switch s.Kind {
	case kindHTTP, kindHTTPS:
		return b.http()
	case kindTCP:
		return b.tcp()
	case kindDNS:
		return b.dns()
	case kindExec:
		return b.exec()
	case kindProcess:
		return b.process()
	case kindFile:
		if !filepath.IsAbs(s.Target) {
			b.refuse(string(kindFile), "%q is not an absolute path", s.Target)
		}
		return fileProbe(s.Target, b.expect())
	case kindBanner:
		return b.banner()
	case kindSocket:
		return b.socket()
	}
	b.refuse("", "unknown kind %q", s.Kind)
	return nil
}

func (b *builder) expect() expectation {
	e, err := parseExpect(b.spec.Expect)
	if err != nil {
		b.refuse("expect", "%v", err)
	}
	return e
}

func (b *builder) statuses(fallback string, most int) statuses {
	s, err := parseStatuses(cmp.Or(b.spec.Status, fallback), most)
	if err != nil {
		b.refuse("status", "%v", err)
	}
	return s
}

// address reads "127.0.0.1:25". The port may be missing if there is a default.
func (b *builder) address(key, s, port string) string {
	if ip, err := netip.ParseAddr(strings.Trim(s, "[]")); err == nil && port != "" {
		return net.JoinHostPort(ip.String(), port)
	}
	host, number, err := net.SplitHostPort(s)
	if err != nil && port != "" && s != "" && !strings.Contains(s, ":") {
		host, number, err = s, port, nil
	}
	n, err2 := strconv.ParseUint(number, 10, 16)
	if err != nil || err2 != nil || host == "" || n == 0 || strings.ContainsAny(host, " /\t") {
		b.refuse(key, "%q is not an address with a port (write it as in 127.0.0.1:8080)", s)
	}
	return net.JoinHostPort(host, number)
}
