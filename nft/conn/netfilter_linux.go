package conn

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Netfilter is a netlink connection for thousands of requests, to conntrack or to the packet queue. It sends several
// messages in one system call, and reads replies into one buffer. The netlink libraries take a system call and several
// allocations for each.
type Netfilter struct {
	file *os.File
	raw  syscall.RawConn
	buf  []byte
}

// DialNetfilter opens a connection. Its receive buffer has the given size, or as much as the limits of the system
// allow.
func (n *Namespace) DialNetfilter(receive int) (*Netfilter, error) {
	var fd int
	err := n.Do(func() error {
		var err error
		fd, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_NETFILTER)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open netfilter connection: %w", err)
	}
	file := os.NewFile(uintptr(fd), "netfilter")
	if unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, receive) != nil {
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, receive) // a small buffer only costs time
	}
	raw, err := file.SyscallConn()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open netfilter connection: %w", err), file.Close())
	}
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return nil, errors.Join(fmt.Errorf("open netfilter connection: %w", err), file.Close())
	}
	return &Netfilter{file: file, raw: raw, buf: make([]byte, 1<<16)}, nil
}

// Close closes the connection.
func (c *Netfilter) Close() error { return c.file.Close() }

// TolerateLoss keeps messages coming after some were lost. Without it, the kernel drops all further
// ones until the program has read the whole buffer.
func (c *Netfilter) TolerateLoss() {
	_ = c.raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_NETLINK, unix.NETLINK_NO_ENOBUFS, 1) })
}

// Send gives messages to the kernel. When it returns, the kernel has carried them out. Another
// goroutine may receive at the same time.
func (c *Netfilter) Send(messages []byte) error {
	var sendErr error
	err := c.raw.Write(func(fd uintptr) bool {
		sendErr = unix.Sendto(int(fd), messages, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK})
		return sendErr != unix.EAGAIN
	})
	return errors.Join(err, sendErr)
}

// Raw gives access to the socket.
func (c *Netfilter) Raw() syscall.RawConn { return c.raw }

// InterruptAt sets the time at which Receive returns os.ErrDeadlineExceeded.
func (c *Netfilter) InterruptAt(t time.Time) error { return c.file.SetReadDeadline(t) }

// Receive waits for messages, and gives each to take until take wants no more or no more are there.
// Bodies are valid only while take runs. The error ENOBUFS means that the kernel lost messages
// because the buffer was full; it comes once for each loss.
func (c *Netfilter) Receive(take func(header unix.NlMsghdr, body []byte) (more bool)) error {
	var readErr error
	err := c.raw.Read(func(fd uintptr) bool {
		for got := false; ; got = true {
			n, err := unix.Read(int(fd), c.buf)
			switch {
			case err == unix.EINTR:
				continue
			case err == unix.EAGAIN:
				return got // if there was nothing, wait
			case err != nil:
				readErr = err
				return true
			case !EachMessage(c.buf[:n], take):
				return true
			}
		}
	})
	return errors.Join(err, readErr)
}

// answerTimeout is the longest wait for the replies to requests, and for each part of a list.
const answerTimeout = 5 * time.Second

// Converse sends n requests, which are numbered from zero, and gives the reply to each, one message, to the function.
// If the function returns an error, replies stay unread: then close the connection.
func (c *Netfilter) Converse(requests []byte, n int, answer func(number int, kind uint16, body []byte) error) error {
	if err := c.Send(requests); err != nil {
		return err
	}
	left := n
	return c.receiveAll(func(h unix.NlMsghdr, body []byte) (more bool, err error) {
		if int(h.Seq) >= n {
			return false, unix.EBADMSG
		}
		left--
		return left > 0, answer(int(h.Seq), h.Type, body)
	})
}

// Dump sends a request whose reply is a list, and gives the message of each entry to take.
func (c *Netfilter) Dump(request []byte, take func(body []byte)) error {
	if err := c.Send(request); err != nil {
		return err
	}
	return c.receiveAll(func(h unix.NlMsghdr, body []byte) (more bool, err error) {
		switch h.Type {
		case unix.NLMSG_DONE:
			if len(body) >= 4 {
				err = ErrorOf(body) // why the list is not complete
			}
			return false, err
		case unix.NLMSG_ERROR:
			return false, ErrorOf(body)
		}
		take(body)
		return true, nil
	})
}

// receiveAll receives until take wants no more or fails.
func (c *Netfilter) receiveAll(take func(h unix.NlMsghdr, body []byte) (more bool, err error)) error {
	var failed error
	for more := true; more && failed == nil; {
		if err := c.InterruptAt(time.Now().Add(answerTimeout)); err != nil {
			return err
		}
		err := c.Receive(func(h unix.NlMsghdr, body []byte) bool {
			if more && failed == nil {
				more, failed = take(h, body)
			}
			return more && failed == nil
		})
		if err != nil {
			return err
		}
	}
	return failed
}

// ErrorOf reads an acknowledgement or error message.
func ErrorOf(body []byte) error {
	if len(body) < 4 {
		return unix.EBADMSG
	}
	if errno := -int32(binary.NativeEndian.Uint32(body)); errno != 0 {
		return unix.Errno(errno)
	}
	return nil
}
