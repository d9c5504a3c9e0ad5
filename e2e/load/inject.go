package load

import (
	"encoding/binary"
	"fmt"
	"net"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// InjectMost is how many frames an Injector sends with one system call.
const InjectMost = 256

// An Injector puts whole frames on a cable. The calling thread carries each of them through the cable
// and the rules of all who hear it.
type Injector struct {
	fd       int
	parts    [InjectMost]unix.Iovec
	messages [InjectMost]mmsghdr
}

// mmsghdr is the struct of the kernel.
type mmsghdr struct {
	header unix.Msghdr
	sent   uint32
}

// NewInjector opens a socket in the current namespace.
func NewInjector(ifname string) (*Injector, error) {
	link, err := net.InterfaceByName(ifname)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open packet socket: %w", err)
	}
	i := &Injector{fd: fd}
	if err := bindForInjection(fd, link); err != nil {
		i.Close()
		return nil, fmt.Errorf("set packet socket up: %w", err)
	}
	for m := range i.messages {
		i.messages[m].header.Iov = &i.parts[m]
		i.messages[m].header.SetIovlen(1)
	}
	return i, nil
}

func bindForInjection(fd int, link *net.Interface) error {
	for _, option := range []int{unix.PACKET_QDISC_BYPASS, unix.PACKET_VNET_HDR} {
		if err := unix.SetsockoptInt(fd, unix.SOL_PACKET, option, 1); err != nil {
			return err
		}
	}
	return unix.Bind(fd, &unix.SockaddrLinklayer{Ifindex: link.Index})
}

// sendLimit is how long an interface may be full.
const sendLimit = time.Second

// Send sends up to InjectMost frames. Each begins with a header of CardHeader. While the interface is full, it
// waits.
func (i *Injector) Send(frames [][]byte) error {
	for f, frame := range frames {
		i.parts[f].Base = &frame[0]
		i.parts[f].SetLen(len(frame))
	}
	var full time.Time
	for sent := 0; sent < len(frames); {
		n, _, errno := unix.Syscall6(unix.SYS_SENDMMSG, uintptr(i.fd), uintptr(unsafe.Pointer(&i.messages[sent])), uintptr(len(frames)-sent), 0, 0, 0)
		switch {
		case errno == 0:
			sent += int(n)
			full = time.Time{}
		case errno != unix.ENOBUFS && errno != unix.EINTR:
			return fmt.Errorf("send frames: %w", errno)
		case full.IsZero():
			full = time.Now()
		case time.Since(full) > sendLimit:
			return fmt.Errorf("send frames: %d of %d went: %w", sent, len(frames), errno)
		default:
			<-time.After(50 * time.Microsecond) // a thread with a realtime priority must let others run
		}
	}
	return nil
}

// Close closes the socket.
func (i *Injector) Close() { unix.Close(i.fd) }

// CardHeader is a virtio_net_hdr. It can say that the TCP checksum of an IPv4 frame was checked, as a
// network card does.
func CardHeader(checked bool) []byte {
	const needsChecksum, start, offset, size = 1, 14 + 20, 16, 10
	h := make([]byte, size)
	if checked {
		h[0] = needsChecksum
		binary.NativeEndian.PutUint16(h[6:], start)
		binary.NativeEndian.PutUint16(h[8:], offset)
	}
	return h
}
