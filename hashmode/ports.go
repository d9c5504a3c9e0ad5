package hashmode

import (
	"fmt"
	"strconv"
	"strings"
)

// Ports is one port of a protocol, or several in a row.
type Ports struct {
	Protocol    string
	First, Last uint16
}

// ParsePorts reads "tcp/80" or "tcp/8000-8999". The caller knows the protocols.
func ParsePorts(text string) (p Ports, ok bool) {
	protocol, numbers, _ := strings.Cut(text, "/")
	first, last, isRange := strings.Cut(numbers, "-")
	if !isRange {
		last = first
	}
	a, err1 := strconv.ParseUint(first, 10, 16)
	b, err2 := strconv.ParseUint(last, 10, 16)
	ok = err1 == nil && err2 == nil && a > 0 && (a < b || a == b && !isRange)
	return Ports{protocol, uint16(a), uint16(b)}, ok
}

// Several reports whether it is more than one port.
func (p Ports) Several() bool { return p.First < p.Last }

// String writes what ParsePorts reads.
func (p Ports) String() string {
	if !p.Several() {
		return fmt.Sprintf("%s/%d", p.Protocol, p.First)
	}
	return fmt.Sprintf("%s/%d-%d", p.Protocol, p.First, p.Last)
}

// Meets reports whether two have a port in common.
func (p Ports) Meets(q Ports) bool {
	return p.Protocol == q.Protocol && p.First <= q.Last && q.First <= p.Last
}

// Portless reports whether a service's "port" is a whole protocol, because that has no ports.
func Portless(text string) bool { return text == "esp" || text == "gre" }
