package rawsock

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"earshot/internal/supervisor"

	"golang.org/x/sys/unix"
)

// A Reader passes each packet of a socket to a callback. Drain reads all pending packets at once, even while another
// goroutine waits in Run.
type Reader struct {
	raw syscall.RawConn
	// interruptAt sets the time at which a read ends.
	interruptAt func(time.Time) error
	take        func(packet []byte)

	mu  sync.Mutex
	buf [2048]byte // what is longer is cut
}

// NewReader returns a reader for a socket. interruptAt sets the socket's read deadline.
func NewReader(raw syscall.RawConn, interruptAt func(time.Time) error, take func(packet []byte)) *Reader {
	return &Reader{raw: raw, interruptAt: interruptAt, take: take}
}

// ReadUntil reads until done reports true, or until an error such as the socket's deadline.
func (r *Reader) ReadUntil(done func() bool) {
	_ = r.raw.Read(func(fd uintptr) bool { return r.read(int(fd)) != nil || done() })
}

// Run reads until an error, which comes when an interface is away, or until ctx ends.
func (r *Reader) Run(ctx context.Context) {
	stop := context.AfterFunc(ctx, r.interrupt)
	defer stop()
	_ = r.raw.Read(func(fd uintptr) bool { return r.read(int(fd)) != nil })
}

// interrupt ends Run, even if Run has yet to begin.
func (r *Reader) interrupt() { _ = r.interruptAt(time.Unix(1, 0)) }

// Drain reads what has come by now.
func (r *Reader) Drain() { _ = r.raw.Control(func(fd uintptr) { _ = r.read(int(fd)) }) }

func (r *Reader) read(fd int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for {
		n, err := unix.Read(fd, r.buf[:])
		switch {
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.EAGAIN):
			return nil
		case err != nil:
			return err
		default:
			_ = supervisor.Do("frame reader", func() { r.take(r.buf[:n]) }) // a panic costs only that frame
		}
	}
}
