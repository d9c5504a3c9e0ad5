package frames

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"earshot/internal/supervisor"

	"golang.org/x/sys/unix"
)

// A reader gives what comes to a socket to take. All that has come can be read at once, also while
// another goroutine waits for more.
type reader struct {
	raw syscall.RawConn
	// interruptAt sets the time at which a read ends.
	interruptAt func(time.Time) error
	take        func(packet []byte)

	mu  sync.Mutex
	buf [2048]byte // what is longer is cut
}

// run reads until an error, which comes when an interface is away, or until ctx ends.
func (r *reader) run(ctx context.Context) {
	stop := context.AfterFunc(ctx, r.interrupt)
	defer stop()
	_ = r.raw.Read(func(fd uintptr) bool { return r.read(int(fd)) != nil })
}

// interrupt ends run, also one that has yet to begin.
func (r *reader) interrupt() { _ = r.interruptAt(time.Unix(1, 0)) }

// drain reads what has come by now.
func (r *reader) drain() { _ = r.raw.Control(func(fd uintptr) { _ = r.read(int(fd)) }) }

func (r *reader) read(fd int) error {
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
			_ = supervisor.Do("frame reader", func() { r.take(r.buf[:n]) }) // it costs that frame
		}
	}
}
