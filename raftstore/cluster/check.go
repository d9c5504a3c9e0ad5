package cluster

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// MaxChecks is the maximum number of health checks that the cluster stores for a service.
const MaxChecks = 256

// Check is a health check as the cluster stores it. Package health says what the fields mean.
type Check struct {
	Kind      string        `json:"kind"`
	Target    string        `json:"target"`
	Method    string        `json:"method,omitempty"`
	Host      string        `json:"host,omitempty"`
	Status    string        `json:"status,omitempty"`
	Expect    string        `json:"expect,omitempty"`
	Address   string        `json:"address,omitempty"`
	Name      string        `json:"name,omitempty"`
	Type      string        `json:"type,omitempty"`
	Transport string        `json:"transport,omitempty"`
	Insecure  bool          `json:"insecure,omitempty"`
	Redirects bool          `json:"redirects,omitempty"`
	Interval  time.Duration `json:"interval,omitempty"`
	Timeout   time.Duration `json:"timeout,omitempty"`
	Grace     time.Duration `json:"grace,omitempty"`
	Fall      int           `json:"fall,omitempty"`
	Rise      int           `json:"rise,omitempty"`
}

// Checked reports whether a node must pass a health check to serve the service.
func (d Definition) Checked() bool { return len(d.Checks) > 0 || d.LocalCheck }

// String has every field that is set, so two checks differ if their texts do.
func (c Check) String() string {
	var text strings.Builder
	text.WriteString(c.Kind + " " + printable(c.Target))
	for _, f := range []Field{
		{"address", c.Address}, {"name", c.Name}, {"type", c.Type}, {"transport", c.Transport}, {"method", c.Method}, {"host", c.Host},
		{"status", c.Status}, {"expect", c.Expect}, {"insecure", c.Insecure}, {"redirects", c.Redirects},
		{"interval", c.Interval}, {"timeout", c.Timeout}, {"grace", c.Grace}, {"fall", c.Fall}, {"rise", c.Rise},
	} {
		switch f.Value {
		case "", false, 0, time.Duration(0):
		case true:
			text.WriteString(" " + f.Key)
		default:
			fmt.Fprintf(&text, " %s=%s", f.Key, printable(fmt.Sprint(f.Value)))
		}
	}
	return text.String()
}

// printable quotes a value that would break a line or steer a terminal.
func printable(value string) string {
	if strings.ContainsFunc(value, unicode.IsControl) {
		return strconv.Quote(value)
	}
	return value
}

func checksText(all []Check) string {
	var texts []string
	for _, c := range all {
		texts = append(texts, c.String())
	}
	return strings.Join(texts, "; ")
}

func (d Definition) checkText() string {
	if d.LocalCheck {
		return "in each node's config"
	}
	return checksText(d.Checks)
}
