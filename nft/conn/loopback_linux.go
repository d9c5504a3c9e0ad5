package conn

import (
	"encoding/binary"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// Loopback sends packets over lo to rules that do what a packet says, and drop it. When Send
// returns, they have done it.
//
// The same packet goes two ways. As an IP packet it meets rules for packets that leave, and as a frame it meets the
// rules of the interface. So no firewall between the two hooks can stop it.
type Loopback struct {
	Source uint16 // port of the next packets

	ip, frame int // sockets
	packet    [24]byte
}

// errNotTaken: no rule has dropped the packet.
var errNotTaken = errors.New("no rule takes packets on lo")

// lo is the first interface of every network namespace.
var lo = unix.SockaddrLinklayer{Protocol: binary.NativeEndian.Uint16([]byte{0x08, 0x00}), Ifindex: 1, Halen: 6}

// DialLoopback opens the sockets. The packets have an IP protocol and, to begin with, a source port.
func (n *Namespace) DialLoopback(protocol uint8, source uint16) (*Loopback, error) {
	l := &Loopback{Source: source, ip: -1, frame: -1}
	localhost := [4]byte{127, 0, 0, 1}
	p := append(l.packet[:0], 0x45, 0, 0, byte(len(l.packet)), 0, 0, 0, 0, 64, protocol, 0, 0)
	_ = append(append(p, localhost[:]...), localhost[:]...)
	const kind = unix.SOCK_CLOEXEC | unix.SOCK_NONBLOCK
	err := n.Do(func() (err error) {
		l.ip, err = unix.Socket(unix.AF_INET, unix.SOCK_RAW|kind, unix.IPPROTO_RAW)
		if err != nil {
			return err
		}
		if err := unix.Connect(l.ip, &unix.SockaddrInet4{Addr: localhost}); err != nil {
			return err
		}
		l.frame, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|kind, 0) // 0: it receives nothing
		return err
	})
	if err != nil {
		l.Close()
		return nil, fmt.Errorf("open sockets on lo: %w", err)
	}
	return l, nil
}

// Send sends a packet to a port, both ways.
func (l *Loopback) Send(port uint16) error {
	if err := l.SendIP(port); err != nil {
		return err
	}
	to := lo // Sendto writes into its address
	return taken(unix.Sendto(l.frame, l.packet[:], 0, &to))
}

// SendIP sends an IP packet to a port, and no frame.
func (l *Loopback) SendIP(port uint16) error {
	binary.BigEndian.PutUint16(l.packet[20:], l.Source)
	binary.BigEndian.PutUint16(l.packet[22:], port)
	_, err := unix.Write(l.ip, l.packet[:])
	return taken(err)
}

// taken returns nil for the errors that the kernel gives for packets and frames that rules dropped.
func taken(err error) error {
	switch {
	case errors.Is(err, unix.EPERM), errors.Is(err, unix.ENOBUFS):
		return nil
	case err == nil:
		return errNotTaken
	}
	return fmt.Errorf("send on lo (is it up?): %w", err)
}

// Close closes the sockets.
func (l *Loopback) Close() {
	for _, fd := range []int{l.ip, l.frame} {
		if fd >= 0 {
			_ = unix.Close(fd)
		}
	}
}
