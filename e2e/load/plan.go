package load

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Kind is the kind of a client.
type Kind string

const (
	// HTTP opens a new connection for each request.
	HTTP Kind = "http"
	// KeepAlive opens one connection per source and sends requests on it. The next five kinds also
	// keep their connections open. When the generator is stopped, each connection is used once
	// more.
	KeepAlive Kind = "hold"
	// WebSocket sends messages and waits until they come back.
	WebSocket Kind = "websocket"
	// Interactive sends single bytes and waits for each to come back, like a terminal session.
	Interactive Kind = "keys"
	// Download only receives, without an end.
	Download Kind = "download"
	// HalfClosed is a Download whose client has closed its side.
	HalfClosed Kind = "half-closed"
	// Flow sends datagrams from one port.
	Flow Kind = "flow"
	// UDP sends one datagram from a new port and waits for all answers.
	UDP Kind = "udp"
	// ICMP sends an echo request.
	ICMP Kind = "icmp"
)

// Plan is the task of a generator.
type Plan struct {
	Kind    Kind
	Target  netip.AddrPort // ICMP: the port is ignored
	Path    string         // HTTP and KeepAlive; default "/"
	Sources []netip.Addr   // used in turn
	// Rate of new connections or datagrams per second. A client that waits does not delay the
	// others. For connections that stay open, it is the rate at the start.
	Rate int
	// Elastic lowers the rate while the generator lacks CPU time. Otherwise its own backlog makes
	// requests time out on a busy machine. Clients that wait for the network do not count as backlog.
	Elastic bool
	// Count of connections or datagrams; 0: until the generator is stopped. For connections that
	// stay open, the default is one per source.
	Count int
	// Bytes of each piece for Download and HalfClosed, one per Interval; default 1000.
	Bytes int
	// Timeout of a request from its start; default 5 s.
	Timeout time.Duration
	// Interval between two requests on an open connection; default 100 ms.
	Interval time.Duration
	// Size of a datagram in bytes, if it is to be larger than necessary. A large one is sent in
	// fragments. Answers are small.
	Size int
	// Linger is how long UDP and ICMP wait for a second answer; default 50 ms.
	Linger time.Duration
	// FreshPorts gives each Flow a source port that no earlier one had. UDP always has them.
	FreshPorts bool
	// FirstPort is the source port of the first datagram or flow, and the others follow it. Start sets it.
	FirstPort uint16
}

// complete sets the defaults.
func (p Plan) complete() (Plan, error) {
	if len(p.Sources) == 0 || p.Rate < 1 || !p.Target.Addr().IsValid() {
		return p, errors.New("a plan needs sources, a rate and a target")
	}
	if p.Path == "" {
		p.Path = "/"
	}
	if p.Timeout == 0 {
		p.Timeout = 5 * time.Second
	}
	if p.Interval == 0 {
		p.Interval = 100 * time.Millisecond
	}
	if p.Linger == 0 {
		p.Linger = 50 * time.Millisecond
	}
	if p.Bytes == 0 {
		p.Bytes = 1000
	}
	if p.staysOpen() && p.Count == 0 {
		p.Count = len(p.Sources)
	}
	return p, nil
}

// staysOpen reports whether the plan's connections stay open.
func (p Plan) staysOpen() bool {
	return slices.Contains([]Kind{KeepAlive, WebSocket, Interactive, Download, HalfClosed, Flow}, p.Kind)
}

// Failure is the kind of a failure; empty: the request succeeded.
type Failure string

const (
	Refused Failure = "refused" // a reset in answer to the SYN, or ICMP unreachable
	Reset   Failure = "reset"   // a reset later
	Timeout Failure = "timeout"
	Other   Failure = "other"
)

// Record is the result of one request.
type Record struct {
	Start   time.Time
	Latency time.Duration // until the answer was complete, or the request failed
	Client  netip.AddrPort
	Node    string  `json:",omitempty"` // that answered; unknown for ICMP, see Capture
	Failure Failure `json:",omitempty"`
	Detail  string  `json:",omitempty"` // the error, for people
	Answers int     // UDP and ICMP: how many answers came
	Resent  int     `json:",omitempty"` // TCP: how often the SYN was sent again

	Opened time.Duration `json:",omitempty"` // TCP: how long the handshake took
	RTT    time.Duration `json:",omitempty"` // TCP: from a SYN to the SYN-ACK, by the client's kernel
}

// Connect is how long the client waited for its connection. The kernel's time leaves out the client's own wait for a
// CPU. After a repeated SYN it may cover only the last one, so the client's clock counts then.
func (r Record) Connect() time.Duration {
	switch {
	case r.Opened == 0:
		return r.Latency // until the client gave up
	case r.Resent > 0:
		return r.Opened
	}
	return r.RTT
}

func (r *Record) fail(err error) {
	r.Failure, r.Detail = classify(err), err.Error()
}

// classify finds the kind of failure from errno.
func classify(err error) Failure {
	timeout, isNet := errors.AsType[net.Error](err)
	switch {
	case err == nil:
		return ""
	case errors.Is(err, unix.ECONNREFUSED):
		return Refused
	case errors.Is(err, unix.ECONNRESET), errors.Is(err, unix.EPIPE):
		return Reset
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, unix.ETIMEDOUT), isNet && timeout.Timeout():
		return Timeout
	}
	return Other
}
