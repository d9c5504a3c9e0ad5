package config

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"earshot/cmd/earshot/config/typed"
	"earshot/coordinator/protocol"
)

// A value is what the config gives for one key, before it has its type.
type value struct {
	loader *loader
	key    string // such as "services.web.hash"
	// raw is a text, a list of texts, or health checks. Nil: there is none.
	raw any
}

func (v value) given() bool { return v.raw != nil }

func (v value) refuse(format string, args ...any) { v.loader.refuse(v.key, format, args...) }

func (v value) advise(hint, format string, args ...any) {
	v.loader.advise(hint, v.key, format, args...)
}

func (v value) warn(format string, args ...any) {
	l := v.loader
	l.warnings = append(l.warnings, fmt.Sprintf("%s: %s: %s", l.where(v.key), v.key, fmt.Sprintf(format, args...)))
}

// text is "" if there is no value.
func (v value) text() string {
	if v.raw == nil {
		return ""
	}
	return fmt.Sprint(v.raw)
}

// list is nil if there is no value. A text in its place is its only item.
func (v value) list() []string {
	if one, ok := v.raw.(string); ok {
		return []string{one}
	}
	items, _ := v.raw.([]string)
	return items
}

// The functions below read a value that normal has checked and refused.

func (v value) truth() bool { return v.text() == "true" }

func (v value) number(least, most int) int {
	n, err := strconv.Atoi(v.text())
	if err != nil || n < least || n > most {
		v.refuse("%s is out of range (%d to %d)", v.text(), least, most)
	}
	return n
}

func (v value) duration() time.Duration {
	d, _ := time.ParseDuration(v.text())
	return d
}

func (v value) between(least, most time.Duration) time.Duration {
	d := v.duration()
	if d < least || d > most {
		v.refuse("%v is out of range (%v to %v)", d, least, most)
	}
	return d
}

// is notes the normal form of a value that its kind leaves as it was typed.
func (v value) is(normal string) string {
	v.loader.viper.Set(v.key, normal)
	return normal
}

// oneOf takes one of some words.
func (v value) oneOf(known ...string) string {
	if !slices.Contains(known, v.text()) {
		v.advise(didYouMean(v.text(), known), "unknown value %q (use %s)", v.text(), strings.Join(known, ", "))
	}
	return v.text()
}

// didYouMean is a hint for a mistyped word, or "".
func didYouMean(word string, known []string) string {
	if meant := typed.Near(word, known); meant != "" {
		return "did you mean " + meant + "?"
	}
	return ""
}

// unless takes one of two words. The usual one becomes "", as the cluster's state
// has it.
func (v value) unless(usual, other string) string {
	if v.oneOf(usual, other) == other {
		return other
	}
	return ""
}

func (v value) path() string {
	if !filepath.IsAbs(v.text()) {
		v.refuse("%q is not an absolute path", v.text())
	}
	return v.text()
}

// maxSocketPath is sizeof(sockaddr_un.sun_path) without the final zero.
const maxSocketPath = 107

func (v value) socketPath() string {
	if len(v.text()) > maxSocketPath {
		v.refuse("path is longer than %d bytes, the maximum for a Unix socket", maxSocketPath)
	}
	return v.path()
}

// timerMargin is the least margin of a lease: two jiffies at HZ 250 and 1 ms.
const timerMargin = 9 * time.Millisecond

func (v value) lease() time.Duration {
	lease := v.duration()
	switch {
	case lease < protocol.MinLease:
		v.refuse("%v is too short (%v to %v): clocks and kernel timers need %v of it, and renewals must fit into the rest",
			lease, protocol.MinLease, protocol.MaxLease, timerMargin)
	case lease > protocol.MaxLease:
		v.refuse("%v is too long (%v to %v): the clients of a dead node wait that long",
			lease, protocol.MinLease, protocol.MaxLease)
	}
	return lease
}

func (v value) drain() time.Duration {
	d := v.duration()
	if d < 0 {
		v.refuse("%v is negative", d)
	}
	return d
}
