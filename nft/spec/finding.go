package spec

import (
	"net"
	"net/netip"
	"strings"
)

// A Finding is the result of one check of this node.
type Finding struct {
	Service  string // "" if it is about all services
	Severity Severity
	What     string // what was found, in words
	Fix      string // the next step; "" if there is none
	Err      error  // the cause of Warn or Fail, or nil
}

// A Severity says how bad a finding is.
type Severity string

// The severities.
const (
	OK   Severity = "ok"
	Warn Severity = "warn" // the service works with a limit
	Fail Severity = "fail" // the service cannot work
)

// Text returns the finding with its error.
func (f Finding) Text() string {
	switch {
	case f.Err == nil:
		return f.What
	case strings.HasPrefix(f.Err.Error(), f.What): // the error names the thing itself
		return f.Err.Error()
	}
	return f.What + ": " + f.Err.Error()
}

// A Conflict is another host that claims a virtual IP with a MAC of its own.
type Conflict struct {
	Address   netip.Addr
	Interface string
	MAC       net.HardwareAddr
}
