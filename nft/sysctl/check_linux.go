package sysctl

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"earshot/nft/spec"
)

// A Check finds a setting whose value can keep a service from working.
type Check struct {
	Path     string // below /proc/sys
	Good     func(value int) bool
	Severity spec.Severity // of a bad value
	Fix      int           // a good value
	Harm     string        // of a bad value, in words
}

// Find reads the setting. ok is false if this kernel does not have it.
func (c Check) Find() (f spec.Finding, ok bool) {
	value, err := effective(c.Path)
	if errors.Is(err, os.ErrNotExist) {
		return f, false
	}
	f = spec.Finding{Severity: spec.OK, What: fmt.Sprintf("%s is %d", name(c.Path), value), Err: err}
	if err != nil || !c.Good(value) {
		f.Severity, f.Fix = c.Severity, c.command()
		f.What += ": " + c.Harm
	}
	return f, true
}

// command is the command that sets a good value.
func (c Check) command() string {
	words := []string{"sysctl -w"}
	if all := forAll(c.Path); all != "" {
		if v, err := Read(all); err == nil && v > c.Fix && !c.Good(v) {
			words = append(words, fmt.Sprintf("%s=%d", name(all), c.Fix))
		}
	}
	return strings.Join(append(words, fmt.Sprintf("%s=%d", name(c.Path), c.Fix)), " ")
}

// name is the setting as sysctl(8) takes it: with slashes if a part of it has dots.
func name(path string) string {
	if strings.Contains(path, ".") {
		return path
	}
	return strings.ReplaceAll(path, "/", ".")
}

// effective reads a setting. For an IPv4 setting of an interface, the larger of its own value and the value of "all"
// counts.
func effective(path string) (int, error) {
	value, err := Read(path)
	if all := forAll(path); all != "" && err == nil {
		if v, err := Read(all); err == nil {
			value = max(value, v)
		}
	}
	return value, err
}

// forAll is the setting for all interfaces that goes with an IPv4 setting of one interface, or "".
func forAll(path string) string {
	const conf = "net/ipv4/conf/"
	ofInterface, ok := strings.CutPrefix(path, conf)
	if !ok {
		return ""
	}
	_, setting, _ := strings.Cut(ofInterface, "/")
	return conf + "all/" + setting
}
