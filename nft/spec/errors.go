package spec

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Errors that callers tell apart with errors.Is.
var (
	// ErrOlder: the kernel has a newer map (rule P11).
	ErrOlder = errors.New("older than what the kernel holds")
	// ErrLate: installing a lease took too long, so the kernel keeps the previous one (rule P8).
	ErrLate = errors.New("too late to install the lease")
	// ErrLeased: the request must wait until the lease has ended.
	ErrLeased = errors.New("a lease runs")
	// ErrNoTable: the kernel has no rules of Earshot.
	ErrNoTable = errors.New("no ruleset in the kernel")
	// ErrOwnAddress: the virtual IP is an address of this node.
	ErrOwnAddress = errors.New("the address belongs to this node itself")
	// ErrAddressInUse: another host has the virtual IP.
	ErrAddressInUse = errors.New("address in use")
	// ErrNoInterface: the interface of the service does not exist.
	ErrNoInterface = errors.New("no such interface")
)

// NoInterface returns ErrNoInterface with the name of the interface.
func NoInterface(name string) error { return fmt.Errorf("interface %s: %w", name, ErrNoInterface) }

// A PartialError says that a ruleset was applied, except for some services.
type PartialError struct {
	Services map[string]error // the reasons, by service name
}

func (e *PartialError) Error() string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(e.Services)) {
		all = append(all, fmt.Sprintf("service %q: %v", name, e.Services[name]))
	}
	return strings.Join(all, "; ")
}

// Unwrap returns the reasons.
func (e *PartialError) Unwrap() []error { return slices.Collect(maps.Values(e.Services)) }

// An UnsupportedError says what this kernel cannot do, and what would help. It is an
// errors.ErrUnsupported.
type UnsupportedError struct {
	Feature string // such as "nf_tables netdev ingress"
	Needs   string // such as "Linux 4.2 with CONFIG_NF_TABLES_NETDEV"
	Err     error  // of the kernel, or nil
}

func (e *UnsupportedError) Error() string {
	msg := fmt.Sprintf("%s: not supported (needs %s)", e.Feature, e.Needs)
	if e.Err != nil {
		msg += ": " + e.Err.Error()
	}
	return msg
}

// Unwrap returns the error of the kernel.
func (e *UnsupportedError) Unwrap() error { return e.Err }

// Is makes the error an errors.ErrUnsupported.
func (e *UnsupportedError) Is(target error) bool { return target == errors.ErrUnsupported }

// ErrCannotShare is why a node in a user namespace serves only services with one active node.
var ErrCannotShare = errors.New("this node can only serve with active: one")
