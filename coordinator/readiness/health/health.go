package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	"earshot/internal/container"
	"earshot/internal/supervisor"
	"earshot/internal/text/plain"
	"earshot/internal/text/secret"
	"earshot/internal/text/words"
)

// Bounds in bytes.
const (
	maxAnswer   = 1 << 20  // of an HTTP body
	maxHeader   = 64 << 10 // of an HTTP header
	maxOutput   = 64 << 10 // of a program
	maxContent  = 64 << 10 // of a file
	maxGreeting = 4 << 10  // of a server
	maxReason   = 200      // of a failure's reason, which the status shows
)

// check is one probe of a server, and how often it is made.
type check struct {
	name         string        // such as "http http://127.0.0.1/alive.html"
	interval     time.Duration // from the start of one attempt to the start of the next
	timeout      time.Duration // of one attempt
	thresholds   thresholds
	confirmsSoon bool              // see confirmAfter
	asks         chan chan<- error // see Monitor.Ask
	probe        probe
	port         port             // of a socket check
	behind       container.Finder // where that port leads
	standby      standby          // what it remembers with one active node
	blind        atomic.Bool      // the last look has neither seen nor heard the server there
	locate       func() Service   // nil outside a Monitor
}

func (c *check) served() Service {
	if c.locate == nil {
		return Service{}
	}
	return c.locate()
}

// probe makes one attempt. It returns why the server fails, or nil.
type probe func(ctx context.Context) error

// part names the checks for the supervisor.
const part = "health check"

var errHangs = errors.New("does not end")

// attempts makes the attempts of one check, one at a time.
type attempts struct {
	check   *check
	pending <-chan error // gets the answer of an attempt that was late; nil without one
}

// once makes one attempt, and returns at the latest when the time is over.
func (a *attempts) once(ctx context.Context) error {
	var outdated error
	if a.pending != nil {
		select {
		case outdated = <-a.pending:
			a.pending = nil
		default:
			return errHangs
		}
	}
	ctx, cancel := context.WithTimeout(ctx, a.check.timeout)
	defer cancel()
	answer := make(chan error, 1)
	go func() {
		defer close(answer)
		var err error
		crash := supervisor.Do(part, func() { err = a.check.probe(ctx) })
		answer <- cmp.Or(crash, err)
	}()
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
	}
	// Most probes end with the context, and say why they waited.
	grace := time.NewTimer(endGrace)
	defer grace.Stop()
	select {
	case err := <-answer:
		return err
	case <-grace.C:
		a.pending = answer
	}
	if errors.Is(outdated, errOvertime) { // a busy machine may never end the program within the grace
		return outdated
	}
	return fmt.Errorf("%w within %v", errHangs, a.check.timeout)
}

// endGrace is the time that a probe has to end after its context.
const endGrace = 200 * time.Millisecond

var (
	errNoAnswer = errors.New("no complete answer in time")
	errClosed   = errors.New("closed the connection before its answer was complete")
)

// plainNetError words the usual ends of a connection for people.
func plainNetError(ctx context.Context, err error) error {
	var network net.Error
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded), errors.As(err, &network) && network.Timeout():
		return errNoAnswer
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return errClosed
	}
	return err
}

// shorten makes a reason one short line, without the secrets of URLs.
func shorten(reason string) string {
	return words.Shorten(plain.Text(secret.URLs(reason)), maxReason)
}
